"""Compares the journals of the workloads with the topics; each function returns what is wrong."""

import collections
import itertools
from collections.abc import Collection
from typing import NamedTuple

from history import PROGRESS, Event, numbers
from workloads import COUNTERS, KEYS, PARTITIONS

# A topic, a partition, an offset, and the number in the record.
Delivery = tuple[str, int, int, int]


class Record(NamedTuple):
    partition: int
    offset: int
    key: int
    number: int


def writer_problems(events: list[Event], records: list[Record]) -> list[str]:
    """Each acknowledged record is there once and in order. A transaction with an unknown outcome is whole or absent."""
    found = {record.number for record in records}
    transactions = [{int(word) for word in event.words} for event in events if event.kind == "sent"]
    torn = [min(transaction) for transaction in transactions if transaction & found and transaction - found]

    return [
        *some("lost", numbers(events, "acked") - found),
        *some("aborted, but visible", numbers(events, "aborted") & found),
        *some("first of a transaction that is visible in part", torn),
        *log_problems(events, records),
    ]


def compacted_problems(events: list[Event], records: list[Record]) -> list[str]:
    """Each key has its last acknowledged value or a later one, and compaction has removed records."""
    acked = numbers(events, "acked")
    last_acked = {number % KEYS: number for number in sorted(acked)}
    last_found = {record.key: record.number for record in records}

    problems = some("lost", [number for key, number in last_acked.items() if last_found.get(key, 0) < number])
    if acked <= {record.number for record in records}:
        problems.append("compaction has removed nothing")
    return problems + log_problems(events, records)


def log_problems(events: list[Event], records: list[Record]) -> list[str]:
    counts = collections.Counter(record.number for record in records)
    pairs = [pair for partition in range(PARTITIONS) for pair in itertools.pairwise(numbers_in(records, partition))]

    return [
        *([] if numbers(events, "acked") else ["nothing was acknowledged"]),
        *some("never sent", set(counts) - numbers(events, "sent")),
        *some("doubled", [number for number, count in counts.items() if count > 1]),
        *some("out of order", [later for earlier, later in pairs if later < earlier]),
    ]


def transform_problems(inputs: list[Record], outputs: list[Record]) -> list[str]:
    """Each partition of the output has exactly the records of that partition of the input."""
    problems = []

    for partition in range(PARTITIONS):
        problems += difference(f"partition {partition}", numbers_in(inputs, partition), numbers_in(outputs, partition))
    return problems


def count_problems(inputs: list[Record], outputs: list[Record]) -> list[str]:
    """Each counter goes through 1, 2, 3 and so on, up to the number of its input records."""
    totals = collections.Counter(record.number % COUNTERS for record in inputs)
    problems = []

    for key in sorted({*totals, *(record.key for record in outputs)}):
        counts = [record.number for record in outputs if record.key == key]
        problems += difference(f"counter {key}", list(range(1, totals[key] + 1)), counts)
    return problems


def group_problems(events: list[Event], topics: dict[str, list[Record]]) -> list[str]:
    """A group has received all committed records, no others, and none again after its offset was committed."""
    stored = {(topic, it.partition, it.offset, it.number) for topic, records in topics.items() for it in records}
    received = set(deliveries(events))

    return [
        *some("never received", stored - received),
        *some("received, but not among the committed records", received - stored),
        *some("received again after a commit", repeated_after_commit(events)),
    ]


def deliveries(events: list[Event]) -> list[Delivery]:
    received = (event.words for event in events if event.kind == "received")
    return [(topic, int(partition), int(offset), int(number)) for _, topic, partition, offset, number in received]


def repeated_after_commit(events: list[Event]) -> list[Delivery]:
    """Returns the deliveries below an offset that was committed before the member got the partition."""
    committed: dict[tuple[str, ...], int] = {}
    starts: dict[tuple[str, ...], int] = {}
    repeated = []

    for event in events:
        if event.kind == "committed":
            committed[tuple(event.words[:2])] = int(event.words[2])
        elif event.kind == "assigned":
            starts[tuple(event.words)] = committed.get(tuple(event.words[1:]), 0)
        elif event.kind == "received" and int(event.words[3]) < starts.get(tuple(event.words[:3]), 0):
            repeated += deliveries([event])
    return repeated


def longest_pause_s(events: list[Event], begin_s: float, end_s: float) -> float:
    times = [event.time_s for event in events if event.kind in PROGRESS and begin_s < event.time_s < end_s]
    return max(later - earlier for earlier, later in itertools.pairwise([begin_s, *times, end_s]))


def numbers_in(records: list[Record], partition: int) -> list[int]:
    return [record.number for record in records if record.partition == partition]


def difference(name: str, wanted: list[int], found: list[int]) -> list[str]:
    for index, (one, other) in enumerate(itertools.zip_longest(wanted, found, fillvalue="nothing")):
        if one != other:
            return [f"{name} has {other} in place of {one} at position {index}, and {len(found)} records of {len(wanted)}"]
    return []


def some(what: str, items: Collection) -> list[str]:
    return [f"{len(items)} {what}, such as {sorted(items)[:5]}"] if items else []
