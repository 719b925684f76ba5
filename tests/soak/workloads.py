"""The table of topics and workloads, with the ACLs that each workload needs."""

from typing import NamedTuple

# java/Workload.java has the same numbers.
PARTITIONS = 3
KEYS = 24
COUNTERS = 10

LOCAL = ["segment.ms=30000"]
TIERED = ["remote.storage.enable=true", "segment.ms=20000", "local.retention.ms=5000"]
COMPACTED = ["cleanup.policy=compact", "segment.ms=10000", "min.cleanable.dirty.ratio=0.1"]

TOPICS = {
    "clicks": TIERED,
    "views": LOCAL,
    "orders": LOCAL,
    "payments": TIERED,
    "prices": COMPACTED,
    "invoices": [],
    "receipts": [],
    "counts": [],
}
SOURCES = ("clicks", "views", "orders", "payments")


class Workload(NamedTuple):
    """An application. Its name is also its user, its group and its transactional id."""

    client: str
    kind: str
    inputs: tuple[str, ...] = ()
    output: str = ""
    suffix: str = ""

    @property
    def name(self) -> str:
        return f"{self.client}-{self.kind}{self.suffix}"

    def acls(self) -> list[list[str]]:
        """Returns the flags of `quipu acl add`, for one command each."""
        acls = [["--operation=Write", f"--topic={self.output}"]] if self.output else []

        if self.inputs:
            acls.append(["--operation=Read", f"--group={self.name}", *(f"--topic={topic}" for topic in self.inputs)])

        if self.kind in ("transactional", "transform"):
            acls.append(["--operation=Write", f"--transactional-id={self.name}"])

        if self.kind == "streams":
            internal = [f"--operation={it}" for it in ("Create", "Read", "Write", "Delete", "DescribeConfigs")]
            acls.append([*internal, f"--topic={self.name}-", "--pattern=prefixed"])
            acls.append(["--operation=Write", f"--transactional-id={self.name}-", "--pattern=prefixed"])

            # The application reads its own output, to report its committed progress.
            acls.append(["--operation=Read", f"--topic={self.output}"])
        return acls


WRITERS = [
    Workload("java", "idempotent", output="clicks"),
    Workload("rdkafka", "idempotent", output="views"),
    Workload("java", "transactional", output="orders"),
    Workload("rdkafka", "transactional", output="payments"),
    Workload("rdkafka", "idempotent", output="prices", suffix="-keyed"),
]
TRANSFORMS = [
    Workload("java", "transform", ("payments",), "receipts"),
    Workload("rdkafka", "transform", ("orders",), "invoices"),
]
GROUPS = [Workload(client, kind, SOURCES) for client in ("java", "rdkafka") for kind in ("classic", "consumer", "share")]
STREAMS = Workload("java", "streams", ("payments",), "counts")

WORKLOADS = [*WRITERS, *TRANSFORMS, *GROUPS, STREAMS]
