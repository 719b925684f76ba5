"""Consumers notice nothing of the tiers, and a faulty bucket loses nothing."""

from cluster import ANY_TIMESTAMP, TIERED, YEAR_MS, attempt, now_ms, until
from confluent_kafka import TopicPartition

URL = "s3://quipu/p"


def test_records_outlast_a_leader_and_a_disk(s3, clusters):
    cluster = clusters(3, URL, *s3.settings()).start()
    cluster.create("t", TIERED)
    first_ms = now_ms() - 1_000_000

    cluster.fill("t", range(1000), timestamp=lambda number: first_ms + number)
    leader = cluster.leader("t")
    cluster.lose_disk(leader)
    cluster.fill("t", range(1000, 1500))
    cluster.start(leader)

    until(lambda: all(cluster.local_start("t", node) > 1300 for node in (1, 2, 3)) and cluster.is_healthy())
    assert cluster.numbers("t") == list(range(1500))

    consumer = cluster.consumer()
    assert consumer.get_watermark_offsets(TopicPartition("t", 0), 60) == (0, 1500)
    assert consumer.offsets_for_times([TopicPartition("t", 0, first_ms + 333)], 60)[0].offset == 333

    local = attempt("kafka", "kafka-get-offsets", "--bootstrap-server", cluster.address, "--topic=t", "--time=earliest-local")
    assert int(local.stdout.removeprefix("t:0:")) > 1300

    cluster.quipu("topic", "delete", "t")
    until(lambda: not s3.segments("p"))


def test_a_failing_bucket_shows_in_health_and_stops_no_producer(s3, clusters):
    cluster = clusters(1, URL, *s3.settings(), "quipu.remote.request.timeout.ms=1000").start()
    cluster.create("t", TIERED)
    cluster.fill("t", range(300))
    until(lambda: cluster.local_start("t") > 190)

    s3.hang()
    cluster.fill("t", range(300, 700))
    until(lambda: "has not answered" in cluster.health())

    s3.kill()
    s3.start(secret="another-secret")
    until(lambda: "SignatureDoesNotMatch" in cluster.health())
    assert cluster.local_start("t") <= 300

    reader = cluster.consumer()
    reader.assign([TopicPartition("t", 0, 0)])
    assert reader.poll(1) is None

    s3.kill()
    s3.start()
    assert reader.poll(60).offset() == 0
    until(lambda: cluster.local_start("t") > 590 and cluster.is_healthy())
    assert cluster.numbers("t") == list(range(700))


def test_aborted_records_stay_hidden(bucket, clusters):
    cluster = clusters(1, bucket.url).start()
    cluster.create("t", TIERED)
    producer = cluster.transactional_producer()

    # Each transaction spans several objects.
    for turn in range(4):
        producer.begin_transaction()
        cluster.fill("t", range(250 * turn, 250 * (turn + 1)), producer)
        producer.commit_transaction() if turn % 2 else producer.abort_transaction()

    until(lambda: cluster.local_start("t") > 850)
    assert cluster.numbers("t", isolation_level="read_committed") == [*range(250, 500), *range(750, 1000)]
    assert cluster.numbers("t", isolation_level="read_uncommitted") == list(range(1000))


def test_a_damaged_object_is_reported_and_never_served(bucket, clusters):
    cluster = clusters(1, bucket.url).start()
    cluster.create("t", TIERED)
    cluster.fill("t", range(500))
    until(lambda: cluster.local_start("t") > 390)

    first = bucket.segments()[0]
    intact = first.read_bytes()
    first.write_bytes(intact[:5000] + b"?" + intact[5001:])

    reader = cluster.consumer()
    reader.assign([TopicPartition("t", 0, 0)])
    until(lambda: "t-0 cannot be read between the offsets 0 and" in cluster.health())
    assert reader.poll(0.5) is None

    first.write_bytes(intact)
    assert reader.poll(60).offset() == 0
    until(cluster.is_healthy)


def test_retention_and_switching_off_delete_objects(bucket, clusters):
    cluster = clusters(1, bucket.url, "log.flush.offset.checkpoint.interval.ms=500").start()
    cluster.create("t", ["segment.bytes=1048576"])
    cluster.fill("t", range(300))
    cluster.quipu("topic", "alter", "t", "--config=remote.storage.enable=true", "--config=local.retention.bytes=1")

    for end in (300, 600, 900):
        cluster.fill("t", range(max(300, end - 300), end))
        until(lambda end=end: cluster.local_start("t") > end - 110)
    assert cluster.numbers("t") == list(range(900))

    cluster.quipu("topic", "alter", "t", "--config=retention.bytes=3500000")
    until(lambda: all(int(path.name[:20]) > 0 for path in bucket.segments()))
    kept = cluster.numbers("t")
    assert kept == list(range(kept[0], 900)) and 350 <= len(kept) < 900

    refused = cluster.attempt("topic", "alter", "t", "--config=remote.log.copy.disable=true")
    assert refused.returncode != 0 and "local.retention.bytes" in refused.stderr

    refused = cluster.attempt("topic", "alter", "t", "--config=remote.storage.enable=false")
    assert refused.returncode != 0 and "remote.log.delete.on.disable" in refused.stderr

    cluster.quipu("topic", "alter", "t", "--config=remote.storage.enable=false", "--config=remote.log.delete.on.disable=true")
    until(lambda: not bucket.segments())
    assert cluster.numbers("t") == list(range(cluster.local_start("t"), 900))


def test_a_future_timestamp_keeps_no_segment_on_the_disk(bucket, clusters):
    cluster = clusters(1, bucket.url).start()
    cluster.create("t", ["remote.storage.enable=true", "segment.bytes=1048576", "local.retention.ms=1000", ANY_TIMESTAMP])

    cluster.fill("t", [0], timestamp=lambda _: now_ms() + YEAR_MS)
    cluster.fill("t", range(1, 500))

    until(lambda: cluster.local_start("t") > 390)
    assert cluster.numbers("t") == list(range(500))
