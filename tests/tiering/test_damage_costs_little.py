"""Damage costs only the damaged records, changes no outcome of a transaction, and shows in the exit code."""

import re
import shutil

import pytest
from cluster import COPIES, until, value
from confluent_kafka import ShareConsumer
from mock_s3 import error, no_fault
from restores import LACKING, copied, dry_run, restore, wait_for_copy, wait_for_restore_point

# Each batch of 100 KB is then too large to share an object.
SMALL_OBJECTS = "quipu.remote.object.bytes=300000"


def fill_three_objects(cluster):
    for end in (10, 20, 30):
        cluster.fill("t", range(end - 10, end), cluster.producer(batch_size=1_000_000, linger_ms=1000))
        wait_for_copy(cluster, t=end)


def object_at(bucket, offset):
    return next(path for path in bucket.segments() if int(path.name[:20]) == offset)


def test_a_missing_object_is_reported_and_the_rest_restored(bucket, clusters):
    old = clusters(1, bucket.url, COPIES, SMALL_OBJECTS).start()
    old.create("t", [])

    fill_three_objects(old)
    old.kill()
    object_at(bucket, 10).unlink()

    new = clusters(1, f"{bucket.url}-new")
    assert dry_run(old).returncode == LACKING
    assert "LOST: t-0, offsets 10 to 19" in restore(old, new, code=LACKING)
    assert new.numbers("t") == [*range(10), *range(20, 30)]


@pytest.mark.parametrize("offset", [0, 10, 20])
def test_a_damaged_object_after_the_manifest_is_named(tmp_path, bucket, clusters, offset):
    cluster = clusters(1, bucket.url, COPIES, SMALL_OBJECTS).start()
    cluster.create("t", [])
    wait_for_restore_point(cluster)

    cluster.stop()
    manifests = bucket.manifests()[0].parent
    shutil.copytree(manifests, tmp_path / "manifests")
    fill_three_objects(cluster.start())

    cluster.kill()
    shutil.rmtree(manifests)
    shutil.copytree(tmp_path / "manifests", manifests)
    damaged = object_at(bucket, offset)
    damaged.write_bytes(damaged.read_bytes().replace(b"0 0", b"0_0"))

    report = dry_run(cluster)
    assert report.returncode == LACKING and damaged.name in report.stdout, report.stdout


def test_a_lost_abort_marker_commits_nothing(bucket, clusters):
    old = clusters(1, bucket.url, COPIES, SMALL_OBJECTS).start()
    old.create("t", [])
    producer = old.transactional_producer()

    producer.begin_transaction()
    old.fill("t", range(100), producer)
    producer.abort_transaction()
    wait_for_copy(old, t=101)
    *intact, with_marker = bucket.segments()

    producer.begin_transaction()
    old.fill("t", [1000], producer)
    producer.commit_transaction()
    wait_for_copy(old, t=103)
    old.kill()
    with_marker.unlink()

    new = clusters(1, f"{bucket.url}-new")
    assert intact and re.search(r"LOST: t-0, offsets \d+ to 100", restore(old, new, code=LACKING))
    assert 0 in new.numbers("t", isolation_level="read_uncommitted")
    assert new.numbers("t", isolation_level="read_committed") == [1000]


def test_uploads_go_on_after_a_damaged_batch(mock, clusters):
    old = clusters(1, "s3://quipu/old", *mock.settings(), COPIES).start()
    old.create("damaged", ["segment.bytes=1048576"])
    old.create("intact", [])
    old.fill("damaged", range(10))
    wait_for_copy(old, damaged=10)

    mock.before = lambda _: error(503, "SlowDown")
    old.fill("damaged", range(10, 300), old.producer(batch_num_messages=1))
    old.stop()
    segment = min((old.home / "1").glob("damaged-0*/*.log"))
    segment.write_bytes(segment.read_bytes().replace(value(50), value(50)[:-1] + b"?"))

    mock.before = no_fault
    producer = old.start().transactional_producer()
    producer.begin_transaction()
    old.fill("damaged", [300], producer)
    old.fill("intact", [0], producer)
    producer.commit_transaction()
    old.fill("intact", range(1, 100))
    until(lambda: copied(old).get("intact") == 101)
    wait_for_restore_point(old)
    old.kill()

    new = clusters(1, "s3://quipu/new", *mock.settings())
    assert "LOST: damaged-0, offsets 50 to 50" in restore(old, new, code=LACKING)
    assert new.numbers("damaged") == [*range(50), *range(51, 301)]
    assert new.numbers("intact") == list(range(100))


