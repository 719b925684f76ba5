"""What the copies for a restore cost at a store that bills requests and bytes."""

from __future__ import annotations

import argparse
import contextlib
import pathlib
import subprocess
import sys
import time
from collections.abc import Iterator

from brokers import HERE, Quipu
from loads import Loads

sys.path.insert(0, str(HERE.parent / "tiering"))

from mock_s3 import MockS3, Request
from s3_server import BUCKET

Rows = Iterator[tuple[str, dict[str, float]]]

RECORD_BYTES = 100
PARTITIONS = 1000
RECORDS_A_SECOND = 100
WARM_UP_S = 60
STEADY_S = 120

KEYS = 20_000
VALUE_BYTES = 1000
UPDATES = 170
# Longer than a third of the interval, so that each update is uploaded by itself.
UPDATE_PAUSE_S = 0.35
COMPACTED = ["cleanup.policy=compact", "segment.ms=1000", "min.cleanable.dirty.ratio=0"]
LIMIT_S = 300


def measure(args: argparse.Namespace, work: pathlib.Path) -> Rows:
    with MockS3() as store, cluster(args, work, store, 3, 60_000) as loads:
        yield f"bucket: {PARTITIONS:,} slow partitions, {STEADY_S} s", slow_partitions(loads, store)

    with MockS3() as store, cluster(args, work, store, 1, 1000) as loads:
        yield "bucket: 17 KB to a compacted topic of 20 MB", compacted_topic(loads, store)


@contextlib.contextmanager
def cluster(args: argparse.Namespace, work: pathlib.Path, store: MockS3, count: int, interval_ms: int) -> Iterator[Loads]:
    copies = [f"quipu.remote.storage.url=s3://{BUCKET}/p", f"quipu.remote.upload.interval.ms={interval_ms}"]
    settings = [*store.settings(), *copies, "log.cleaner.backoff.ms=1000"]

    with Quipu(args.binary, work / "data", count, durable=True, settings=settings) as brokers:
        yield Loads(args, work, brokers)


def slow_partitions(loads: Loads, store: MockS3) -> dict[str, float]:
    """Each partition gets a record every ten seconds, so each has something to upload in each period."""
    with loads.topic(PARTITIONS) as topic, producer(loads, topic, "--round-robin") as process:
        second = ("v" * RECORD_BYTES + "\n") * RECORDS_A_SECOND
        write_paced(process, [second] * WARM_UP_S, 1)

        first = len(store.requests)
        write_paced(process, [second] * STEADY_S, 1)
        return figures(store.requests[first:])


def compacted_topic(loads: Loads, store: MockS3) -> dict[str, float]:
    with loads.topic(1, *COMPACTED) as topic:
        table = "".join(f"{key}:{'v' * VALUE_BYTES}\n" for key in range(KEYS))
        loads.quipu("produce", topic, "--key-separator=:", input=table)
        wait_for_copy(loads, store, KEYS)

        first = len(store.requests)
        with producer(loads, topic, "--key-separator=:") as process:
            write_paced(process, [f"{key}:{'w' * RECORD_BYTES}\n" for key in range(UPDATES)], UPDATE_PAUSE_S)
        wait_for_copy(loads, store, KEYS + UPDATES)

        # The dry runs of the wait only read.
        return uploaded(store.requests[first:])


@contextlib.contextmanager
def producer(loads: Loads, topic: str, flag: str) -> Iterator[subprocess.Popen[str]]:
    command = [loads.args.binary, "produce", topic, flag, "--bootstrap-server", loads.brokers.address]

    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True) as process:
        yield process
    assert process.returncode == 0, "the producer has failed"


def write_paced(process: subprocess.Popen[str], texts: list[str], pause_s: float) -> None:
    began = time.monotonic()

    for count, text in enumerate(texts, 1):
        print(text, end="", file=process.stdin, flush=True)
        time.sleep(max(0, began + count * pause_s - time.monotonic()))


def wait_for_copy(loads: Loads, store: MockS3, offsets: int) -> None:
    command = [loads.args.binary, "restore", f"--from=s3://{BUCKET}/p", "--dry-run", *(f"--set={it}" for it in store.settings())]
    end = time.monotonic() + LIMIT_S

    while f" {offsets} offsets" not in subprocess.run(command, capture_output=True, text=True, check=False).stdout:
        assert time.monotonic() < end, "the bucket does not catch up"
        time.sleep(0.5)


def figures(requests: list[Request]) -> dict[str, float]:
    kinds = {"puts": ("PUT",), "gets": ("GET", "HEAD"), "lists": ("LIST",), "deletes": ("DELETE", "POST")}
    counts: dict[str, float] = {name: sum(it.kind in methods for it in requests) for name, methods in kinds.items()}
    return counts | uploaded(requests)


def uploaded(requests: list[Request]) -> dict[str, float]:
    def kilobytes(folder: str) -> float:
        return sum(it.size for it in requests if it.kind == "PUT" and f"/{folder}/" in it.key) / 1000

    return {"records KB": kilobytes("segments"), "manifest KB": kilobytes("manifests")}
