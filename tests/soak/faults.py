"""Injects one fault at a time, and repairs it as the manual says."""

import random
import time

import disks
import network
from deployment import HEALTH_S, STEADY, Deployment
from monitoring import Alert, Monitoring
from node import Node
from report import Report
from timeline import say, wait_for
from workloads import LOCAL, PARTITIONS, TOPICS

ALERT_S = 150
REPAIR_S = 180
METADATA_S = 10

# An outage lasts until its alerts fire, and at least for a time in this range.
OUTAGE_S = (15, 40)

# `balance --wait` and `decommission` fail if nothing moves for this long.
MOVE_TIMEOUT = "--timeout=120"

FLIPPED_BYTES = 4


class Faults:
    def __init__(self, deployment: Deployment, monitoring: Monitoring, report: Report, draws: random.Random):
        self.deployment = deployment
        self.monitoring = monitoring
        self.report = report
        self.draws = draws

    def inject(self, kind: str) -> None:
        """Returns once the cause of the fault is removed."""
        getattr(self, kind.replace("-", "_"))()

    def kill(self) -> None:
        self.crash("kill", self.stoppable_node())

    def kill_controller(self) -> None:
        for _ in range(10):
            node = self.deployment.controller()
            if node.id not in STEADY:
                self.crash("kill-controller", node)
                return

            say(f"kill-controller: {node.name} must keep running, so a cut first moves the controller away from it")
            with network.cut(node.id, [node.port, node.http_port]):
                self.outage("cut", [Alert("QuipuBrokerCutOff", node.name)])
            wait_for("health", lambda: self.deployment.health_problems() or self.monitoring.problems(), HEALTH_S)

        raise RuntimeError("the controller stays on the brokers that must keep running")

    def crash(self, kind: str, node: Node) -> None:
        say(f"{kind}: kill -9 of {node.name}")
        node.kill()

        self.outage(kind, [Alert("QuipuNodeDown", node.name), Alert("QuipuBrokerFenced")])
        self.deployment.start_node(node)

    def cut(self) -> None:
        node = self.any_node()
        say(f"cut: {node.name} reaches no broker and no bucket, but its clients and Prometheus reach it")

        with network.cut(node.id, [node.port, node.http_port]):
            self.outage("cut", [Alert("QuipuBrokerCutOff", node.name)])

    def isolation(self) -> None:
        node = self.any_node()
        say(f"isolation: all packets from and to {node.name} are dropped")

        with network.cut(node.id, []):
            self.outage("isolation", [Alert("QuipuNodeDown", node.name), Alert("QuipuBrokerFenced")])

    def full_disk(self) -> None:
        node = self.any_node()
        disk = self.draws.choice(node.disks)
        say(f"full-disk: another program fills {disk.name} of {node.name}")

        with disks.filled(disk):
            self.outage("full-disk", [Alert("QuipuDiskFull", node.name)])

    def bucket(self) -> None:
        say("bucket: kill -9 of MinIO")
        self.deployment.bucket.kill()

        self.outage("bucket", [Alert("QuipuRemoteStorage"), Alert("QuipuRestorePointOld")])
        self.deployment.bucket.start()

    def damage(self) -> None:
        """The broker must find the damage and restore the bytes."""
        topic = self.draws.choice([topic for topic, configs in TOPICS.items() if configs is LOCAL])
        partition = self.draws.randrange(PARTITIONS)
        node = self.draws.choice([node for node in self.deployment.nodes.values() if node.segments(topic, partition)])
        wait_for("a closed segment", lambda: [] if len(node.segments(topic, partition)) > 1 else ["there is none"], REPAIR_S)

        segment = self.draws.choice(node.segments(topic, partition)[:-1])
        intact = segment.read_bytes()
        position = self.draws.randrange(len(intact) - FLIPPED_BYTES)
        log_start = len(node.log())

        say(f"damage: {FLIPPED_BYTES} bytes at {position} of {segment.name} of {topic}-{partition} on {node.name} are flipped")
        disks.flip_bytes(segment, position, FLIPPED_BYTES)

        def unrepaired() -> list[str]:
            wanted = [f"{topic}-{partition} is damaged on this broker", f"{topic}-{partition}: the log was copied anew"]
            if missing := [f'{node.name} has not logged "{text}"' for text in wanted if text not in node.log()[log_start:]]:
                return missing

            # The copy may begin its segments at other offsets.
            copy = b"".join(path.read_bytes() for path in node.segments(topic, partition))
            return [] if intact in copy else ["the new log lacks the original bytes"]

        wait_for("the repair", unrepaired, REPAIR_S)
        self.outage("damage", [Alert("QuipuDamageFound", node.name)])

    def join(self) -> None:
        node = self.deployment.add_node()
        say(f"join: {node.name} starts in {node.rack}")
        self.deployment.start_node(node)
        self.update_targets()

        def unregistered() -> list[str]:
            serving = [it["broker"] for it in self.deployment.info()["brokers"] if not it["fenced"]]
            return [] if node.id in serving else [f"the brokers are {serving}"]

        wait_for(f"the registration of {node.name}", unregistered, HEALTH_S)
        self.deployment.quipu("cluster", "balance", "--wait", MOVE_TIMEOUT)

        count = self.deployment.replica_count(node)
        if count == 0:
            raise RuntimeError(f"`quipu cluster balance --wait` has ended, but {node.name} has no replica")
        say(f"join: the balancer has given {count} replicas to {node.name}")

    def drain(self) -> None:
        node = self.stoppable_node()
        say(f"drain: {node.name} is decommissioned with {self.deployment.replica_count(node)} replicas")

        self.deployment.quipu("cluster", "decommission", node.id, "--dry-run")
        self.deployment.quipu("cluster", "decommission", node.id, MOVE_TIMEOUT)

        # The broker that answers may get the controller's last record a round trip later.
        def registered() -> list[str]:
            return [f"{node.name} is still registered" for it in self.deployment.info()["brokers"] if it["broker"] == node.id]

        wait_for(f"the removal of {node.name}", registered, METADATA_S)

        del self.deployment.nodes[node.id]
        self.update_targets()
        node.stop()
        node.remove()

    def outage(self, kind: str, expected: list[Alert]) -> None:
        """Waits for the alerts. One without an instance may fire for any broker."""
        begin = time.monotonic()
        least_s = self.draws.uniform(*OUTAGE_S)

        def silent() -> list[str]:
            firing = self.monitoring.firing()
            firing |= {Alert(alert.name) for alert in firing}
            return [f"{alert} does not fire" for alert in expected if alert not in firing]

        claim = f"{kind} raises {' and '.join(alert.name for alert in expected)}"
        try:
            wait_for("the alerts", silent, ALERT_S, pause_s=1)
            say(f"{kind}: the alerts fire after {time.monotonic() - begin:.0f} s")
            self.report.check(claim, [])
        except TimeoutError as error:
            say(f"{kind}: {error}")
            self.report.check(claim, [str(error)])

        time.sleep(max(0, begin + least_s - time.monotonic()))

    def update_targets(self) -> None:
        self.monitoring.scrape({node.name: node.http_port for node in self.deployment.nodes.values()})

    def any_node(self) -> Node:
        return self.draws.choice(list(self.deployment.nodes.values()))

    def stoppable_node(self) -> Node:
        return self.draws.choice([node for node in self.deployment.nodes.values() if node.id not in STEADY])
