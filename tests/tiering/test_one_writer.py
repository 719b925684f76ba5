"""Only one cluster writes to a prefix."""

import shutil

import pytest
from cluster import BINARY, COPIES, TIERED, URL, attempt, until
from mock_s3 import error
from restores import restore, restore_directory, source, wait_for_copy


def refusal_of(cluster, node=1, more=()):
    done = attempt(*cluster.serve(BINARY, node, cluster.settings)[1:], *more)
    assert done.returncode == 1, done.stderr
    return done.stderr


def test_a_second_cluster_on_a_prefix_is_refused(bucket, clusters):
    owner, other = (clusters(1, bucket.url) for _ in range(2))
    owner.start().create("t", TIERED)
    owner.fill("t", range(300))
    until(lambda: owner.local_start("t") > 190)

    # The first refusal must leave the directory as empty as it was.
    assert all("belongs to another cluster" in refusal_of(other) for _ in range(2))

    other.start(more=["--new-cluster"]).create("t", TIERED)
    other.fill("t", range(300))
    until(lambda: "the prefix belongs to another cluster" in other.health())

    assert other.local_start("t") == 0
    assert owner.numbers("t") == other.numbers("t") == list(range(300))


def test_empty_brokers_join_only_the_cluster_of_their_bucket(bucket, clusters):
    owner, other = clusters(3, bucket.url).start(), clusters(3, f"{bucket.url}-other").start()
    until(bucket.manifests)

    for cluster in (owner, other):
        cluster.lose_disk(3)
        cluster.configure(URL, bucket.url)
    assert "belongs to another cluster" in refusal_of(other, 3)
    owner.start(3).kill()

    other.kill()
    for node in (1, 2, 3):
        shutil.rmtree(other.home / str(node))
        other.launch(node, other.serve(BINARY, node, other.settings))
    until(lambda: any("belongs to another cluster" in it.log() and not it.is_running() for it in other.processes.values()))


def test_no_cluster_is_formed_beside_a_bucket_that_cannot_be_read(mock, clusters):
    mock.before = lambda _: error(403, "AccessDenied")

    assert "AccessDenied" in (text := refusal_of(clusters(1, "s3://quipu/p", *mock.settings()))) and "--new-cluster" in text


def test_a_restore_takes_over_only_from_a_silent_cluster_and_fences_it(bucket, clusters):
    old = clusters(1, bucket.url, COPIES).start()
    old.create("t", TIERED)
    old.fill("t", range(500))
    wait_for_copy(old, t=500)

    new = clusters(1, bucket.url)
    rehearsal = attempt("restore", *source(old), "--data-dir", new.home / "1", "--take-over")
    assert rehearsal.returncode == 1 and "is running" in rehearsal.stderr and old.is_healthy()

    old.stop()
    restore(old, new, "--take-over")
    assert new.local_start("t") == 500

    old.start().fill("t", range(9000, 9300))
    until(lambda: "has taken the prefix over" in old.health())

    new.fill("t", range(500, 800))
    until(lambda: new.local_start("t") > 690 and new.is_healthy())
    assert new.numbers("t") == list(range(800))


@pytest.mark.parametrize("settings", [[], [COPIES]], ids=["tiers", "copies"])
def test_a_drill_with_a_backup_only_reads(bucket, clusters, settings):
    production, drill = (clusters(1, bucket.url, *settings) for _ in range(2))
    production.start().create("t", TIERED)
    production.fill("t", range(300))
    until(lambda: production.local_start("t") > 190)

    production.back_up(drill.home / "1")
    production.fill("t", range(300, 900))
    until(lambda: production.local_start("t") > 790)

    drill.start().fill("t", range(5000, 5600))
    until(lambda: "only reads the store" in drill.health() and "quipu bucket take-over" in drill.health())
    assert drill.numbers("t") == [*range(300), *range(5000, 5600)]

    drill.quipu("topic", "delete", "t")
    bucket.wait_for_sweep(production)
    assert max(bucket.numbers()) < 900 and production.numbers("t") == list(range(900))
    until(production.is_healthy)


def test_a_copy_takes_over_only_from_a_silent_original_and_fences_it(bucket, clusters):
    original, copy = (clusters(1, bucket.url, COPIES) for _ in range(2))
    original.start().create("t", TIERED)
    original.fill("t", range(300))
    wait_for_copy(original, t=300)

    original.back_up(copy.home / "1")
    copy.start().fill("t", range(300, 600))
    until(lambda: "only reads the store" in copy.health())

    assert "its owner is running" in copy.attempt("bucket", "take-over").stderr

    original.stop()
    assert "owns its remote storage now" in copy.quipu("bucket", "take-over")
    original.start()
    until(lambda: "has taken the prefix over" in original.health())
    original.fill("t", range(9000, 9300))

    until(lambda: copy.local_start("t") > 490 and copy.is_healthy())
    wait_for_copy(copy, t=600)
    assert copy.numbers("t") == sorted(bucket.numbers()) == list(range(600))


def test_a_copied_broker_that_rejoins_writes_again(tmp_path, bucket, clusters):
    cluster = clusters(3, bucket.url).start()
    cluster.create("t", TIERED)
    cluster.fill("t", range(300))
    node = cluster.preferred_leader("t")
    until(lambda: cluster.local_start("t", node) > 190)

    cluster.stop(node)
    (cluster.home / str(node)).rename(tmp_path / "original")
    shutil.copytree(tmp_path / "original", cluster.home / str(node))
    cluster.start(node).elect_preferred_leader("t")

    cluster.fill("t", range(300, 600))
    until(lambda: cluster.local_start("t", node) > 490 and cluster.is_healthy())
    assert cluster.numbers("t") == list(range(600))


def test_restored_directories_refuse_to_form_a_cluster(bucket, clusters):
    old = clusters(1, bucket.url, COPIES).start()
    old.create("t", [])
    old.fill("t", range(10))
    wait_for_copy(old, t=10)
    old.kill()

    new = clusters(3, f"{bucket.url}-new")
    for node in (1, 2, 3):
        restore_directory(old, new.home / str(node), f"--node-id={node}", "--cluster-id=AAAAAAAAAAAAAAAAAAAAAg")
    for node in (1, 2, 3):
        new.launch(node, new.serve(BINARY, node, new.settings))

    until(lambda: sum(process.is_running() for process in new.processes.values()) <= 1)
    assert all("Restore one broker only" in process.log() for process in new.processes.values() if not process.is_running())
