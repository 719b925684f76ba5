"""Reads the committed records of a topic from offset 0 to its end."""

import contextlib
import time

import security
from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition
from deployment import Deployment
from record_checks import Record
from workloads import PARTITIONS

READ_S = 300
LEADER_S = 60

# A level of syslog. librdkafka logs errors when it closes a connection that it is still opening.
CRITICAL = 2


def read_topic(deployment: Deployment, topic: str) -> list[Record]:
    """Raises an error if offset 0 is gone, or if a transaction stays open."""
    settings = security.librdkafka_settings(deployment.work, deployment.bootstrap, security.ADMIN)
    settings |= {"group.id": "final-read", "enable.auto.commit": False, "auto.offset.reset": "error", "check.crcs": True}
    settings["log_level"] = CRITICAL
    partitions = [TopicPartition(topic, partition, 0) for partition in range(PARTITIONS)]

    # A consumer of committed records would only learn the last stable offsets.
    with contextlib.closing(Consumer(settings | {"isolation.level": "read_uncommitted"})) as consumer:
        ends = {it.partition: end_offset(consumer, it) for it in partitions}

    with contextlib.closing(Consumer(settings | {"isolation.level": "read_committed", "enable.partition.eof": True})) as consumer:
        consumer.assign(partitions)
        return read_until(consumer, topic, ends)


def end_offset(consumer: Consumer, partition: TopicPartition) -> int:
    """librdkafka does not repeat this request when the balancer has just moved the leader."""
    deadline = time.monotonic() + LEADER_S

    while True:
        try:
            return int(consumer.get_watermark_offsets(partition, timeout=LEADER_S)[1])
        except KafkaException as error:
            if error.args[0].code() != KafkaError.NOT_LEADER_FOR_PARTITION or time.monotonic() > deadline:
                raise
            consumer.list_topics(partition.topic, timeout=LEADER_S)
            time.sleep(1)


def read_until(consumer: Consumer, topic: str, ends: dict[int, int]) -> list[Record]:
    deadline = time.monotonic() + READ_S
    unfinished = set(ends)
    records = []

    while unfinished:
        if time.monotonic() > deadline:
            raise TimeoutError(f"partitions {sorted(unfinished)} of {topic} were not read to their ends {ends} in {READ_S} s")

        for it in consumer.consume(10_000, 0.2):
            if not it.error():
                records.append(Record(it.partition(), it.offset(), int(it.key()), int(it.value().split()[0])))
            elif it.error().code() != KafkaError._PARTITION_EOF:
                raise KafkaException(it.error())
            elif it.offset() >= ends[it.partition()]:
                unfinished.discard(it.partition())
    return records
