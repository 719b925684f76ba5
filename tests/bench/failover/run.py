#!/usr/bin/env python3
"""Measures the time from a broker's failure to the next successful call, for each client and kind of call.

Each round starts three brokers and one client program. The program repeats every kind of call, with its library's defaults, and
prints `KIND BEGAN ENDED` for each success, in milliseconds since 1970. One broker leads both topics and coordinates the group. It
is killed or cut off, and the first call counts that began after that. For `consume`, a call begins when its record is produced.
Needs Java 17, Maven, Go and pip.
"""

import argparse
import contextlib
import itertools
import os
import pathlib
import queue
import socket
import statistics
import struct
import subprocess
import sys
import tempfile
import threading
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent))
from brokers import ROOT  # noqa: E402
from faults import FAULTS  # noqa: E402

KINDS = ["produce", "consume", "commit", "listOffsets"]
JARS = ["org.apache.kafka:kafka-clients:4.4.0", "org.slf4j:slf4j-api:1.7.36"]
CONFLUENT_KAFKA = "confluent-kafka==2.16.1"
BUILT = ROOT / "target/failover-clients"

# The producer that feeds the consumer must add little to the consumer's time.
IMPATIENT = {"linger.ms": 0, "retry.backoff.ms": 10, "retry.backoff.max.ms": 20}

WARM_UP_CALLS = 50
# franz-go asks for metadata at most every 5 s, so a younger client would wait for the rest of them.
WARM_UP_S = 6
FEED_PAUSE_S = 0.01
LIMIT_S = 60


def build_clients():
    """Returns the command of each client, without the brokers' addresses and the group."""
    if not (BUILT / CONFLUENT_KAFKA).exists():
        pip = [sys.executable, "-m", "pip", "install", "--quiet", "--only-binary=:all:"]
        subprocess.run([*pip, "--target", BUILT / CONFLUENT_KAFKA, CONFLUENT_KAFKA], check=True)
    sys.path.insert(0, str(BUILT / CONFLUENT_KAFKA))
    os.environ["PYTHONPATH"] = str(BUILT / CONFLUENT_KAFKA)

    jars = [BUILT / "{1}-{2}.jar".format(*jar.split(":")) for jar in JARS]
    for jar, file in zip(JARS, jars, strict=True):
        if not file.exists():
            subprocess.run(["mvn", "-q", "dependency:copy", f"-Dartifact={jar}", f"-DoutputDirectory={BUILT}"], check=True)

    classpath = os.pathsep.join(map(str, [BUILT, *jars]))
    subprocess.run(["javac", "-cp", classpath, "-d", BUILT, HERE / "Calls.java"], check=True)
    subprocess.run(["go", "build", "-o", BUILT / "calls", "."], cwd=HERE, check=True)

    return {
        "Java": ["java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-cp", classpath, "Calls"],
        "librdkafka": [sys.executable, HERE / "calls.py"],
        "franz-go": [BUILT / "calls", "franz-go"],
        "Sarama": [BUILT / "calls", "sarama"],
    }


def create_topics(brokers, leader):
    from confluent_kafka.admin import AdminClient, NewTopic

    admin = AdminClient({"bootstrap.servers": brokers.address, "log_level": 0})
    while len(admin.list_topics(timeout=LIMIT_S).brokers) < 3:
        time.sleep(0.05)

    replicas = [leader, *({1, 2, 3} - {leader})]
    for created in admin.create_topics([NewTopic(name, 1, replica_assignment=[replicas]) for name in ("out", "in")]).values():
        created.result(LIMIT_S)


def group_at(brokers, coordinator):
    """Returns a group with that coordinator. Asks with FindCoordinator, version 0."""
    with socket.create_connection(("127.0.0.1", brokers.ports[0]), LIMIT_S) as connection, connection.makefile("rb") as answers:
        for number in range(1000):
            group = f"group-{number}"
            request = struct.pack(">hhihh", 10, 0, number, -1, len(group)) + group.encode()
            connection.sendall(struct.pack(">i", len(request)) + request)

            (length,) = struct.unpack(">i", answers.read(4))
            if struct.unpack_from(">ihi", answers.read(length)) == (number, 0, coordinator):
                return group
            time.sleep(0.02)

    sys.exit(f"failover: broker {coordinator} coordinates no group")


