"""A bucket always has a manifest with the configs in effect, and is compared with it in both directions."""

import shutil

from cluster import COPIES, TIERED, YEAR_MS, now_ms, until
from restores import LACKING, copied, restore, wait_for_copy


def test_tiered_records_can_be_restored_without_an_interval(bucket, clusters):
    old = clusters(1, bucket.url).start()
    old.create("t", TIERED)
    old.fill("t", range(600))
    until(lambda: old.local_start("t") > 490 and copied(old))
    uploaded = old.local_start("t")
    old.lose_disk(1)

    new = clusters(1, f"{bucket.url}-new")
    assert "LACKING: the cluster had no quipu.remote.upload.interval.ms" in restore(old, new, code=LACKING)

    numbers = new.numbers("t")
    assert numbers == list(range(len(numbers))) and len(numbers) >= uploaded


def test_manifests_have_no_secrets(bucket, clusters):
    cluster = clusters(1, bucket.url, COPIES).start()
    secret = "--add-config=plugin.password=open-sesame"
    cluster.quipu("kafka", "kafka-configs", "--alter", "--entity-type=brokers", "--entity-name=1", secret)
    cluster.create("t", [])
    wait_for_copy(cluster, t=0)
    cluster.stop()

    assert not any(b"open-sesame" in path.read_bytes() for path in bucket.manifests())


def test_a_take_over_inherits_the_retention_of_the_old_brokers(bucket, clusters):
    old = clusters(1, bucket.url, COPIES, "log.retention.ms=-1").start()
    old.create("t", TIERED)
    old.fill("t", range(400), timestamp=lambda _: now_ms() - YEAR_MS)
    wait_for_copy(old, t=400)
    old.lose_disk(1)

    new = clusters(1, bucket.url, "log.retention.check.interval.ms=200")
    assert "log.retention.ms=-1" in restore(old, new, "--take-over")

    bucket.wait_for_sweep(new)
    assert new.numbers("t") == sorted(bucket.numbers()) == list(range(400))


def test_a_take_over_keeps_what_was_tiered_after_the_copies_ended(bucket, clusters):
    old = clusters(1, bucket.url, COPIES).start()
    old.create("t", TIERED)
    old.fill("t", range(100))
    wait_for_copy(old, t=100)

    old.configure("quipu.remote.upload.interval.ms", -1)
    old.restart().fill("t", range(100, 1000))
    until(lambda: old.local_start("t") > 890)
    old.lose_disk(1)
    uploaded = bucket.numbers()

    new = clusters(1, bucket.url)
    restore(old, new, "--take-over", code=LACKING)

    bucket.wait_for_sweep(new)
    assert new.numbers("t") == sorted(bucket.numbers()) == sorted(uploaded)


def test_a_restore_uses_objects_that_are_newer_than_the_manifest(tmp_path, bucket, clusters):
    old = clusters(1, bucket.url, COPIES).start()
    old.create("t", TIERED)
    old.fill("t", range(300))
    wait_for_copy(old, t=300)

    old.stop()
    manifests = bucket.manifests()[0].parent
    shutil.copytree(manifests, tmp_path / "manifests")
    old.start().fill("t", range(300, 600))
    wait_for_copy(old, t=600)

    old.lose_disk(1)
    shutil.rmtree(manifests)
    shutil.copytree(tmp_path / "manifests", manifests)
    assert copied(old)["t"] == 600


def test_a_missing_object_is_uploaded_again(bucket, clusters):
    cluster = clusters(1, bucket.url).start()
    cluster.create("t", [*TIERED[:2], "local.retention.bytes=5000000"])
    cluster.fill("t", range(300))
    until(lambda: copied(cluster).get("t", 0) > 190)

    bucket.segments()[0].unlink()
    until(lambda: 0 in bucket.numbers())

    cluster.fill("t", range(300, 900))
    until(lambda: cluster.local_start("t") > 190 and cluster.is_healthy())
    assert cluster.numbers("t") == list(range(900))
