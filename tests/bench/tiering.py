"""What tiered storage costs a producer, how fast old records are read, and the memory of readers and of many objects."""

from __future__ import annotations

import argparse
import contextlib
import os
import pathlib
import socket
import statistics
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Iterator

import cloud
from brokers import HERE, ROOT, Quipu, free_port
from loads import Loads, sh

sys.path.insert(0, str(HERE.parent / "tiering"))

from s3_server import BUCKET, KEY, SECRET, S3Server

Rows = Iterator[tuple[str, dict[str, float]]]

RECORD_BYTES = 1024
SEGMENTS = ["segment.bytes=67108864"]
TIERED = [*SEGMENTS, "remote.storage.enable=true", "local.retention.bytes=1"]
PAIRS = 3
# The round trips to the store in milliseconds, and the megabytes a second of the link. Without a limit, the processors are one.
LINKS = ((0, 250), (30, 250), (0, 0), (30, 0))
COLD_READERS = 100
# The pause of a cold reader after each MiB. Without one, the readers take all processors of a small machine.
COLD_PAUSE_S = 4
FETCH_BYTES = 1 << 20
LIMIT_S = 300
# The exit code of a restore that lacks records.
LACKING = 3


def measure(args: argparse.Namespace, work: pathlib.Path) -> Rows:
    cloud.build_delays(work)

    with S3Server(work / "s3") as s3:
        for disk, environment in (("this disk", {}), (f"{cloud.DISK_MB_S} MB/s", cloud.slow_disk(work, 2, cloud.DISK_MB_S))):
            brokers = broker(args, work, f"uploads-{len(environment)}", s3.settings())
            brokers.environment = environment
            with brokers:
                yield f"tiering: uploads, {disk}", uploads(Loads(args, work, brokers), s3, f"uploads-{len(environment)}")

        for round_trip_ms, link_mb_s in LINKS:
            prefix = f"reads-{round_trip_ms}-{link_mb_s}"
            link = f"round trip {round_trip_ms} ms" + (f", {link_mb_s} MB/s" if link_mb_s else "")

            with delayed(work, s3, round_trip_ms, link_mb_s) as (port, store):
                brokers = broker(args, work, prefix, s3.settings(port))
                loads = Loads(args, work, brokers)

                with brokers, uploaded_topic(loads) as (topic, records):
                    yield f"tiering: one reader, {link}", one_reader(loads, topic, records, s3, prefix, port)
                    if (round_trip_ms, link_mb_s) == LINKS[-1]:
                        yield f"tiering: {COLD_READERS} cold readers", cold_readers(loads, topic, records, store)

    yield "tiering: a million objects", million_objects(args, work)


def broker(args: argparse.Namespace, work: pathlib.Path, prefix: str, settings: list[str]) -> Quipu:
    brisk = ["remote.log.manager.task.interval.ms=200", "quipu.remote.delete.delay.ms=0"]
    store = [f"quipu.remote.storage.url=s3://{BUCKET}/{prefix}", "quipu.remote.upload.interval.ms=-1", *brisk]
    return Quipu(args.binary, work / "data", 1, durable=True, settings=store + settings)


@contextlib.contextmanager
def delayed(work: pathlib.Path, s3: S3Server, round_trip_ms: int, link_mb_s: int) -> Iterator[tuple[int, list[int]]]:
    """Yields a port at which the server is so far away, and the processes behind it."""
    if not round_trip_ms and not link_mb_s:
        yield s3.port, [s3.process.pid]
        return

    port = free_port()
    command = [str(work / "relay"), str(round_trip_ms * 1000), f"{port}:{s3.port}"]

    with subprocess.Popen(command, stdout=subprocess.PIPE, env={"LINK_MB_S": str(link_mb_s)}) as relay:
        try:
            assert relay.stdout and relay.stdout.readline(), "the relay does not start"
            yield port, [s3.process.pid, relay.pid]
        finally:
            relay.kill()