@contextlib.contextmanager
def running(command, log):
    """Runs a client program until the block ends. Yields a queue of its lines."""
    lines = queue.Queue()
    process = subprocess.Popen(command, text=True, stdout=subprocess.PIPE, stderr=log)

    def collect():
        for line in process.stdout:
            lines.put(line)

    threading.Thread(target=collect, daemon=True).start()
    try:
        yield lines
    finally:
        process.kill()
        process.wait()


@contextlib.contextmanager
def feeding(brokers):
    """Writes the records for the consumer until the block ends. Each holds the time at which it was written."""
    from confluent_kafka import Producer

    producer = Producer({"bootstrap.servers": brokers.address, "log_level": 0, **IMPATIENT})
    ended = threading.Event()

    def feed():
        while not ended.wait(FEED_PAUSE_S):
            producer.produce("in", str(time.time_ns() // 1_000_000))
            producer.poll(0)

    thread = threading.Thread(target=feed)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


def ends_of_calls(successes, after_ms, count):
    """Waits for so many successful calls of each kind that began after a time. Returns when the last of each kind ended."""
    ends = {kind: [] for kind in KINDS}
    deadline = time.monotonic() + LIMIT_S

    while missing := [kind for kind in KINDS if len(ends[kind]) < count]:
        if time.monotonic() > deadline:
            raise TimeoutError(f"no success within {LIMIT_S} s: {', '.join(missing)}")

        with contextlib.suppress(queue.Empty):
            kind, began, ended = successes.get(timeout=1).split()
            if int(began) > after_ms:
                ends[kind].append(int(ended))

    return {kind: ends[kind][count - 1] for kind in KINDS}


def measure(cluster, client, victim):
    """Runs one round. Returns the milliseconds for each kind of call."""
    with cluster as brokers, open(BUILT / "last-round.log", "w") as log:
        create_topics(brokers, victim)
        command = [*client, brokers.address, group_at(brokers, victim)]

        with feeding(brokers), running(command, log) as successes:
            ends_of_calls(successes, time.time() * 1000, WARM_UP_CALLS)
            time.sleep(WARM_UP_S)

            failed_ms = time.time() * 1000
            brokers.strike(victim)

            ends = ends_of_calls(successes, time.time() * 1000 + brokers.unnoticed_ms, 1)

    return {kind: ended - failed_ms for kind, ended in ends.items()}


def show(table):
    print(f"| milliseconds: median (highest) | {' | '.join(KINDS)} |")
    print("|---|" + "--:|" * len(KINDS))

    for client, rounds in table.items():
        columns = [[figures[kind] for figures in rounds] for kind in KINDS]
        cells = [f"{statistics.median(column):,.0f} ({max(column):,.0f})" for column in columns]
        print(f"| {client} | {' | '.join(cells)} |")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", required=True, help="the quipu binary")
    parser.add_argument("--rounds", type=int, default=9, help="rounds for each client; the brokers take turns to fail")
    parser.add_argument("--fault", choices=FAULTS, default="kill", help="kill -9, or cut the links to the other brokers")
    args = parser.parse_args()

    clients = build_clients()
    table = {name: [] for name in clients}

    with tempfile.TemporaryDirectory(dir=BUILT) as work:
        for turn, name in itertools.product(range(args.rounds), clients):
            cluster = FAULTS[args.fault](args.binary, pathlib.Path(work))
            table[name].append(measure(cluster, clients[name], turn % 3 + 1))
            print(f"failover: {name}:", *(f"{kind} {ms:.0f}" for kind, ms in table[name][-1].items()), file=sys.stderr)

    show(table)


if __name__ == "__main__":
    main()
