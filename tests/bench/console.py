"""The console of a broker with 10,000 topics, 50,000 partitions and 5,000 groups: its pages, and what it costs a producer."""

import contextlib
import http.client
import socket
import statistics
import struct
import subprocess
import threading
import time

import cloud
from brokers import free_port
from loads import Loads

TOPICS = 10_000
PARTITIONS = 5
GROUPS = 5_000
TOPICS_AT_ONCE = 200
SEARCHED_MB = 200

# The disk is a steady one: the p99 of a real disk varies by far more than a console could change it.
SYNC_MS = 2

REQUESTS_FOR_A_PAGE = 12
# Pairs of runs with and without a console. Single runs differ by more than the console does.
PAIRS = 6
# A console that has just been opened loads all its lists. The second period is as long as it keeps that of all topics.
PERIODS = {"first 5 s": 5, "next 21 s": 21}
# The pages that are open during a run, and how often a browser asks for each, in seconds.
OPEN_PAGES = {"replicas": 1, "overview": 2, "topics": 3}


def string(text):
    return struct.pack(">h", len(text)) + text.encode()


def array(items):
    items = list(items)
    return struct.pack(">i", len(items)) + b"".join(items)


def send(connection, key, version, body):
    request = struct.pack(">hhi", key, version, 0) + string("bench") + body
    connection.sendall(struct.pack(">i", len(request)) + request)

    (size,) = struct.unpack(">i", connection.recv(4, socket.MSG_WAITALL))
    return connection.recv(size, socket.MSG_WAITALL)


def fill(loads):
    """Creates the topics, and groups that each have offsets in one of them."""
    with socket.create_connection(("127.0.0.1", loads.brokers.ports[0])) as connection:
        for first in range(0, TOPICS, TOPICS_AT_ONCE):
            names = (f"events-{n:05}" for n in range(first, first + TOPICS_AT_ONCE))
            topics = (string(name) + struct.pack(">ihii", PARTITIONS, 1, 0, 0) for name in names)
            send(connection, 19, 2, array(topics) + struct.pack(">i?", 60_000, False))

        # This creates the topic of the offsets.
        loads.quipu("group", "reset-offsets", "--group=group-0000", "--topic=events-00000", "--to=earliest")
        offsets = array(struct.pack(">iqh", partition, 0, -1) for partition in range(PARTITIONS))
        for n in range(GROUPS):
            member = string(f"group-{n:04}") + struct.pack(">i", -1) + string("") + struct.pack(">q", -1)
            send(connection, 8, 2, member + array([string(f"events-{n:05}") + offsets]))

    for kind, count in ("topic", TOPICS), ("group", GROUPS):
        assert len(loads.quipu(kind, "list").splitlines()) >= count, f"not all {kind}s were created"


@contextlib.contextmanager
def console(loads):
    """Yields the port of a console that has listed the cluster."""
    port = free_port()
    command = [loads.args.binary, "console", "-b", loads.address, f"--listen=127.0.0.1:{port}"]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        try:
            process.stdout.readline()
            time.sleep(2)
            yield port
        finally:
            process.terminate()


def get(port, path):
    """Returns the milliseconds until a page has arrived, and the page."""
    began = time.perf_counter()
    connection = http.client.HTTPConnection("127.0.0.1", port)
    connection.request("GET", "/" + path)
    response = connection.getresponse()
    page = response.read()

    assert response.status == 200, (path, response.status)
    return (time.perf_counter() - began) * 1000, page


def pages(port, records):
    paths = ["overview", "replicas", "replicas?search=events-049", "topics", "topics?page=200", "topic?topic=events-04999"]
    paths += ["groups", "group?group=group-4999", "transactions", "security", f"records?topic={records}"]
    paths += [f"records?topic={records}&search=absent"]

    # The pages take turns, so that each also meets lists that are being loaded again.
    found = {path: [] for path in paths}
    for _ in range(REQUESTS_FOR_A_PAGE):
        for path in paths:
            found[path].append(get(port, path))
            time.sleep(0.2)

    for path, answers in found.items():
        times = [ms for ms, _ in answers]
        size = max(len(page) for _, page in answers)
        title = "console: " + path.replace(records, "t")
        yield title, {"median ms": statistics.median(times), "longest ms": max(times), "KB": size / 1000}


@contextlib.contextmanager
def open_pages(port):
    """Asks for the pages as browsers do."""
    done = threading.Event()

    def refresh(path, seconds):
        while not done.wait(seconds):
            get(port, path)

    browsers = [threading.Thread(target=refresh, args=page) for page in OPEN_PAGES.items()]
    for browser in browsers:
        browser.start()
    try:
        yield
    finally:
        done.set()
        for browser in browsers:
            browser.join()


def producer(loads, topic):
    """Returns the p99 of 1,000 records a second in each period, in milliseconds."""
    found = {}
    for name, seconds in PERIODS.items():
        (*_, p99, _), _ = loads.perf("latency", topic, 1024, 1000, seconds, "all")
        found[name] = p99 / 1000
    return found


def producer_beside_console(loads):
    alone, beside = [], []
    with loads.topic(1) as topic:
        for _ in range(PAIRS):
            alone.append(producer(loads, topic))
            with console(loads) as port, open_pages(port):
                beside.append(producer(loads, topic))

    for name in alone[0]:
        ratios = [with_it[name] / without[name] for without, with_it in zip(alone, beside, strict=True)]
        figures = {"p99 ms": statistics.median(run[name] for run in alone), "with, times": statistics.median(ratios)}
        yield f"console: a producer, {name}", figures | {"least times": min(ratios), "most times": max(ratios)}


def measure(args, work, broker):
    cloud.build_delays(work)
    broker.environment = cloud.slow_disk(work, SYNC_MS, cloud.DISK_MB_S)

    with broker:
        loads = Loads(args, work, broker)
        fill(loads)

        with loads.topic(PARTITIONS) as topic, console(loads) as port:
            loads.write(topic, PARTITIONS, 1024, SEARCHED_MB)
            yield from pages(port, topic)

        yield from producer_beside_console(loads)
