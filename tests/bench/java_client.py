"""Java's producer and consumer with their default settings as loads. One JVM serves the whole benchmark, so it stays warm."""

import atexit
import functools
import subprocess
import sys

import machine
from brokers import HERE, java

RECORD_BYTES = 1000


@functools.cache
def client():
    command = java(str(HERE / "JavaClient.java"))
    process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    atexit.register(process.kill)
    return process


def ask(*words):
    """Sends a command of JavaClient.java. Returns the seconds that it took."""
    print(*words, file=client().stdin, flush=True)
    answer = client().stdout.readline()
    if not answer:
        sys.exit(f"bench: Java's client has failed at: {' '.join(map(str, words))}")
    return float(answer)


def measure(loads, command, partitions):
    brokers = loads.brokers

    # Five batches in flight make a single partition several times slower.
    count = loads.args.megabytes * 1_000_000 // RECORD_BYTES // (4 if partitions == 1 else 1)
    megabytes = count * RECORD_BYTES / 1e6

    cpu = brokers.cpu()
    operations = brokers.disk_operations()
    seconds = ask(command, count)

    figures = {"MB/s": megabytes / seconds, "CPU s/GB": (brokers.cpu() - cpu) / megabytes * 1000}
    if operations is not None:
        figures["disk ops/MB"] = (brokers.disk_operations() - operations) / megabytes
    return figures


def produce(loads, topic, partitions, command):
    """`command` is `keyless` or `keyed`."""
    ask("producer", loads.address, topic, partitions, RECORD_BYTES)

    with machine.recycling(loads.work, loads.args.megabytes):
        figures = measure(loads, command, partitions)
    ask("close")
    return figures


def consume(loads, topic, partitions):
    ask("consumer", loads.address, topic, partitions)

    figures = measure(loads, "consume", partitions)
    ask("close")
    return figures
