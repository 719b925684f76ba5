"""The settings, the journal and the stop signal of one librdkafka workload."""

import pathlib
import time
from collections.abc import Callable

import security
from history import Journal
from workloads import Workload

CALL_S = 120
REQUEST_TIMEOUT_MS = 15_000


class Context:
    def __init__(self, work: pathlib.Path, bootstrap: str, workload: Workload):
        self.workload = workload
        self.journal = Journal(work, workload.name)
        self.connection = security.librdkafka_settings(work, bootstrap, workload.name)
        self.connection["socket.timeout.ms"] = REQUEST_TIMEOUT_MS
        self.last_number = 0

    def is_running(self) -> bool:
        return not self.journal.path.with_suffix(".stop").exists()

    def next_numbers(self, count: int) -> list[int]:
        """Returns the numbers of new records, and notes that they are sent."""
        numbers = list(range(self.last_number + 1, self.last_number + count + 1))
        self.last_number += count

        self.journal.note("sent", *numbers)
        return numbers

    def producer_settings(self, is_transactional: bool) -> dict[str, object]:
        settings = self.connection | {"enable.idempotence": True, "compression.type": "lz4"}
        if is_transactional:
            settings["transactional.id"] = self.workload.name
        return settings

    def consumer_settings(self, protocol: str) -> dict[str, object]:
        return self.connection | {
            "group.id": self.workload.name,
            "group.protocol": protocol,
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            "isolation.level": "read_committed",
        }

    def keep_running(self, client: Callable[["Context"], None]) -> None:
        """Runs a client until the workload stops, and creates a new one after each error."""
        while self.is_running():
            try:
                client(self)
            except Exception as error:
                self.journal.note("recreated", repr(error))
                time.sleep(1)
