"""Uploads grow with what is written, and not with the partitions or the size of a topic."""

from cluster import COMPACTED, COPIES, RECORD_BYTES, until
from launcher import PATIENCE_S
from restores import wait_for_copy

URL = "s3://quipu/p"


def puts_of_records(mock):
    return [request for request in list(mock.requests) if request.kind == "PUT" and "/segments/" in request.key]


def test_slow_partitions_share_their_objects(mock, clusters):
    cluster = clusters(1, URL, *mock.settings(), COPIES).start()
    cluster.create("t", [], partitions=200)
    producer = cluster.producer()

    for partition in range(200):
        producer.produce("t", b"slow", partition=partition)
    assert producer.flush(PATIENCE_S) == 0

    wait_for_copy(cluster, t=200)
    assert len(puts_of_records(mock)) <= 20


def test_a_compacted_topic_uploads_in_proportion_to_its_writes(mock, clusters):
    keys, updates = 500, 40
    cluster = clusters(1, URL, *mock.settings(), "quipu.remote.upload.interval.ms=1000", "quipu.remote.object.bytes=1000000")
    cluster.start().create("t", [*COMPACTED, "min.cleanable.dirty.ratio=0"])
    producer = cluster.producer()
    cluster.fill("t", range(keys), producer, key=str)
    wait_for_copy(cluster, t=keys)
    mock.requests.clear()

    # Each update gets an upload of its own.
    for key in range(updates):
        text = b"update %d." % key
        producer.produce("t", text, str(key))
        assert producer.flush(PATIENCE_S) == 0
        until(lambda text=text: any(text in contents for contents in list(mock.objects.values())))

    until(lambda: cluster.read("t")[0].offset() == updates or producer.produce("t", b"", "roll"))
    assert sum(request.size for request in puts_of_records(mock)) < keys * RECORD_BYTES / 20
