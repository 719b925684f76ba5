"""The metadata goes back in time, and the bucket does not."""

import re
import time

from cluster import COPIES, TIERED, until
from restores import dry_run, restore, wait_for_copy

RECOVER = ["--recover-quorum", "--set=quipu.quorum.recovery.wait.ms=1000"]

# With an upload interval of one second, a period has 333 ms. Merges have windows of 16 periods, of 256, and so on.
SECOND_WINDOW_S = 256 * 0.333


def left_out_manifest(cluster):
    """Returns the manifest that health names for the state before a take-over."""
    found = re.search(r"`quipu restore --manifest (\S+)`", cluster.health())
    return found and found[1]


def test_a_recovered_quorum_finds_the_objects_that_it_has_forgotten(bucket, clusters):
    cluster = clusters(3, bucket.url).start()
    cluster.create("t", TIERED)
    cluster.quipu("cluster", "reassign", "--topic=t", "--to=1", "--replication-factor=1", "--wait")
    cluster.quipu("topic", "alter", "t", "--config=min.insync.replicas=1")
    cluster.fill("t", range(300))
    until(lambda: cluster.local_start("t") > 190)

    cluster.kill(3)
    cluster.fill("t", range(300, 900))
    cluster.quipu("topic", "create", "newer", "--replication-factor=2", *(f"--config={config}" for config in TIERED))
    cluster.fill("newer", range(5000, 5300))
    until(lambda: cluster.local_start("t") > 790 and cluster.local_start("newer") > 190)

    # The others stay down until the recovery is over, or it would take their newer metadata.
    cluster.kill()
    cluster.start(3, more=RECOVER)
    cluster.start(1, 2)

    until(lambda: "has recovered its quorum" in cluster.health())
    assert [path.name for path in bucket.objects("owners/0*")] == ["0000000000"]
    cluster.quipu("bucket", "take-over")

    assert cluster.numbers("t") == list(range(900))
    until(lambda: "They stay until `quipu bucket give-up`" in cluster.health())

    cluster.fill("t", range(900, 1200))
    until(lambda: cluster.local_start("t") > 1090)
    assert cluster.numbers("t") == list(range(1200))
    assert bucket.numbers() >= set(range(5000, 5190))


def test_objects_of_lost_records_stay_until_they_are_given_up(bucket, clusters):
    cluster = clusters(3, bucket.url).start()
    cluster.create("t", TIERED)
    cluster.quipu("topic", "alter", "t", "--config=min.insync.replicas=1")
    cluster.fill("t", range(300))
    until(lambda: cluster.local_start("t") > 190)

    cluster.kill(3)
    cluster.fill("t", range(300, 900))
    until(lambda: cluster.local_start("t") > 790)

    cluster.lose_disk(1)
    cluster.lose_disk(2)
    cluster.start(3, more=RECOVER)
    cluster.attempt("cluster", "elect", "--unclean", "--all")
    cluster.start(1, 2).quipu("bucket", "take-over")

    cluster.fill("t", range(1000, 2000))
    until(lambda: cluster.local_start("t", node=3) > 1000)
    until(lambda: "They stay until `quipu bucket give-up`" in cluster.health())

    defaults = ["--entity-type=brokers", "--entity-default"]
    cluster.quipu("kafka", "kafka-configs", *defaults, "--alter", "--delete-config=quipu.cleanup.paused")
    bucket.wait_for_sweep(cluster)
    assert bucket.numbers() >= set(range(790))

    cluster.quipu("bucket", "give-up")
    until(lambda: bucket.numbers().isdisjoint(range(300, 900)) and "give-up" not in cluster.health())
    assert cluster.numbers("t") == [*range(300), *range(1000, 2000)]


