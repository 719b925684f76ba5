"""confluent-kafka and /metrics: the metrics that librdkafka pushes (KIP-714), and the lag of a group."""
import os
import socket
import struct
import urllib.request

from checks import check, finish, same, until
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

BOOTSTRAP = os.environ["BOOTSTRAP"]
INCREMENTAL_ALTER_CONFIGS = 44
CLIENT_METRICS = 16


def text(value):
    return struct.pack(">h", len(value)) + value.encode()


def subscribe(configs):
    """Sends the request by hand: librdkafka's admin client has no subscriptions."""
    changes = b"".join(text(name) + b"\0" + text(value) for name, value in configs.items())
    resource = struct.pack(">ib", 1, CLIENT_METRICS) + text("librdkafka") + struct.pack(">i", len(configs)) + changes
    frame = struct.pack(">hhi", INCREMENTAL_ALTER_CONFIGS, 0, 1) + text("test") + resource + b"\0"

    host, port = BOOTSTRAP.split(":")
    with socket.create_connection((host, int(port)), 30) as connection:
        connection.sendall(struct.pack(">i", len(frame)) + frame)
        *_, error_code = struct.unpack(">iiiih", connection.makefile("rb").read(18))
    same(error_code, 0, "the error code")


def series(part='client_id="watched"'):
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with direct.open(os.environ["METRICS"], timeout=30) as page:
        return [line for line in page.read().decode().splitlines() if part in line]


def pushes():
    subscribe({"metrics": "*", "interval.ms": "100", "match": "client_software_name=confluent-kafka-python"})
    producer = Producer({"bootstrap.servers": BOOTSTRAP, "client.id": "watched"})
    producer.produce("metrics", b"value")
    same(producer.flush(30), 0, "records that were not sent")

    total = "org_apache_kafka_producer_connection_creation_total{"
    latency = "org_apache_kafka_producer_node_request_latency_avg{"
    until("a counter", 30, lambda: any(line.startswith(total) and not line.endswith(" 0") for line in series()))
    until("a gauge of a node", 30, lambda: any(line.startswith(latency) and 'node_id="1"' in line for line in series()))


def lag():
    producer = Producer({"bootstrap.servers": BOOTSTRAP})
    for _ in range(100):
        producer.produce("lag", b"value")
    same(producer.flush(30), 0, "records that were not sent")

    consumer = Consumer({"bootstrap.servers": BOOTSTRAP, "group.id": "late"})
    consumer.commit(offsets=[TopicPartition("lag", 0, 10)], asynchronous=False)
    consumer.close()

    admin = AdminClient({"bootstrap.servers": BOOTSTRAP})
    for start, left in [(5, 90), (60, 40), (100, 0)]:
        for deletion in admin.delete_records([TopicPartition("lag", 0, start)]).values():
            deletion.result(30)
        wanted = f'kafka_consumergroup_lag{{consumergroup="late",topic="lag",partition="0"}} {left}'
        until(wanted, 30, lambda wanted=wanted: wanted in series(wanted))


check("deleted records do not count as lag", lag)
check("the metrics of a producer that matches a subscription appear in /metrics", pushes)
finish()
