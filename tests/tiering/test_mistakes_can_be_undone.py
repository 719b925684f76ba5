"""Deleted records can be restored within the delete delay, and are gone after it."""

import re

import pytest
from cluster import COMPACTED, COPIES, TIERED, now_ms, until, value
from confluent_kafka import TopicPartition
from launcher import PATIENCE_S
from restores import copied, copy_topic_as_printed, dry_run, moment, restore, restore_directory, wait_for_copy

DELAY = "quipu.remote.delete.delay.ms"


@pytest.fixture
def cluster(bucket, clusters):
    """A broker with copies and the default delay."""
    cluster = clusters(1, bucket.url, COPIES)
    cluster.configure(DELAY, None)
    return cluster.start()


def delete_topic(cluster, bucket, topic):
    cluster.quipu("topic", "delete", topic)
    until(lambda: (topics := copied(cluster)) and topic not in topics)
    bucket.wait_for_manifests(5)


def contents(cluster, topic, partitions):
    records = (record for partition in range(partitions) for record in cluster.read(topic, partition))
    return [(it.partition(), it.key(), it.value(), it.headers(), it.timestamp()) for it in records]


def test_the_printed_commands_bring_a_deleted_topic_back(bucket, clusters, cluster):
    cluster.create("orders", TIERED, partitions=3)
    cluster.create("other", [])
    cluster.fill("orders", range(300), key=str)
    producer = cluster.transactional_producer()

    for end in (producer.abort_transaction, producer.commit_transaction):
        producer.begin_transaction()
        for partition, (key, text) in enumerate([(None, b""), (b"\xff\x00", b"\xfe\n"), (b"tombstone", None)]):
            producer.produce("orders", text, key, partition, headers=[("end", end.__name__), ("binary", b"\x80")])
        producer.flush(PATIENCE_S)
        end()

    wait_for_copy(cluster, orders=312)
    before = contents(cluster, "orders", 3)
    delete_topic(cluster, bucket, "orders")

    helper = clusters(1, bucket.url)
    report = restore_directory(cluster, helper.home / "1", "--topic=orders")
    cluster.create("orders", [], partitions=3)
    copy_topic_as_printed(report, helper, cluster)

    assert len(before) == 303 and contents(cluster, "orders", 3) == before
    assert "other" not in helper.quipu("topic", "list")
    until(cluster.is_healthy)


def test_a_cluster_comes_back_as_it_was_before_a_deletion(bucket, clusters, cluster):
    cluster.create("orders", TIERED)
    cluster.create("other", [])
    cluster.fill("orders", range(300))
    cluster.fill("other", range(10))
    cluster.consumer().commit(offsets=[TopicPartition("orders", 0, 123)], asynchronous=False)
    wait_for_copy(cluster, orders=300, other=10, __consumer_offsets=1)

    delete_topic(cluster, bucket, "orders")
    cluster.create("orders", [])
    cluster.fill("orders", [9000])
    wait_for_copy(cluster, orders=1)

    new = clusters(1, f"{bucket.url}-new")
    restore(cluster, new, "--before-deleting=orders")
    assert new.numbers("orders") == list(range(300)) and new.numbers("other") == list(range(10))
    assert new.consumer().committed([TopicPartition("orders", 0)], PATIENCE_S)[0].offset == 123
    assert "no manifest has a topic" in dry_run(cluster, "--before-deleting=other").stderr


def test_a_deleted_topic_leaves_the_bucket_after_the_delay(bucket, cluster):
    cluster.create("secret", [])
    cluster.create("other", [])
    producer = cluster.producer()

    # Such small uploads share their objects.
    for number in range(5):
        cluster.fill("secret", [number], producer)
        cluster.fill("other", [100 + number], producer)
    wait_for_copy(cluster, secret=5, other=5)

    delete_topic(cluster, bucket, "secret")
    assert bucket.numbers() >= set(range(5)) and dry_run(cluster, "--topic=secret").returncode == 0

    cluster.configure(DELAY, 3000)
    cluster.restart()
    until(lambda: bucket.numbers() == set(range(100, 105)))
    until(lambda: "no manifest has one that was deleted" in dry_run(cluster, "--topic=secret").stderr)
    wait_for_copy(cluster, other=5)


def test_deleted_records_leave_the_bucket_after_a_short_delay(bucket, clusters):
    cluster = clusters(1, bucket.url, COPIES, f"{DELAY}=3000").start()
    cluster.create("t", [])

    for end in (5, 10):
        cluster.fill("t", range(end - 5, end))
        wait_for_copy(cluster, t=end)

    cluster.quipu("topic", "delete-records", "t", "--partition=0", "--before=5")
    until(lambda: bucket.numbers() == set(range(5, 10)))
    wait_for_copy(cluster, t=5)


@pytest.mark.parametrize("delay_ms", [0, 3000])
def test_an_erased_value_leaves_the_bucket(bucket, clusters, delay_ms):
    cluster = clusters(1, bucket.url, COPIES, f"{DELAY}={delay_ms}").start()
    cluster.create("people", [*COMPACTED, "max.compaction.lag.ms=4000", "delete.retention.ms=1000"])
    producer = cluster.producer()
    cluster.fill("people", range(20), producer, key=str)
    wait_for_copy(cluster, people=20)

    producer.produce("people", None, key="7")

    # Compaction takes only closed segments, and only a record closes one.
    until(lambda: cluster.fill("people", [0], producer, key=str) or all(it.value() != value(7) for it in cluster.read("people")))
    until(lambda: bucket.numbers() == set(range(20)) - {7})


def test_going_back_keeps_records_whose_retention_is_over(bucket, clusters, cluster):
    cluster.configure("log.retention.check.interval.ms", 3_600_000)
    cluster.restart().create("orders", ["retention.ms=3600000"])
    cluster.fill("orders", range(10), timestamp=lambda _: now_ms() - 7_200_000)
    wait_for_copy(cluster, orders=10)
    assert "a start deletes those records, unless" in dry_run(cluster).stdout

    new = clusters(1, f"{bucket.url}-new", "log.retention.check.interval.ms=100")
    report = restore(cluster, new, f"--until={moment()}")
    assert "orders has records that are older than its retention.ms" in report
    assert "paused" in new.health() and new.numbers("orders") == list(range(10))


def test_a_take_over_before_all_manifests_leaves_the_later_records_within_reach(bucket, clusters):
    old = clusters(1, bucket.url, COPIES).start()
    old.create("orders", [])
    old.fill("orders", range(10))
    before = moment()
    old.fill("orders", range(10, 300))
    wait_for_copy(old, orders=300)
    bucket.wait_for_manifests(5)
    old.kill()

    new = clusters(1, bucket.url, COPIES)
    restore(old, new, "--take-over", f"--until={before}")
    bucket.wait_for_sweep(new)
    (manifest,) = until(lambda: re.findall(r"--manifest (\d+-\d+)", new.health()))

    assert new.numbers("orders") == list(range(10))
    assert "orders: 1 partition, 300 offsets\n" in dry_run(new, f"--manifest={manifest}").stdout
