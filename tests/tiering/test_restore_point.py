"""The age of the restore point shows in health, the metrics and a dry run."""

import re
import urllib.request

from cluster import COPIES, until
from launcher import PATIENCE_S, free_port
from restores import LACKING, dry_run, wait_for_copy

RATE = "remote.log.manager.copy.max.bytes.per.second"
# Two intervals and ten seconds.
LATE_S = 13


def age_in_metrics(port):
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    with direct.open(f"http://127.0.0.1:{port}/metrics", timeout=PATIENCE_S) as page:
        return float(re.search(r"(?m)^quipu_restore_point_age_seconds\S* (\S+)", page.read().decode())[1])


def test_slow_uploads_are_reported_until_they_catch_up(bucket, clusters):
    port = free_port()
    metrics = [f"--http-listen=127.0.0.1:{port}"]
    cluster = clusters(1, bucket.url, COPIES, f"{RATE}=10000").start(more=metrics)
    cluster.create("t", [])
    cluster.fill("t", range(300), cluster.producer(batch_size=10_000_000, message_max_bytes=1_000_000))
    until(bucket.segments)
    cluster.fill("t", range(300, 600))

    until(lambda: "a restore may lack the last" in cluster.health())
    assert not cluster.is_healthy() and age_in_metrics(port) >= LATE_S
    until(lambda: "LACKING: the copies were late" in dry_run(cluster).stdout)
    assert dry_run(cluster).returncode == LACKING

    cluster.configure(RATE, None)
    cluster.stop()
    cluster.start(more=metrics)
    wait_for_copy(cluster, t=600)
    until(lambda: cluster.is_healthy() and age_in_metrics(port) < LATE_S and dry_run(cluster).returncode == 0)
    assert "the restore point is" in cluster.health() and "restore point: " in dry_run(cluster).stdout


def test_an_open_transaction_holds_the_restore_point_back(bucket, clusters):
    cluster = clusters(1, bucket.url, COPIES).start()
    cluster.create("t", [])
    producer = cluster.transactional_producer()

    producer.begin_transaction()
    cluster.fill("t", range(10), producer)
    until(lambda: "the copies in the remote storage are late" in cluster.health())

    producer.commit_transaction()
    wait_for_copy(cluster, t=11)
    until(cluster.is_healthy)
