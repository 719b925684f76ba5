"""Deleted records can be restored within the delete delay, and are gone after it."""

import json
import re
import subprocess

import pytest
from cluster import BINARY, COMPACTED, COPIES, TIERED, now_ms, until, value
from confluent_kafka import TopicPartition
from launcher import PATIENCE_S
from mock_s3 import error, no_fault
from restores import (
    LACKING,
    copied,
    copy_topic_as_printed,
    dry_run,
    moment,
    restore,
    restore_directory,
    source,
    undelete,
    wait_for_copy,
)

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
    return [(it.partition(), it.key(), it.value(), it.headers(), it.timestamp()[1]) for it in records]


def configs_of(cluster, topic):
    return json.loads(cluster.quipu("topic", "describe", topic, "--format=json"))[0]["configs"]


def refuse_records(request):
    return error(403, "AccessDenied") if request.kind == "PUT" and "/manifests/" not in request.key else None


def rarely_copied(url, clusters, *settings, count=1):
    """Returns a cluster with a topic of which only the name is in the store, for the next ten minutes."""
    cluster = clusters(count, url, "quipu.remote.upload.interval.ms=1800000", *settings)
    cluster.configure(DELAY, None)
    cluster.start().create("orders", [])
    wait_for_copy(cluster, orders=0)
    return cluster


def test_one_command_brings_a_deleted_topic_back(cluster):
    cluster.create("orders", [*TIERED, "retention.ms=-1", "message.timestamp.type=LogAppendTime"], partitions=3)
    cluster.fill("orders", range(300), key=str)
    wait_for_copy(cluster, orders=300)
    producer = cluster.transactional_producer()

    for end in (producer.abort_transaction, producer.commit_transaction, producer.flush):
        producer.begin_transaction()
        for partition, (key, text) in enumerate([(None, b""), (b"\xff\x00", b"\xfe\n"), (b"tombstone", None)]):
            producer.produce("orders", text, key, partition, headers=[("end", end.__name__), ("binary", b"\x80")])
        producer.flush(PATIENCE_S)
        end()

    before, configs = contents(cluster, "orders", 3), configs_of(cluster, "orders")
    cluster.quipu("topic", "delete", "orders")
    cluster.create("orders", [])
    cluster.fill("orders", [9000])

    assert "exists; choose another name" in undelete(cluster, "orders", "orders").stderr
    assert undelete(cluster, "orders", "again").returncode == 0
    assert len(before) == 303 and contents(cluster, "again", 3) == before
    assert configs_of(cluster, "again") == configs and cluster.numbers("orders") == [9000]


def test_a_name_that_several_topics_have_had_needs_an_id(bucket, clusters, cluster):
    cluster.create("orders", [])
    cluster.create("other", [])
    cluster.fill("orders", range(50))
    wait_for_copy(cluster, orders=50)
    delete_topic(cluster, bucket, "orders")
    cluster.create("orders", [])
    cluster.fill("orders", [9000])
    wait_for_copy(cluster, orders=1)

    refused = dry_run(cluster, "--topic=orders")
    (first,) = re.findall(r"(\S+) was deleted about [^;]*, with at least 50 offsets", refused.stderr)
    assert refused.returncode == 1

    delete_topic(cluster, bucket, "orders")
    assert "Choose one with --topic-id" in undelete(cluster, "orders", "orders").stderr

    helper = clusters(1, bucket.url)
    report = restore_directory(cluster, helper.home / "1", "--topic=orders", f"--topic-id={first}")
    cluster.create("orders", [])
    copy_topic_as_printed(report, helper, cluster)
    assert cluster.numbers("orders") == list(range(50))


def test_a_deletion_that_the_bucket_lacks_brings_no_earlier_topic_back(mock, clusters):
    cluster = rarely_copied("s3://quipu/p", clusters, *mock.settings())
    cluster.quipu("topic", "delete", "orders")
    for topic in ("orders", "other"):
        cluster.create(topic, [])
    wait_for_copy(cluster, other=0)
    cluster.fill("orders", range(40))

    mock.before = lambda request: error(403, "AccessDenied") if request.kind == "PUT" else None
    for topic in ("orders", "other"):
        cluster.quipu("topic", "delete", topic)
    early = undelete(cluster, "orders", "orders", "--timeout=2")
    assert early.returncode == 1 and "has not reached the bucket yet" in early.stderr

    # Both topics have the same last manifest, and the command waits only for the ends of one.
    mock.before = no_fault
    assert undelete(cluster, "other", "other", f"--timeout={2 * PATIENCE_S}").returncode == 0
    until(lambda: "with at least 40 offsets" in undelete(cluster, "orders", "orders").stderr)


