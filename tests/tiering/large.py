"""5 GB pass through 500 MB of local retention, while brokers are killed and the bucket is down."""

import pathlib
import subprocess
import sys
import time

from cluster import RECORD_BYTES, is_end, until, value
from confluent_kafka import OFFSET_BEGINNING, TopicPartition

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "bench"))

from brokers import java

RECORDS = 5_000_000_000 // RECORD_BYTES
PARTITIONS = 4
LOCAL_BYTES = 500_000_000
SEGMENT_BYTES = 32 << 20
STEP = 2_000


def test_five_gigabytes(s3, clusters):
    cluster = clusters(3, "s3://quipu/p", *s3.settings(), "quipu.remote.request.timeout.ms=30000").start()
    limits = [f"segment.bytes={SEGMENT_BYTES}", f"local.retention.bytes={LOCAL_BYTES // PARTITIONS}"]
    cluster.create("t", ["remote.storage.enable=true", *limits], PARTITIONS)

    def restart(node):
        cluster.kill(node)
        cluster.start(node)

    def on_disk():
        return max(cluster.local_bytes("t", node) for node in (1, 2, 3))

    faults = {20: lambda: restart(1), 40: s3.kill, 45: lambda: restart(2), 50: s3.start, 70: lambda: cluster.lose_disk(3)}
    faults[75] = lambda: cluster.start(3)

    began = time.monotonic()
    peak = produce(cluster, faults, on_disk)
    until(lambda: on_disk() < LOCAL_BYTES + PARTITIONS * SEGMENT_BYTES and cluster.is_healthy(), 600)
    print(f"\nwritten in {time.monotonic() - began:.0f} s; on a disk {peak / 1e6:.0f} MB at most, now {on_disk() / 1e6:.0f} MB")

    for name, keys in (("librdkafka", read_with_librdkafka), ("Java", read_with_java)):
        began = time.monotonic()
        expected = list(range(PARTITIONS))

        for number in keys(cluster):
            assert number == expected[number % PARTITIONS]
            expected[number % PARTITIONS] += PARTITIONS

        assert expected == list(range(RECORDS, RECORDS + PARTITIONS))
        print(f"{name} has read {RECORDS} records once and in order, in {time.monotonic() - began:.0f} s")


def produce(cluster, faults, on_disk):
    """Causes each fault at its percentage of the records. Returns the most bytes on a disk."""
    producer = cluster.producer(batch_size=1_000_000, linger_ms=20)
    errors = []
    peak = 0

    def note(error, _):
        errors.extend([error] if error else [])

    for first in range(0, RECORDS, STEP):
        for number in range(first, first + STEP):
            producer.produce("t", value(number), str(number), number % PARTITIONS, note)

        faults.pop(100 * first // RECORDS, lambda: None)()
        while len(producer) > STEP:
            producer.poll(0.05)
        peak = max(peak, on_disk())

    assert producer.flush(300) == 0 and not errors and not faults
    return peak


def read_with_librdkafka(cluster):
    consumer = cluster.consumer(fetch_queue_backoff_ms=10)
    consumer.assign([TopicPartition("t", partition, OFFSET_BEGINNING) for partition in range(PARTITIONS)])
    ended = set()

    while len(ended) < PARTITIONS:
        record = consumer.poll(120)
        if is_end(record):
            ended.add(record.partition())
        else:
            assert record.value() == value(int(record.key()))
            yield int(record.key())
    consumer.close()


def read_with_java(cluster):
    source = ["--bootstrap-server", cluster.address, "--topic", "t", "--from-beginning", "--max-messages", RECORDS]
    only_keys = ["--formatter-property", "print.key=true", "--formatter-property", "print.value=false"]
    command = java("org.apache.kafka.tools.consumer.ConsoleConsumer", *source, *only_keys, "--timeout-ms", 120_000)

    with subprocess.Popen(list(map(str, command)), stdout=subprocess.PIPE, text=True) as consumer:
        yield from (int(line) for line in consumer.stdout if line.strip().isdigit())
