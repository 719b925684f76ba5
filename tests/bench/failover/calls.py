"""The calls of librdkafka for run.py: calls.py BROKERS GROUP."""

import os
import sys
import threading
import time

from confluent_kafka import OFFSET_END, Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, OffsetSpec

PAUSE_S = 0.01

# An admin call that has found the dead leader waits for its whole timeout, 60 s by default.
ADMIN_TIMEOUT_S = 1


def now_ms():
    return time.time_ns() // 1_000_000


def report(kind, began_ms):
    os.write(sys.stdout.fileno(), f"{kind} {began_ms} {now_ms()}\n".encode())


def repeat(kind, call):
    while True:
        began_ms = now_ms()
        try:
            call()
            report(kind, began_ms)
        except KafkaException as error:
            print(kind, error, file=sys.stderr)

        time.sleep(PAUSE_S)


def produce(producer):
    errors = []
    producer.produce("out", b"record", on_delivery=lambda error, _: errors.append(error))
    producer.flush()

    if errors[0]:
        raise KafkaException(errors[0])


def commit(consumer):
    (partition,) = consumer.commit(offsets=[TopicPartition("out", 0, 1)], asynchronous=False)

    if partition.error:
        raise KafkaException(partition.error)


def list_offsets(admin):
    (listed,) = admin.list_offsets({TopicPartition("out", 0): OffsetSpec.latest()}, request_timeout=ADMIN_TIMEOUT_S).values()
    listed.result()


def main():
    brokers, group = sys.argv[1:]
    config = {"bootstrap.servers": brokers}
    consumer_config = config | {"group.id": group, "enable.auto.commit": False}

    producer = Producer(config)
    committer = Consumer(consumer_config)
    admin = AdminClient(config)

    calls = {
        "produce": lambda: produce(producer),
        "commit": lambda: commit(committer),
        "listOffsets": lambda: list_offsets(admin),
    }
    for kind, call in calls.items():
        threading.Thread(target=repeat, args=[kind, call]).start()

    consumer = Consumer(consumer_config)
    consumer.assign([TopicPartition("in", 0, OFFSET_END)])
    while True:
        record = consumer.poll(1)
        if record is not None and not record.error():
            report("consume", int(record.value()))


if __name__ == "__main__":
    main()