def test_a_topic_that_the_bucket_never_had_brings_no_earlier_one_back(mock, clusters):
    cluster = rarely_copied("s3://quipu/p", clusters, *mock.settings())
    cluster.quipu("topic", "delete", "orders")
    assert undelete(cluster, "orders", "first").returncode == 0

    mock.before = lambda request: error(403, "AccessDenied") if request.kind == "PUT" else None
    cluster.create("orders", [])
    cluster.fill("orders", range(40))
    cluster.quipu("topic", "delete", "orders")
    assert "was deleted before the bucket had it" in undelete(cluster, "orders", "orders", "--timeout=2").stderr

    mock.before = no_fault
    until(lambda: "were removed before their ends were uploaded" in cluster.attempt("cluster", "health").stdout)
    late = undelete(cluster, "orders", "orders", "--timeout=2")
    assert late.returncode == 1 and "was deleted before the bucket had it" in late.stderr


def test_an_interrupted_undelete_says_that_its_topic_is_unfinished(mock, clusters):
    cluster = rarely_copied("s3://quipu/p", clusters, *mock.settings())
    cluster.fill("orders", range(5))
    cluster.quipu("topic", "delete", "orders")

    def interrupt_the_copy(request):
        if request.kind == "GET" and "/ends/" in request.key and "again" in cluster.quipu("topic", "list"):
            command.terminate()
            return mock.hang()
        return None

    mock.before = interrupt_the_copy
    words = [BINARY, "undelete", "orders", "--as=again", *source(cluster), "-b", cluster.address]
    command = subprocess.Popen(words, stderr=subprocess.PIPE, text=True)

    assert "interrupted. The topic again is unfinished" in command.communicate(timeout=PATIENCE_S)[1]
    assert command.returncode == 1 and "again is unfinished" in undelete(cluster, "orders", "again").stderr


def test_undelete_checks_the_right_to_alter_configs_first(bucket, clusters):
    authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
    cluster = clusters(1, bucket.url, authorizer, "allow.everyone.if.no.acl.found=true").start()
    cluster.quipu("acl", "add", "--allow", "ANONYMOUS", "--operation", "Create", "--operation", "Write", "--topic", "again")

    until(lambda: re.search("nothing was restored: .*AlterConfigs", undelete(cluster, "orders", "again").stderr))


def test_the_end_of_a_deleted_log_outlasts_an_outage_and_a_crash(mock, clusters):
    cluster = rarely_copied("s3://quipu/p", clusters, *mock.settings())
    cluster.fill("orders", range(40))

    mock.before = refuse_records
    cluster.quipu("topic", "delete", "orders")
    until(lambda: "the ends of deleted logs cannot be uploaded" in cluster.health())

    early = undelete(cluster, "orders", "early", "--timeout=2")
    assert early.returncode == LACKING and "orders-0 had from offset 0 on" in early.stdout

    cluster.kill()
    mock.before = no_fault
    assert undelete(cluster.start(), "orders", "orders", f"--timeout={PATIENCE_S}").returncode == 0
    assert cluster.numbers("orders") == list(range(40))
    assert (cluster.home / "1.log").read_text().count("writes nothing to the remote storage") == 1


def test_a_follower_uploads_the_end_if_the_leader_is_lost(mock, clusters):
    cluster = rarely_copied("s3://quipu/p", clusters, *mock.settings(), count=3)
    leader = cluster.leader("orders")
    mock.before = refuse_records
    cluster.fill("orders", range(40))

    cluster.quipu("topic", "delete", "orders")
    cluster.lose_disk(leader)
    mock.before = no_fault

    assert undelete(cluster.start(leader), "orders", "orders", f"--timeout={PATIENCE_S // 2}").returncode == 0
    assert cluster.numbers("orders") == list(range(40))

    # Each broker is left with only the new topic.
    until(lambda: sum(path.suffix != ".deleted" for path in cluster.home.glob("*/orders-0*")) == 3)


def test_deleted_records_are_copied_first(bucket, clusters):
    cluster = rarely_copied(bucket.url, clusters)
    cluster.fill("orders", range(40))
    before = moment()

    cluster.quipu("topic", "delete-records", "orders", "--partition=0", "--before=30")
    assert cluster.numbers("orders") == list(range(30, 40)) and bucket.numbers() >= set(range(30))
    assert "orders: 1 partition, 40 offsets" in dry_run(cluster, f"--until={before}").stdout


def test_health_names_the_records_that_a_full_disk_has_given_up(mock, clusters):
    cluster = rarely_copied("s3://quipu/p", clusters, *mock.settings())
    cluster.create("other", [])
    wait_for_copy(cluster, other=0)
    mock.before = refuse_records
    for topic in ("orders", "other"):
        cluster.fill(topic, range(40))

    cluster.configure("quipu.disk.reserve.bytes", 1 << 60)
    cluster.restart().quipu("topic", "delete-records", "other", "--partition=0", "--before=5")
    until(lambda: "records of other-0 below offset 5 were deleted before they were uploaded" in cluster.health())

    cluster.quipu("topic", "delete", "orders")
    until(lambda: "logs of the deleted topic orders were removed" in cluster.health() and cluster.local_bytes("orders") == 0)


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
