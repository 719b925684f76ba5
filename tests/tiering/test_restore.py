"""A cluster comes back from its bucket alone."""

from cluster import ANY_TIMESTAMP, COMPACTED, COPIES, TIERED, YEAR_MS, now_ms, until
from confluent_kafka import TopicPartition
from launcher import PATIENCE_S
from restores import dry_run, moment, restore, wait_for_copy, wait_for_restore_point

ACLS = ["authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS"]


def test_all_disks_are_lost(s3, clusters):
    old = clusters(3, "s3://quipu/old", *s3.settings(), COPIES, *ACLS).start()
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

    wait_for_copy(old, t=600, keys=101, __consumer_offsets=1)
    for node in (1, 2, 3):
        old.lose_disk(node)

    before = s3.segments("old")
    new = clusters(3, "s3://quipu/new", *s3.settings(), *ACLS)
    restore(old, new)

    member = new.consumer()
    member.subscribe(["t"])
    assert member.poll(PATIENCE_S).offset() == 444

    newest = {int(record.key()): record.value() for record in new.read("keys")}
    assert {key: int(it[:9]) for key, it in newest.items() if it} == {key: 80 + key for key in range(20) if key != 7}
    assert "User:alice" in new.quipu("acl", "list")

    new.fill("t", range(600, 700))
    until(lambda: new.local_start("t") > 490 and new.is_healthy())
    assert [record.offset() for record in new.read("t")] == new.numbers("t") == list(range(700))
    assert s3.segments("old") == before


def test_one_restore_and_two_joins_give_a_cluster_of_three(bucket, clusters):
    old = clusters(3, bucket.url, COPIES).start()
    old.create("t", [], partitions=3)
    old.fill("t", range(100))
    wait_for_copy(old, t=100)
    old.kill()

    new = clusters(3, bucket.url)
    restore(old, new, "--take-over")
    until(lambda: all(len(partition["isr"]) == 3 for partition in new.partitions("t")) and new.is_healthy())
    until(lambda: new.voter_count() == 3)

    # Only a cluster with three votes and three replicas goes on without the restored broker.
    new.lose_disk(1)
    new.fill("t", range(100, 200))
    assert new.numbers("t") == list(range(200))
    wait_for_copy(new, t=200)


def test_a_restore_until_a_time_keeps_transactions_whole(bucket, clusters):
    old = clusters(1, bucket.url, COPIES).start()
    old.create("a", TIERED)
    old.create("b", [])
    producer = old.transactional_producer()

    for turn in range(2):
        producer.begin_transaction()
        old.fill("a", [turn], producer)
        between = moment()
        old.fill("b", [turn], producer)
        producer.commit_transaction()

    old.consumer().commit(offsets=[TopicPartition("b", 0, 4)], asynchronous=False)
    wait_for_copy(old, a=4, b=4)

    new = clusters(1, f"{bucket.url}-new")
    restore(old, new, "--until", between)
    assert new.numbers("a", isolation_level="read_committed") == new.numbers("b", isolation_level="read_committed") == [0]

    again = new.transactional_producer()
    again.begin_transaction()
    new.fill("a", [2], again)
    again.commit_transaction()
    until(lambda: new.numbers("a", isolation_level="read_committed") == [0, 2])


def test_a_future_timestamp_does_not_end_a_restore_until_a_time(bucket, clusters):
    old = clusters(1, bucket.url, COPIES).start()
    old.create("t", [ANY_TIMESTAMP])
    old.fill("t", range(10))
    old.fill("t", [10], timestamp=lambda _: now_ms() + YEAR_MS)
    old.fill("t", range(11, 20))

    between = moment()
    old.fill("t", range(20, 30))
    wait_for_restore_point(old)

    new = clusters(1, f"{bucket.url}-new")
    restore(old, new, "--until", between)
    assert new.numbers("t") == list(range(20))


def test_a_time_before_the_last_compaction_gets_a_warning(bucket, clusters):
    old = clusters(1, bucket.url, COPIES, "quipu.remote.object.bytes=100000").start()
    old.create("keys", COMPACTED)
    old.fill("keys", range(3), key=str)
    before = moment()
    producer = old.producer()

    def is_warned():
        old.fill("keys", [0], producer, key=str)
        return "warning: keys-0 was compacted after" in dry_run(old, "--until", before).stdout

    until(is_warned)


def test_a_restore_names_the_authorizer_of_the_old_brokers(bucket, clusters):
    authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
    cluster = clusters(1, bucket.url, COPIES, authorizer, "super.users=User:ANONYMOUS").start()

    until(lambda: "on the old brokers, authorizer.class.name was set" in dry_run(cluster).stdout)
