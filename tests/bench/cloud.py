"""Three brokers as in a cloud: their links have a round trip, and their disks are slow. Clients are near their brokers."""

import contextlib
import itertools
import json
import subprocess
import sys
import time

from brokers import HERE, free_port
from loads import Loads, partitions_of, sh

ROUND_TRIPS_MS = (0, 2, 20, 100)
SYNCS_MS = (0.1, 2, 10)
PARTITIONS = (16, 1000)
DISK_MB_S = 100
DISK_OPERATIONS_S = 3000

# Kafka takes minutes to warm up, so it is measured with one round trip and one sync.
KAFKA_CONDITIONS = (20, 2)

RECORD_BYTES = 1024
# Kafka handles one request of a connection at a time, so only the lower rate compares the brokers.
PACED_RECORDS_A_SECOND = (1000, 20)
MISSED_MEGABYTES = 50
IN_SYNC_LIMIT_S = 120

KAFKA_LISTENERS = """
listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{peer},REPLICATION://127.0.0.1:{own}
advertised.listeners=PLAINTEXT://127.0.0.1:{port},REPLICATION://127.0.0.1:{relayed}
inter.broker.listener.name=REPLICATION
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,REPLICATION:PLAINTEXT
"""


def measure(args, work, create):
    """Yields a title and its figures for each combination. `create` returns brokers for a directory and a count."""
    build_delays(work)

    for round_trip_ms, sync_ms in itertools.product(ROUND_TRIPS_MS, SYNCS_MS):
        brokers = create(work / "data", 3)
        if brokers.is_jvm and (round_trip_ms, sync_ms) != KAFKA_CONDITIONS:
            continue

        brokers.environment = cloud_disk(work, sync_ms)
        with delayed_links(work, brokers, round_trip_ms), brokers:
            loads = Loads(args, work, brokers)
            if brokers.is_jvm:
                loads.warm_up()

            for partitions in PARTITIONS:
                title = f"round trip {round_trip_ms} ms, sync {sync_ms} ms, {partitions_of(partitions)}"
                is_compared = (round_trip_ms, sync_ms) == KAFKA_CONDITIONS
                yield title, measure_topic(loads, partitions, PACED_RECORDS_A_SECOND[: 2 if is_compared else 1])


def build_delays(work):
    sh("cc", "-O2", "-Wall", "-Werror", "-o", work / "relay", HERE / "relay.c", "-lpthread")
    sh("cc", "-O2", "-Wall", "-Werror", "-shared", "-fPIC", "-o", work / "slow_sync.so", HERE / "slow_sync.c")


def slow_disk(work, sync_ms, megabytes_a_second):
    """Returns the variables that give a process a slow disk."""
    return {"LD_PRELOAD": str(work / "slow_sync.so"), "SYNC_US": str(sync_ms * 1000), "DISK_MB_S": str(megabytes_a_second)}


def cloud_disk(work, sync_ms):
    """Returns the variables for a slow disk that also limits its operations."""
    return slow_disk(work, sync_ms, DISK_MB_S) | {"DISK_OPS_S": str(DISK_OPERATIONS_S)}


@contextlib.contextmanager
def delayed_links(work, brokers, round_trip_ms):
    """Makes brokers that have not started yet reach each other through the relay."""
    routes = {free_port(): peer for peer in brokers.peers}
    brokers.voters = ",".join(f"{n + 1}@127.0.0.1:{port}" for n, port in enumerate(routes))

    if brokers.is_jvm:
        for n, (port, peer) in enumerate(zip(brokers.ports, brokers.peers, strict=True)):
            own = free_port()
            relayed = free_port()
            routes[relayed] = own
            brokers.overrides[n] = KAFKA_LISTENERS.format(port=port, peer=peer, own=own, relayed=relayed)

    command = [work / "relay", str(round_trip_ms * 1000), *(f"{port}:{to}" for port, to in routes.items())]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as relay:
        try:
            if not relay.stdout.readline():
                sys.exit("bench: the relay does not start")
            yield relay
        finally:
            relay.kill()


def measure_topic(loads, partitions, rates):
    with loads.topic(partitions) as topic:
        # The first write to a partition creates its files.
        await_in_sync(loads, topic)
        loads.perf("produce", topic, -1, RECORD_BYTES, 10 * partitions, "all")

        latencies = {f"{name}, {rate}/s": value for rate in rates for name, value in loads.paced_latency(topic, rate).items()}
        flood = loads.write(topic, partitions, RECORD_BYTES, loads.args.megabytes)

        return {"MB/s": flood["MB/s"], **latencies, "catch-up s": catch_up(loads, topic), "peak MiB": flood["peak MiB"]}


def catch_up(loads, topic):
    """Returns the seconds from the start of a broker that has missed records until all its replicas are in sync."""
    brokers = loads.brokers
    absent = brokers.processes[-1]
    absent.stop(60)

    others = brokers.address.rsplit(",", 1)[0]
    records = MISSED_MEGABYTES * 1_000_000 // RECORD_BYTES
    sh(loads.work / "perf", "produce", others, topic, -1, RECORD_BYTES, records, "all")

    begin = time.perf_counter()
    brokers.processes[-1] = absent.again()
    await_in_sync(loads, topic)
    return time.perf_counter() - begin


def await_in_sync(loads, topic):
    first = loads.brokers.address.split(",")[0]
    deadline = time.perf_counter() + IN_SYNC_LIMIT_S

    while time.perf_counter() < deadline:
        if outside_isr(loads.args.binary, first, topic) == 0:
            return
        time.sleep(0.1)

    sys.exit(f"bench: not all replicas of {topic} are in sync after {IN_SYNC_LIMIT_S} s")


def outside_isr(binary, address, topic):
    """Returns how many replicas of a topic are not in sync, or None if it cannot be described."""
    command = [binary, "topic", "describe", topic, "--format", "json", "--bootstrap-server", address]
    described = subprocess.run(command, capture_output=True, check=False)
    partitions = json.loads(described.stdout)[0]["partitions"] if described.returncode == 0 else []

    return sum(len(partition["replicas"]) - len(partition["isr"]) for partition in partitions) if partitions else None