def test_a_backup_uploads_again_what_was_merged_after_it(tmp_path, bucket, clusters):
    cluster = clusters(1, bucket.url, "quipu.remote.upload.interval.ms=1000").start()
    cluster.create("t", TIERED)

    # A window with fewer than eight objects is not merged, and those of the next class last 23 minutes.
    until(lambda: time.time() % SECOND_WINDOW_S < SECOND_WINDOW_S - 30)
    for number in range(3):
        cluster.fill("t", [number])
        until(lambda number=number: number in bucket.numbers())
    wait_for_copy(cluster, t=3)

    small = set(bucket.segments())
    backup = cluster.back_up(tmp_path / "backup")
    producer = cluster.producer()
    numbers = iter(range(3, 1000))
    until(lambda: cluster.fill("t", [next(numbers)], producer) or small.isdisjoint(bucket.segments()))

    cluster.go_back_to(backup).quipu("bucket", "take-over")
    cluster.fill("t", range(1000, 1300))
    until(lambda: cluster.local_start("t") > 190)
    assert cluster.numbers("t") == [*range(3), *range(1000, 1300)]


def test_a_snapshot_that_is_older_than_the_manifest_only_reads(tmp_path, bucket, clusters):
    cluster = clusters(1, bucket.url, COPIES).start()
    cluster.create("t", TIERED)
    cluster.fill("t", range(10))
    wait_for_copy(cluster, t=10)

    backup = cluster.back_up(tmp_path / "backup")
    cluster.fill("t", range(10, 300))
    wait_for_copy(cluster, t=300)

    # The snapshot of a volume keeps the birth time of `origin`, by which a copy is noticed.
    cluster.kill()
    (cluster.home / "1/origin").replace(backup / "origin")
    (cluster.home / "1").rename(tmp_path / "newer")
    backup.rename(cluster.home / "1")
    objects = bucket.manifests() + bucket.segments()

    cluster.start().fill("t", range(1000, 1300))
    until(lambda: "is older than the newest manifest" in cluster.health())
    assert bucket.manifests() + bucket.segments() == objects


def test_both_histories_can_be_restored_after_a_take_over(tmp_path, bucket, clusters):
    cluster = clusters(1, bucket.url, COPIES).start()
    cluster.create("t", TIERED)
    cluster.fill("t", range(10))
    wait_for_copy(cluster, t=10)

    backup = cluster.back_up(tmp_path / "backup")
    for end in range(20, 70, 10):
        cluster.fill("t", range(end - 10, end))
        wait_for_copy(cluster, t=end)

    cluster.go_back_to(backup).quipu("bucket", "take-over")
    cluster.fill("t", range(1000, 1010))
    wait_for_copy(cluster, t=20)
    manifest = until(lambda: left_out_manifest(cluster))
    bucket.wait_for_sweep(cluster)

    new, old = (clusters(1, f"{bucket.url}-{name}") for name in ("new", "old"))
    restore(cluster, new)
    restore(cluster, old, "--manifest", manifest)
    assert new.numbers("t") == [*range(10), *range(1000, 1010)]
    assert old.numbers("t") == list(range(60))
    assert "no manifest has the number 99999" in dry_run(cluster, "--manifest=99999").stderr

    cluster.quipu("bucket", "give-up")
    until(lambda: bucket.numbers() == {*range(10), *range(1000, 1010)} and "give-up" not in cluster.health())
    assert cluster.numbers("t") == new.numbers("t")


def test_a_second_take_over_keeps_what_the_first_has_left_out(tmp_path, bucket, clusters):
    cluster = clusters(1, bucket.url, COPIES).start()
    cluster.create("t", TIERED)

    def write_and_go_back(numbers):
        backup = cluster.back_up(tmp_path / f"backup-{numbers[0]}")
        for end, number in enumerate(numbers, 1):
            cluster.fill("t", [number])
            wait_for_copy(cluster, t=end)

        cluster.go_back_to(backup).quipu("bucket", "take-over")
        wait_for_copy(cluster, t=0)

    write_and_go_back(range(3))
    first = until(lambda: left_out_manifest(cluster))
    write_and_go_back(range(100, 103))
    until(lambda: left_out_manifest(cluster) not in (None, first))
    bucket.wait_for_sweep(cluster)

    old = clusters(1, f"{bucket.url}-old")
    restore(cluster, old, "--manifest", first)
    assert old.numbers("t") == list(range(3))
