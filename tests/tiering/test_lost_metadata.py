"""The metadata goes back in time, and the bucket does not."""

import re
import shutil

from cluster import COPIES, TIERED, attempt, until
from test_restore import has_copied, restore


def keys(bucket):
    return {path.name for path in bucket.glob("*/segments/*/*/*") if "#" not in path.name}


def test_a_recovered_quorum_finds_the_objects_that_it_has_forgotten(tmp_path, clusters):
    cluster = clusters(3, f"file://{tmp_path}/bucket").start()
    cluster.create("t", TIERED)
    cluster.quipu("cluster", "reassign", "--topic=t", "--to=1", "--replication-factor=1", "--wait")
    cluster.quipu("topic", "alter", "t", "--config=min.insync.replicas=1")
    cluster.fill("t", range(300))
    until(lambda: cluster.local_start("t") > 190)

    cluster.kill(3)
    cluster.fill("t", range(300, 900))
    cluster.quipu("topic", "create", "newer", "--replication-factor=2", *(f"--config={config}" for config in TIERED))
    cluster.fill("newer", range(300))
    until(lambda: cluster.local_start("t") > 790 and cluster.local_start("newer") > 190)

    # The others stay down until the recovery is over, or it would take their newer metadata.
    cluster.kill()
    cluster.start(3, more=["--recover-quorum", "--set=quipu.quorum.recovery.wait.ms=1000"])
    cluster.start(1, 2)

    assert cluster.numbers("t") == list(range(900))
    until(lambda: "does not know these objects" in cluster.health())

    cluster.fill("t", range(900, 1200))
    until(lambda: cluster.local_start("t") > 1090)
    assert cluster.numbers("t") == list(range(1200))
    assert len(list((tmp_path / "bucket").glob("*/segments/*/0/00000000000000000000-*"))) == 2


def test_objects_of_lost_records_stay_while_cleanup_is_paused(tmp_path, clusters):
    bucket = tmp_path / "bucket"
    cluster = clusters(3, f"file://{bucket}").start()
    cluster.create("t", TIERED)
    cluster.quipu("topic", "alter", "t", "--config=min.insync.replicas=1")
    cluster.fill("t", range(300))
    until(lambda: cluster.local_start("t") > 190)

    cluster.kill(3)
    known = keys(bucket)
    cluster.fill("t", range(300, 900))
    until(lambda: cluster.local_start("t") > 790)

    cluster.lose_disk(1)
    cluster.lose_disk(2)
    forgotten = keys(bucket) - known
    cluster.start(3, more=["--recover-quorum", "--set=quipu.quorum.recovery.wait.ms=1000"])
    cluster.attempt("cluster", "elect", "--unclean", "--all")
    cluster.start(1, 2)

    cluster.fill("t", range(1000, 2000))
    until(lambda: cluster.local_start("t", node=3) > 1000)
    until(lambda: "They stay while quipu.cleanup.paused is set" in cluster.health())
    assert forgotten <= keys(bucket)

    defaults = ["--entity-type=brokers", "--entity-default"]
    cluster.quipu("kafka", "kafka-configs", *defaults, "--alter", "--delete-config=quipu.cleanup.paused")
    until(lambda: not forgotten <= keys(bucket) and "They stay while" not in cluster.health())


def test_a_backup_uploads_again_what_was_merged_after_it(tmp_path, clusters):
    cluster = clusters(1, f"file://{tmp_path}/bucket", "quipu.remote.upload.interval.ms=1000").start()
    cluster.create("t", TIERED)
    producer = cluster.producer()

    def add_objects(numbers):
        for number in numbers:
            cluster.fill("t", [number], producer)
            until(lambda number=number: any(key.split("-")[1] == str(number + 1) for key in keys(tmp_path / "bucket")))

    add_objects(range(10))
    cluster.kill()
    shutil.copytree(cluster.home / "1", tmp_path / "backup")
    small = keys(tmp_path / "bucket")

    cluster.start()
    add_objects(range(10, 35))
    until(lambda: not small & keys(tmp_path / "bucket"))

    cluster.lose_disk(1)
    shutil.copytree(tmp_path / "backup", cluster.home / "1")
    cluster.start().fill("t", range(1000, 1300))

    until(lambda: cluster.local_start("t") > 190)
    assert cluster.numbers("t") == [*range(10), *range(1000, 1300)]


def test_both_histories_can_be_restored_after_a_backup(tmp_path, clusters):
    url = f"file://{tmp_path}/bucket"
    cluster = clusters(1, url, COPIES).start()
    cluster.create("t", TIERED)
    cluster.fill("t", range(10))
    until(lambda: has_copied(url, [], t=10))
    cluster.kill()
    shutil.copytree(cluster.home / "1", tmp_path / "backup")

    cluster.start()
    for end in range(20, 70, 10):
        cluster.fill("t", range(end - 10, end))
        until(lambda end=end: has_copied(url, [], t=end))

    cluster.lose_disk(1)
    shutil.copytree(tmp_path / "backup", cluster.home / "1")
    cluster.start().fill("t", range(1000, 1010))
    until(lambda: has_copied(url, [], t=20) and "--manifest NUMBER" in cluster.health())
    abandoned = re.findall(r"\S+/manifests/\d+-\d+", cluster.health())

    new, old = (clusters(1, f"file://{tmp_path}/{name}") for name in ("new", "old"))
    assert restore(url, new).numbers("t") == [*range(10), *range(1000, 1010)]
    assert restore(url, old, "--manifest", abandoned[-1].rsplit("-", 1)[1]).numbers("t") == list(range(60))
    assert "no manifest has the number 999" in attempt("restore", "--from", url, "--dry-run", "--manifest=999").stderr

    for key in set(abandoned):
        (tmp_path / "bucket" / key).unlink()
    until(cluster.is_healthy)


def test_a_second_backup_keeps_the_history_that_the_first_has_lost(tmp_path, clusters):
    url = f"file://{tmp_path}/bucket"
    cluster = clusters(1, url, COPIES).start()
    cluster.create("t", TIERED)

    def abandoned():
        return set(re.findall(r"/manifests/\d+-(\d+)", cluster.health()))

    def write_and_go_back(numbers):
        cluster.kill()
        backup = shutil.copytree(cluster.home / "1", tmp_path / f"backup-{numbers[0]}")
        cluster.start()
        for end, number in enumerate(numbers, 1):
            cluster.fill("t", [number])
            until(lambda end=end: has_copied(url, [], t=end))

        cluster.lose_disk(1)
        shutil.copytree(backup, cluster.home / "1")
        cluster.start()
        until(lambda: has_copied(url, [], t=0))

    write_and_go_back(range(5))
    until(abandoned)
    first = max(abandoned())
    write_and_go_back(range(100, 105))
    until(lambda: max(abandoned(), default="") > first)

    assert first in abandoned()
    old = clusters(1, f"file://{tmp_path}/old")
    assert restore(url, old, "--manifest", first).numbers("t") == list(range(5))
