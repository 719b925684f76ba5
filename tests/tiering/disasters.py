"""Three brokers with 1,000 partitions lose a topic, and then all disks, with MinIO and with SeaweedFS."""

import collections
import itertools
import time

import pytest
from cluster import is_end, until
from confluent_kafka import OFFSET_BEGINNING, TopicPartition
from launcher import PATIENCE_S
from restores import copied, restore, undelete, wait_for_copy, wait_for_restore_point
from s3_server import S3Server
from seaweedfs import SeaweedFs

URL = "s3://quipu/p"
PARTITIONS = 1000
RECORDS = 20_000
TRANSACTION_RECORDS = 200
# The pause between two transactions, so that uploads fall between them.
PACE_S = 0.2
LIMIT_S = 600
SETTINGS = [
    "quipu.remote.upload.interval.ms=10000",
    "quipu.remote.request.timeout.ms=30000",
    "remote.log.manager.task.interval.ms=5000",
]


@pytest.fixture(params=[S3Server, SeaweedFs], ids=["minio", "seaweedfs"])
def store(request, tmp_path):
    with request.param(tmp_path / "store") as server:
        yield server


def test_a_deleted_topic_is_brought_back(store, clusters):
    cluster = clusters(3, URL, *store.settings(), *SETTINGS)
    cluster.configure("quipu.remote.delete.delay.ms", None)
    cluster.start().create("orders", ["remote.storage.enable=true"], PARTITIONS)
    cluster.create("other", [])

    write(cluster, "orders", range(RECORDS), PARTITIONS)
    before = read_all(cluster, "orders", PARTITIONS)
    wait_for_copy(cluster, orders=RECORDS)

    cluster.quipu("topic", "delete", "orders")
    wait_for_restore_point(cluster)
    assert copied(cluster).keys() & {"orders", "other"} == {"other"}

    undone = undelete(cluster, "orders", "orders", f"--timeout={PATIENCE_S}")
    assert undone.returncode == 0, undone.stdout + undone.stderr
    assert len(before) == RECORDS and read_all(cluster, "orders", PARTITIONS) == before
    wait_for_copy(cluster, orders=RECORDS)
    until(cluster.is_healthy, LIMIT_S)


def test_a_pipeline_outlasts_all_disks(store, clusters):
    half = PARTITIONS // 2
    old = clusters(3, URL, *store.settings(), *SETTINGS).start()
    old.create("input", [], half)
    old.create("output", ["remote.storage.enable=true"], half)
    write(old, "input", range(RECORDS), half)

    # Brokers that start together also upload together.
    old.restart(3)
    until(lambda: old.attempt("cluster", "elect", "--all") and any(it["leader"] == 3 for it in old.partitions("output")))

    pipeline = Pipeline(old, half)
    pipeline.commit(20)
    wait_for_restore_point(old)

    # The brokers upload at different moments, so the store gets only a part of some of these transactions.
    for _ in range(30):
        pipeline.commit(1)
        time.sleep(PACE_S)
    pipeline.begin()

    for node in (1, 2, 3):
        old.processes[node].kill()
    for node in (1, 2, 3):
        old.lose_disk(node)

    new = clusters(3, URL, *store.settings(), *SETTINGS[1:])
    print(restore(old, new, "--take-over").partition("next:")[0])
    assert len(read_all(new, "output", half)) >= 20 * TRANSACTION_RECORDS

    # The pipeline goes on while the new brokers get their replicas.
    write(new, "input", range(RECORDS, RECORDS + 2000), half)
    Pipeline(new, half).finish()
    until(lambda: all(len(it["isr"]) == 3 for it in new.partitions("input") + new.partitions("output")), LIMIT_S)
    until(lambda: new.voter_count() == 3 and new.is_healthy(), LIMIT_S)
    wait_for_restore_point(new)

    results = collections.Counter(text for _, _, text, _ in read_all(new, "output", half))
    assert results == collections.Counter(b"done %d" % number for number in range(RECORDS + 2000))


class Pipeline:
    """Writes one result for each input, and commits it with the input's offset."""

    def __init__(self, cluster, partitions):
        self.partitions = partitions

        # The producer comes first: it ends an open transaction, whose offsets the consumer would wait for.
        self.producer = cluster.transactional_producer("pipeline")
        self.consumer = cluster.consumer(group_id="pipeline", auto_offset_reset="earliest")
        self.consumer.assign([TopicPartition("input", partition) for partition in range(partitions)])
        self.records = until_ends(self.consumer, partitions)

    def begin(self):
        """Does all of a transaction but its commit. Returns whether there was any input."""
        records = list(itertools.islice(self.records, TRANSACTION_RECORDS))
        if not records:
            return False

        self.producer.begin_transaction()
        for record in records:
            self.producer.produce("output", b"done " + record.value(), partition=int(record.value()) // 7 % self.partitions)

        ends = {record.partition(): record.offset() + 1 for record in records}
        offsets = [TopicPartition("input", partition, end) for partition, end in ends.items()]
        self.producer.send_offsets_to_transaction(offsets, self.consumer.consumer_group_metadata(), PATIENCE_S)
        assert self.producer.flush(PATIENCE_S) == 0
        return True

    def commit(self, transactions):
        for _ in range(transactions):
            assert self.begin()
            self.producer.commit_transaction(PATIENCE_S)

    def finish(self):
        while self.begin():
            self.producer.commit_transaction(PATIENCE_S)
        self.consumer.close()


def write(cluster, topic, numbers, partitions):
    producer = cluster.producer()
    errors = []

    for number in numbers:
        producer.produce(topic, b"%d" % number, f"key {number}", number % partitions, lambda error, _: errors.append(error))
    assert producer.flush(PATIENCE_S) == 0 and not any(errors), set(filter(None, errors))


def until_ends(consumer, partitions):
    ended = set()

    while len(ended) < partitions:
        record = consumer.poll(PATIENCE_S)
        assert record is not None, f"only {len(ended)} partitions have ended"

        if is_end(record):
            ended.add(record.partition())
        else:
            yield record


def read_all(cluster, topic, partitions):
    """Returns the committed records, partition by partition."""
    consumer = cluster.consumer(isolation_level="read_committed")
    consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in range(partitions)])
    records = [(it.partition(), it.key(), it.value(), it.timestamp()) for it in until_ends(consumer, partitions)]

    consumer.close()
    return sorted(records, key=lambda record: record[0])
