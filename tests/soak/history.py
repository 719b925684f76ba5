"""The journal in which a workload notes what it has done: a line for each event, with its time in milliseconds.

sent N...                                   these records are about to be sent, in one transaction if there are several
acked N...                                  they are acknowledged or committed
aborted N...                                they must never be visible
assigned MEMBER TOPIC PARTITION             a member of a group got a partition
received MEMBER TOPIC PARTITION OFFSET N    a member got a record
committed TOPIC PARTITION OFFSET            the coordinator has acknowledged an offset
recreated ERROR                             a client has failed, and is replaced
finished                                    the workload has stopped
"""

import pathlib
import time
from typing import NamedTuple

PROGRESS = ("acked", "received")
TAIL_BYTES = 1 << 16


class Event(NamedTuple):
    time_s: float
    kind: str
    words: list[str]


class Journal:
    def __init__(self, work: pathlib.Path, name: str):
        self.path = work / "history" / f"{name}.log"

    def note(self, kind: str, *words: object) -> None:
        line = " ".join(map(str, [time.time_ns() // 1_000_000, kind, *words])).replace("\n", " ")

        with open(self.path, "ab", buffering=0) as file:
            file.write(f"{line}\n".encode())

    def events(self) -> list[Event]:
        return parse(self.path.read_text().split("\n")[:-1])

    def last_events(self) -> list[Event]:
        start = max(0, self.path.stat().st_size - TAIL_BYTES)

        with open(self.path, "rb") as file:
            file.seek(start)
            lines = file.read().decode(errors="replace").split("\n")[:-1]
        return parse(lines[1:] if start else lines)


def parse(lines: list[str]) -> list[Event]:
    return [Event(int(time_ms) / 1000, kind, words) for time_ms, kind, *words in map(str.split, lines)]


def numbers(events: list[Event], kind: str) -> set[int]:
    """Returns the numbers of the records that are sent, acked or aborted."""
    return {int(word) for event in events if event.kind == kind for word in event.words}
