"""A partition that has lost records costs a later restore no records of other partitions, and the restore says so."""

import time

from cluster import COPIES, until
from launcher import PATIENCE_S
from mock_s3 import error, no_fault
from restores import LACKING, dry_run, restore, wait_for_restore_point

# Two intervals and ten seconds.
LATE_S = 13


def start_with_single_replica(cluster):
    """Starts a cluster in which only broker 3 has the topic `lost`."""
    cluster.start().create("lost", [])
    cluster.quipu("cluster", "reassign", "--topic=lost", "--to=3", "--replication-factor=1", "--wait")
    return cluster


def lose_single_replica(cluster):
    cluster.lose_disk(3)
    cluster.start(3)
    until(lambda: cluster.attempt("cluster", "elect", "--unclean", "--topic=lost") and cluster.leader("lost") == 3)


def test_a_transaction_that_the_cluster_has_in_part_ends_no_log(mock, clusters):
    old = start_with_single_replica(clusters(3, "s3://quipu/old", *mock.settings(), COPIES))
    old.create("kept", [])
    producer = old.transactional_producer()
    wait_for_restore_point(old)

    mock.before = lambda _: error(503, "SlowDown")
    producer.begin_transaction()
    old.fill("kept", [0], producer)
    old.fill("lost", [0], producer)
    producer.commit_transaction(PATIENCE_S)
    until(lambda: "CompleteCommit" in old.quipu("txn", "describe", "p"))

    lose_single_replica(old)
    mock.before = no_fault
    old.fill("kept", range(1, 100))
    time.sleep(LATE_S)
    wait_for_restore_point(old)
    old.kill()

    new = clusters(1, "s3://quipu/new", *mock.settings())
    assert "LACKING: the part of lost-0 in 1 committed transaction" in restore(old, new, code=LACKING)
    assert new.numbers("kept", isolation_level="read_committed") == list(range(100))


def test_records_at_the_offsets_of_lost_ones_do_not_count_as_copied(bucket, clusters):
    cluster = start_with_single_replica(clusters(3, bucket.url, COPIES))
    cluster.fill("lost", range(10))
    wait_for_restore_point(cluster)

    lose_single_replica(cluster)
    cluster.fill("lost", range(100, 105))

    until(lambda: "LACKING: the copies were late" in dry_run(cluster).stdout)
    assert dry_run(cluster).returncode == LACKING
