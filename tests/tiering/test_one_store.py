"""The store and the interval belong to the cluster, and not to a broker."""

import shutil

import pytest
from cluster import COPIES, TIERED, URL, until
from directory_store import DirectoryStore
from restores import LACKING, dry_run, wait_for_copy

INTERVAL = "quipu.remote.upload.interval.ms"


def test_the_interval_ends_only_when_all_brokers_switch_it_off(bucket, clusters):
    cluster = clusters(3, bucket.url, COPIES).start()
    cluster.create("t", [])
    cluster.fill("t", range(100))
    wait_for_copy(cluster, t=100)

    node = cluster.preferred_leader("t")
    cluster.configure(INTERVAL, -1)
    cluster.restart(node).elect_preferred_leader("t")
    until(lambda: f"not set on broker {node}" in cluster.health())

    cluster.fill("t", range(100, 200))
    bucket.wait_for_sweep(cluster)
    wait_for_copy(cluster, t=200)

    for other in {1, 2, 3} - {node}:
        cluster.restart(other)
    until(lambda: not bucket.numbers() and cluster.is_healthy())
    assert dry_run(cluster).returncode == LACKING


@pytest.mark.parametrize("has_store", [True, False], ids=["another", "none"])
def test_a_broker_without_the_store_keeps_its_records(tmp_path, bucket, clusters, has_store):
    cluster = clusters(3, bucket.url).start()
    cluster.create("t", TIERED)
    cluster.fill("t", range(300))
    until(lambda: all(cluster.local_start("t", each) > 190 for each in (1, 2, 3)))

    node = cluster.preferred_leader("t")
    other = DirectoryStore(tmp_path / "other")
    cluster.configure(URL, other.url if has_store else None)
    cluster.restart(node).elect_preferred_leader("t")
    cluster.fill("t", range(300, 600))

    until(lambda: URL in cluster.health() and not cluster.is_healthy())
    assert cluster.local_start("t", node) <= 300 and bucket.numbers() >= set(range(190))
    assert not other.objects("owners/*") + other.manifests() + other.segments()

    cluster.configure(URL, bucket.url)
    cluster.restart(node)
    until(lambda: cluster.local_start("t", node) > 490 and cluster.is_healthy())
    assert cluster.numbers("t") == list(range(600))


def test_a_store_is_known_at_another_url(tmp_path, bucket, clusters):
    cluster = clusters(1, bucket.url).start()
    cluster.create("t", TIERED)
    cluster.fill("t", range(300))
    until(lambda: cluster.local_start("t") > 190)

    cluster.stop()
    moved = DirectoryStore(shutil.move(bucket.path, tmp_path / "moved"))
    cluster.configure(URL, moved.url)
    cluster.start().fill("t", range(300, 600))

    until(lambda: cluster.local_start("t") > 490 and cluster.is_healthy())
    assert cluster.numbers("t") == list(range(600))
