"""Runs each load on the brokers of all columns in turns, once brokers and clients are warm."""

import contextlib
import sys
from typing import NamedTuple

import cloud
import machine
from brokers import Floor, Kafka
from loads import FLOOR_LOADS, FRESH_LOADS, JAVA_LOADS, LOADS, Loads

# A JVM counts as warm once a repetition of the load lowers its CPU time for each unit by less than this part.
SETTLED = 0.05
MOST_WARM_UPS = 10
CPU_FIGURES = ("CPU s/GB", "CPU us", "% of a core")


class Disk(NamedTuple):
    """A disk of slow_sync.c, and the loads that show something on it."""

    title: str
    sync_ms: float
    in_series: int
    loads: tuple[str, ...]


DISKS = {
    "real": Disk("", 0, 0, tuple(LOADS)),
    "2ms": Disk("2 ms: ", 2, 0, ("latency", "small", *JAVA_LOADS)),
    "10ms": Disk("10 ms: ", 10, 0, ("paced",)),
    "file-in-series": Disk("2 ms, each file in series: ", 2, 1, ("latency", "small")),
    "all-in-series": Disk("2 ms, all in series: ", 2, 2, ("latency", "small")),
}


def measure(args, work, columns):
    """Yields the name of a column with the rows of one turn of a load."""
    cloud.build_delays(work)

    for disk in (DISKS[name] for name in args.disk or ["real"]):
        # A broker that never syncs does not notice a slow disk.
        noticing = {name: start for name, start in columns.items() if start.keywords["durable"] or not disk.sync_ms}

        for count in (1, 3):
            names = [name for name in disk.loads if name in args.only and count in LOADS[name]]
            fresh = [[name] for name in names if name in FRESH_LOADS]
            shared = [name for name in names if name not in FRESH_LOADS]

            for some in fresh * args.runs:
                for column, start in noticing.items():
                    yield from in_turns(args, work, {column: start}, disk, count, some)
            yield from in_turns(args, work, noticing, disk, count, shared)


def in_turns(args, work, columns, disk, count, names):
    """Starts the brokers of all columns, and gives each load to one column after the other."""
    with contextlib.ExitStack() as running:
        all_loads = {}
        for index, (column, start) in enumerate(columns.items()):
            if any(serves(start, name) for name in names):
                brokers = start(work / f"data-{index}", count)
                brokers.environment = environment(work, brokers, disk)
                all_loads[column] = Loads(args, work, running.enter_context(brokers))

        for name in names:
            chosen = [(column, loads) for column, loads in all_loads.items() if serves(columns[column], name)]
            for column, loads in chosen:
                warm_up(column, loads, name)

            for turn in range(1 if name in FRESH_LOADS else args.runs):
                for column, loads in chosen[:: -1 if turn % 2 else 1]:
                    rows = machine.undisturbed(lambda loads=loads, name=name: run(loads, name), args.busy)
                    yield column, [(disk.title + title, figures) for title, figures in rows]


def serves(start, name):
    return start.func is not Floor or name in FLOOR_LOADS


def environment(work, brokers, disk):
    if not disk.sync_ms:
        return {}

    counter = brokers.home / "operations"
    counter.write_bytes(bytes(8))
    limits = {"DISK_OPS_S": cloud.DISK_OPERATIONS_S, "SYNCS_IN_SERIES": disk.in_series, "DISK_COUNTER": counter}
    return cloud.slow_disk(work, disk.sync_ms, 0) | {name: str(value) for name, value in limits.items()}


def run(loads, name):
    return list(getattr(loads, name)())


def warm_up(column, loads, name):
    """Repeats a load until the broker's CPU time has settled. One run warms a broker without a JVM."""
    if name == "footprint":
        return
    if name in FRESH_LOADS:
        loads.warm_up()
        return

    least = cpu_time(run(loads, name))
    if not isinstance(loads.brokers, Kafka):
        return

    for _ in range(MOST_WARM_UPS):
        cost = cpu_time(run(loads, name))
        if cost >= least * (1 - SETTLED):
            return
        least = cost

    print(f"bench: the CPU time of {column} has not settled with the load {name}", file=sys.stderr)


def cpu_time(rows):
    """Returns the sum of the CPU figures of a load."""
    return sum(figures.get(name, 0) for _, figures in rows for name in CPU_FIGURES)