def test_a_topic_without_a_copy_is_named(bucket, clusters):
    cluster = clusters(1, bucket.url, COPIES).start()
    cluster.create("t", ["remote.log.copy.disable=true"])
    cluster.fill("t", range(10))
    wait_for_restore_point(cluster)

    done = dry_run(cluster)
    assert done.returncode == LACKING and "LACKING: t has remote.log.copy.disable=true" in done.stdout
    assert not bucket.numbers()


def finish_jobs(cluster, numbers):
    """Lets a share group take records until it has had these."""
    missing = set(numbers)

    with ShareConsumer({"bootstrap.servers": cluster.address, "group.id": "workers", "log_level": 0}) as worker:
        worker.subscribe(["jobs"])
        until(lambda: missing.difference_update(int(it.value()[:9]) for it in worker.poll(1) if not it.error()) or not missing)
        worker.commit_sync()


def test_a_share_group_is_lowered_to_the_end_of_the_log(bucket, clusters):
    old = clusters(1, bucket.url, COPIES).start()
    old.create("jobs", [])
    group = ["--entity-type=groups", "--entity-name=workers"]
    old.quipu("kafka", "kafka-configs", *group, "--alter", "--add-config=share.auto.offset.reset=earliest")
    old.fill("jobs", range(50))

    # The open transaction holds back the upload of these jobs, but not that of the group's state.
    producer = old.transactional_producer()
    producer.begin_transaction()
    old.fill("jobs", range(50, 100), producer)
    finish_jobs(old, range(100))

    states = len(old.read("__share_group_state"))
    until(lambda: copied(old).get("__share_group_state", 0) >= states)
    old.kill()

    # The exit code depends on how long the transaction has held the restore point back.
    new = clusters(1, f"{bucket.url}-new")
    assert "1 group offset lowered" in restore(old, new, code=dry_run(old).returncode)
    assert new.numbers("jobs", isolation_level="read_uncommitted") == list(range(50))

    new.fill("jobs", range(1000, 1080))
    finish_jobs(new, range(1000, 1080))


def test_a_damaged_copy_is_found_and_uploaded_again(bucket, clusters):
    cluster = clusters(1, bucket.url, COPIES, "quipu.scrub.interval.ms=2000").start()
    cluster.create("orders", [])
    cluster.fill("orders", range(300))
    wait_for_copy(cluster, orders=300)

    cluster.stop()
    largest = max(bucket.segments(), key=lambda path: path.stat().st_size)
    largest.write_bytes(largest.read_bytes().replace(b"0 0", b"0_0"))
    assert "delete the damaged objects" in dry_run(cluster).stdout

    wait_for_copy(cluster.start(), orders=300)


def test_a_bucket_without_its_owner_is_restored_and_taken_over(bucket, clusters):
    cluster = clusters(1, bucket.url, COPIES).start()
    cluster.create("orders", [])
    cluster.fill("orders", range(10))
    wait_for_copy(cluster, orders=10)

    for path in bucket.objects("owners/*"):
        path.unlink()
    wait_for_copy(cluster, orders=10)
    until(lambda: "quipu bucket take-over" in cluster.health())

    cluster.quipu("bucket", "take-over")
    cluster.fill("orders", range(10, 20))
    wait_for_copy(cluster, orders=20)