def wait_until(holds) -> None:
    end = time.monotonic() + LIMIT_S
    while not holds():
        assert time.monotonic() < end, "the bucket does not catch up"
        time.sleep(0.1)


def local_segments(loads: Loads, topic: str) -> list[int]:
    return sorted(int(path.stem) for path in (loads.brokers.home / "1").glob(f"{topic}-0*/*.log"))


def uploads(loads: Loads, s3: S3Server, prefix: str) -> dict[str, float]:
    """Writes to a plain and to a tiered topic in turns."""
    turns: dict[bool, list[dict[str, float]]] = {False: [], True: []}

    for is_tiered in [False, True] * PAIRS:
        with loads.topic(1, *(TIERED if is_tiered else SEGMENTS)) as topic:
            figures = loads.write(topic, 1, RECORD_BYTES, loads.args.megabytes)
            figures["uploaded"] = 1 - (len(local_segments(loads, topic)) - 1) * 67 / loads.args.megabytes
            turns[is_tiered].append(figures)
        wait_until(lambda: not s3.segments(prefix))

    def median(is_tiered: bool, figure: str) -> float:
        return statistics.median(turn[figure] for turn in turns[is_tiered])

    return {
        "plain MB/s": median(False, "MB/s"),
        "tiered, times": median(True, "MB/s") / median(False, "MB/s"),
        "uploaded share": median(True, "uploaded"),
        "peak MiB": median(True, "peak MiB"),
    }


@contextlib.contextmanager
def uploaded_topic(loads: Loads) -> Iterator[tuple[str, int]]:
    """Yields a topic, and the number of its records that are only in the bucket."""
    with loads.topic(1, *TIERED) as topic:
        loads.write(topic, 1, RECORD_BYTES, loads.args.megabytes)
        wait_until(lambda: len(local_segments(loads, topic)) == 1)
        yield topic, local_segments(loads, topic)[0]


def one_reader(loads: Loads, topic: str, records: int, s3: S3Server, prefix: str, port: int) -> dict[str, float]:
    turns = [(download(s3, prefix, port), loads.throughput("consume", topic, 1, records)) for _ in range(PAIRS)]

    return {
        "curl MB/s": statistics.median(plain for plain, _ in turns),
        "read, times": statistics.median(read["MB/s"] / plain for plain, read in turns),
        "CPU s/GB": statistics.median(read["CPU s/GB"] for _, read in turns),
    }


def download(s3: S3Server, prefix: str, port: int) -> float:
    """Returns the MB/s with which curl gets all objects, one after the other over one connection."""
    login = ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{KEY}:{SECRET}", "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
    urls = [f"http://127.0.0.1:{port}/{path.relative_to(s3.home)}" for path in s3.segments(prefix)]
    outputs = [word for url in urls for word in ("--output", "/dev/null", url)]

    began = time.monotonic()
    sizes = sh("curl", "--silent", "--show-error", "--fail", "--noproxy", "*", "-w", "%{size_download}\\n", *login, *outputs)
    return sum(map(int, sizes.split())) / 1e6 / (time.monotonic() - began)


def cold_readers(loads: Loads, topic: str, records: int, store: list[int]) -> dict[str, float]:
    """The readers and the processes of the store stand for other machines: they get the processor time that is left."""
    for thread in (task for pid in store for task in pathlib.Path(f"/proc/{pid}/task").iterdir()):
        with contextlib.suppress(ProcessLookupError):
            run_when_idle(int(thread.name))

    def live_p99_ms() -> float:
        with loads.topic(1) as live:
            (*_, p99_us, _), _ = loads.perf("latency", live, RECORD_BYTES, 1000, 2 * loads.args.seconds, "all")
        return p99_us / 1000

    usual_ms = live_p99_ms()
    figures = {"live p99 ms": usual_ms}

    for name, pause_s in (("paced", COLD_PAUSE_S), ("greedy", 0)):
        with reading(loads.brokers.ports[0], topic, records, pause_s) as sizes:
            began = time.monotonic()
            figures[f"{name}, times"] = live_p99_ms() / usual_ms
            figures[f"{name} MB/s"] = sum(sizes) / 1e6 / (time.monotonic() - began)
            figures[f"{name} MiB"] = max(loads.brokers.memory_mib("VmHWM"))
    return figures


