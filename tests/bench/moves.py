"""What the balancer's moves cost a producer: a broker is decommissioned, and its replicas are copied to a new one."""

from __future__ import annotations

import argparse
import pathlib
import subprocess
import tempfile
import time
from collections.abc import Iterator

import cloud
from brokers import Quipu
from loads import Loads

PARTITIONS = 16
RECORD_BYTES = 1024
RECORDS_A_SECOND = 1000
WINDOW_S = 5
CONNECTING_S = 2
USUAL_S = 40
LIMIT_S = 900

# Round trips and syncs in milliseconds, and the megabytes in the topic. The first is this machine as it is.
CONDITIONS = ((0, 0, 600), (2, 2, 300), (20, 10, 100))

# When a record was due, in seconds, and the milliseconds until its acknowledgement.
Delivery = tuple[float, float]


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
    """Returns the p99 of one producer before broker 3 is drained, and while it is."""
    loads.quipu("topic", "create", "t", "--partitions", PARTITIONS, "--replication-factor", 3)
    loads.quipu("cluster", "reassign", "--topic=t", "--to=1,2,3", "--wait")
    loads.quipu("cluster", "balance", "--include=4")

    loads.perf("produce", "t", -1, RECORD_BYTES, megabytes * 1_000_000 // RECORD_BYTES, "all")

    producer = [str(loads.work / "perf"), "timeline", loads.address, "t", str(RECORD_BYTES), str(RECORDS_A_SECOND)]
    decommission = [loads.args.binary, "cluster", "decommission", "3", "-b", loads.address]

    with tempfile.TemporaryFile("w+") as timeline:
        with subprocess.Popen(producer, stdout=timeline) as producing:
            try:
                time.sleep(CONNECTING_S + USUAL_S)
                began = time.monotonic()
                subprocess.run(decommission, stdout=subprocess.DEVNULL, timeout=LIMIT_S, check=True)
                ended = time.monotonic()
            finally:
                producing.terminate()

        assert producing.returncode == 0, "the producer has failed"
        timeline.seek(0)
        deliveries = [(float(due), float(us) / 1000) for due, us in map(str.split, timeline)]

    usual = [(due, ms) for due, ms in deliveries if began - USUAL_S <= due < began]
    moving = [(due, ms) for due, ms in deliveries if began <= due < ended]

    return {
        "p99 ms": p99_ms(usual),
        "moving, times": p99_ms(moving) / p99_ms(usual),
        "worst before": worst_window_ms(usual) / p99_ms(usual),
        "worst moving": worst_window_ms(moving) / p99_ms(usual),
        "copied MB/s": megabytes / (ended - began),
    }


def p99_ms(deliveries: list[Delivery]) -> float:
    return sorted(ms for _, ms in deliveries)[len(deliveries) * 99 // 100]


def worst_window_ms(deliveries: list[Delivery]) -> float:
    """Returns the highest p99 of any window. One begins in each second."""
    first = int(min(deliveries)[0])
    last = int(max(deliveries)[0])

    starts = range(first + 1, last - WINDOW_S + 1)
    return max(p99_ms([(due, ms) for due, ms in deliveries if start <= due < start + WINDOW_S]) for start in starts)
