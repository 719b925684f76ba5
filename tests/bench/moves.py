"""What the balancer's moves cost a producer: a broker is decommissioned, and its replicas are copied to a new one."""

from __future__ import annotations

import argparse
import pathlib
import statistics
import subprocess
import time
from collections.abc import Iterator

import cloud
from brokers import Quipu
from loads import Loads

PARTITIONS = 16
RECORD_BYTES = 1024
RECORDS_A_SECOND = 1000
WINDOW_S = 5
USUAL_WINDOWS = 3
LIMIT_S = 900

# Round trips and syncs in milliseconds, and the megabytes in the topic. The first is this machine as it is.
CONDITIONS = ((0, 0, 600), (2, 2, 300), (20, 10, 100))


def measure(args: argparse.Namespace, work: pathlib.Path) -> Iterator[tuple[str, dict[str, float]]]:
    cloud.build_delays(work)

    for round_trip_ms, sync_ms, megabytes in CONDITIONS:
        brokers = Quipu(args.binary, work / "data", 4, durable=True, settings=["quipu.balancer=advise"])
        if sync_ms:
            brokers.environment = cloud.slow_disk(work, sync_ms, cloud.DISK_MB_S)

        with cloud.delayed_links(work, brokers, round_trip_ms), brokers:
            title = f"moves: round trip {round_trip_ms} ms, sync {sync_ms} ms"
            yield title, drain(Loads(args, work, brokers), megabytes)


def drain(loads: Loads, megabytes: int) -> dict[str, float]:
    """Returns the p99 of a producer before broker 3 is drained, and in the windows during which it is."""
    loads.quipu("topic", "create", "t", "--partitions", PARTITIONS, "--replication-factor", 3)
    loads.quipu("cluster", "reassign", "--topic=t", "--to=1,2,3", "--wait")
    loads.quipu("cluster", "balance", "--include=4")

    loads.perf("produce", "t", -1, RECORD_BYTES, megabytes * 1_000_000 // RECORD_BYTES, "all")
    usual = statistics.median(p99_ms(loads) for _ in range(USUAL_WINDOWS))

    began = time.perf_counter()
    command = [loads.args.binary, "cluster", "decommission", "3", "-b", loads.address]
    windows = []
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as decommission:
        while decommission.poll() is None and time.perf_counter() - began < LIMIT_S:
            windows.append(p99_ms(loads))
        decommission.kill()

    assert decommission.returncode == 0, "the broker was not decommissioned"
    return {
        "p99 ms": usual,
        "moving, times": statistics.median(windows) / usual,
        "worst, times": max(windows) / usual,
        "copied MB/s": megabytes / (time.perf_counter() - began),
    }


def p99_ms(loads: Loads) -> float:
    (_, p99, _), _ = loads.perf("paced", "t", RECORD_BYTES, RECORDS_A_SECOND, WINDOW_S)
    return p99 / 1000