def run_when_idle(thread: int) -> None:
    os.sched_setscheduler(thread, os.SCHED_IDLE, os.sched_param(0))


@contextlib.contextmanager
def reading(port: int, topic: str, records: int, pause_s: float) -> Iterator[list[int]]:
    """Runs readers at different offsets. Yields the bytes that each has got."""
    sizes = [0] * COLD_READERS
    ends = threading.Event()

    def read(number: int) -> None:
        run_when_idle(threading.get_native_id())
        offset = number * records // COLD_READERS
        ends.wait(pause_s * number / COLD_READERS)

        with socket.create_connection(("127.0.0.1", port)) as connection, connection.makefile("rb") as answers:
            while not ends.is_set():
                connection.sendall(fetch_request(topic, offset))
                answer = answers.read(int.from_bytes(answers.read(4), "big"))
                batches = memoryview(answer)[48 + len(topic) :]

                offset = next_offset(batches, offset) % records
                sizes[number] += len(batches)
                ends.wait(pause_s * len(batches) / FETCH_BYTES)

    threads = [threading.Thread(target=read, args=(number,)) for number in range(COLD_READERS)]
    for thread in threads:
        thread.start()
    try:
        yield sizes
    finally:
        ends.set()
        for thread in threads:
            thread.join()
    assert all(sizes), "a reader has got nothing"


def fetch_request(topic: str, offset: int) -> bytes:
    """Returns a Fetch of version 4 for partition 0."""
    head = struct.pack(">hhihiiiibih", 1, 4, 0, -1, -1, 500, 1, FETCH_BYTES, 0, 1, len(topic))
    frame = head + topic.encode() + struct.pack(">iiqi", 1, 0, offset, FETCH_BYTES)
    return struct.pack(">i", len(frame)) + frame


def next_offset(batches: memoryview, offset: int) -> int:
    while batches:
        base, length, last_delta = struct.unpack_from(">qi11xi", batches)
        offset = base + last_delta + 1
        batches = batches[12 + length :]
    return offset


def million_objects(args: argparse.Namespace, work: pathlib.Path) -> dict[str, float]:
    """A broker takes over a prefix whose manifest names a million objects. They do not exist, and nobody reads them."""
    url = f"file://{work}/bucket"
    settings = [f"quipu.remote.storage.url={url}", "quipu.remote.upload.interval.ms=1000"]

    with Quipu(args.binary, work / "data", 1, durable=True, settings=settings) as brokers:
        configs = ["--config=retention.ms=-1", "--config=remote.storage.enable=true"]
        Loads(args, work, brokers).quipu("topic", "create", "t", "--partitions=100", *configs)
        time.sleep(3)
        empty_mib = max(brokers.memory_mib())

    manifest = max(work.glob("bucket/*/manifests/*"))
    sh("cargo", "run", "--quiet", "--example", "million_objects", "--", manifest, cwd=ROOT)

    brokers = Quipu(args.binary, work / "data", 1, durable=True, settings=settings)
    command = [args.binary, "restore", "--from", url, "--take-over", "--data-dir", str(brokers.home / "1")]
    restored = subprocess.run(command, stdout=subprocess.DEVNULL, check=False)
    assert restored.returncode == LACKING, "the restore does not report the missing objects"

    with brokers:
        time.sleep(args.seconds)
        return {
            "more MiB": max(brokers.memory_mib()) - empty_mib,
            "peak MiB": max(brokers.memory_mib("VmHWM")) - empty_mib,
            "ready ms": brokers.ready_ms,
        }
