"""A cluster comes back from its bucket alone."""

import datetime
import re
import time

from cluster import COPIES, TIERED, attempt, flags, until
from confluent_kafka import TopicPartition

COMPACTED = ["cleanup.policy=compact", "segment.ms=200", "min.cleanable.dirty.ratio=0.01"]
ACLS = ["authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS"]


def has_copied(url, settings, **offsets):
    report = attempt("restore", "--from", url, "--dry-run", *flags("set", settings)).stdout
    return all(re.search(rf"  {topic}: \d+ partitions?, {count} offsets?\n", report) for topic, count in offsets.items())


def restore(url, cluster, *more):
    done = attempt("restore", "--from", url, "--data-dir", cluster.home / "1", *more)
    assert done.returncode == 0, done.stdout + done.stderr
    return cluster.start() if len(cluster.ports) == 1 else grow(cluster)


def grow(cluster):
    first = f"127.0.0.1:{cluster.peers[0]}"
    cluster.start(1, membership=["--voters", f"1@{first}"])
    cluster.start(2, 3, membership=["--join", first])

    for node in (2, 3):
        until(lambda node=node: cluster.attempt("cluster", "add-voter", node).returncode == 0)
    until(lambda: cluster.attempt("cluster", "reassign", "--all", "--replication-factor=3", "--wait").returncode == 0)
    cluster.quipu("cluster", "balance", "--release")
    return cluster


def test_all_disks_are_lost(s3, clusters):
    old = clusters(3, "s3://quipu/old", *s3.settings(), COPIES, *ACLS, "log.cleaner.backoff.ms=100").start()
    old.create("t", TIERED)
    old.create("keys", COMPACTED)
    old.quipu("acl", "add", "--allow=alice", "--producer", "--topic=t")

    old.fill("t", range(600))
    for turn in range(5):
        old.fill("keys", range(20 * turn, 20 * (turn + 1)), key=lambda number: str(number % 20))
    producer = old.producer()
    producer.produce("keys", None, key="7")
    producer.flush()
    old.consumer().commit(offsets=[TopicPartition("t", 0, 444)], asynchronous=False)

    until(lambda: has_copied("s3://quipu/old", s3.settings(), t=600, keys=101, __consumer_offsets=1))
    for node in (1, 2, 3):
        old.lose_disk(node)

    before = s3.segments("old")
    new = restore("s3://quipu/old", clusters(3, "s3://quipu/new", *s3.settings(), COPIES, *ACLS), *flags("set", s3.settings()))

    member = new.consumer()
    member.subscribe(["t"])
    assert member.poll(60).offset() == 444

    newest = {int(record.key()): record.value() for record in new.read("keys")}
    assert {key: int(it[:9]) for key, it in newest.items() if it} == {key: 80 + key for key in range(20) if key != 7}
    assert "User:alice" in new.quipu("acl", "list")

    new.fill("t", range(600, 700))
    until(lambda: new.local_start("t") > 490 and new.is_healthy())
    assert [record.offset() for record in new.read("t")] == new.numbers("t") == list(range(700))
    assert s3.segments("old") == before


def test_a_take_over_fences_the_old_cluster(tmp_path, clusters):
    url = f"file://{tmp_path}/bucket"
    old = clusters(1, url, COPIES).start()
    old.create("t", TIERED)
    old.fill("t", range(500))
    until(lambda: has_copied(url, [], t=500))

    new = restore(url, clusters(1, url, COPIES), "--take-over")
    assert new.local_start("t") == 500

    old.fill("t", range(9000, 9300))
    until(lambda: "has taken the prefix over" in old.health())

    new.fill("t", range(500, 800))
    until(lambda: new.local_start("t") > 690 and new.is_healthy())
    assert new.numbers("t") == list(range(800))


def test_a_restore_until_a_time_keeps_transactions_whole(tmp_path, clusters):
    url = f"file://{tmp_path}/bucket"
    old = clusters(1, url, COPIES).start()
    old.create("a", TIERED)
    old.create("b", [])
    producer = old.producer(transactional_id="p")
    producer.init_transactions()

    for turn in range(2):
        producer.begin_transaction()
        old.fill("a", [turn], producer)
        time.sleep(0.01)
        moment = datetime.datetime.now(datetime.timezone.utc)
        time.sleep(0.01)
        old.fill("b", [turn], producer)
        producer.commit_transaction()

    old.consumer().commit(offsets=[TopicPartition("b", 0, 4)], asynchronous=False)
    until(lambda: has_copied(url, [], a=4, b=4))

    new = restore(url, clusters(1, f"{url}-new"), "--until", moment.isoformat(timespec="milliseconds"))
    assert new.numbers("a", isolation_level="read_committed") == new.numbers("b", isolation_level="read_committed") == [0]

    again = new.producer(transactional_id="p")
    again.init_transactions()
    again.begin_transaction()
    new.fill("a", [2], again)
    again.commit_transaction()
    until(lambda: new.numbers("a", isolation_level="read_committed") == [0, 2])


def test_a_missing_object_is_reported_and_the_rest_restored(tmp_path, clusters):
    url = f"file://{tmp_path}/bucket"
    old = clusters(1, url, COPIES).start()
    old.create("t", [])

    for end in (10, 20, 30):
        old.fill("t", range(end - 10, end), old.producer(batch_size=1_000_000, linger_ms=1000))
        until(lambda end=end: has_copied(url, [], t=end))
    old.kill()
    next((tmp_path / "bucket").glob("*/segments/*/0/00000000000000000010-*")).unlink()

    new = clusters(1, f"{url}-new")
    done = attempt("restore", "--from", url, "--data-dir", new.home / "1")
    assert done.returncode == 3 and "LOST: t-0, offsets 10 to 19" in done.stdout
    assert new.start().numbers("t") == [*range(10), *range(20, 30)]


def test_a_time_before_the_last_compaction_gets_a_warning(tmp_path, clusters):
    url = f"file://{tmp_path}/bucket"
    old = clusters(1, url, COPIES, "log.cleaner.backoff.ms=100", "quipu.remote.object.bytes=100000").start()
    old.create("keys", COMPACTED)
    old.fill("keys", range(3), key=str)
    moment = datetime.datetime.now(datetime.timezone.utc).isoformat(timespec="milliseconds")
    producer = old.producer()

    def is_warned():
        old.fill("keys", [0], producer, key=str)
        return "warning: keys-0 was compacted after" in attempt("restore", "--from", url, "--dry-run", "--until", moment).stdout

    until(is_warned)


def test_a_wrong_endpoint_is_named(s3):
    def refusal(endpoint):
        settings = [*s3.settings(), f"quipu.remote.s3.endpoint={endpoint}"]
        return attempt("restore", "--from=s3://quipu/p", "--dry-run", *flags("set", settings))

    assert "without the bucket" in refusal(f"http://127.0.0.1:{s3.port}/quipu").stderr
    s3.kill()
    assert "refused" in (text := refusal(f"http://127.0.0.1:{s3.port}").stderr) and "check quipu.remote.s3.endpoint" in text
