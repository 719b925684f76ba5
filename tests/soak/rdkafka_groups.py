"""The librdkafka workloads that read: members of classic, consumer and share groups."""

import contextlib
import time

from confluent_kafka import Consumer, KafkaException, Message, ShareConsumer, TopicPartition
from rdkafka_context import CALL_S, Context
from rdkafka_writers import next_offsets, number_of, records_among

POLL_S = 1

# The second member of a group stays for this long, and is then away for as long.
VISIT_S = 30


def resident(context: Context) -> None:
    member(context, "resident", float("inf"))


def visitor(context: Context) -> None:
    member(context, "visitor", time.monotonic() + VISIT_S)

    back = time.monotonic() + VISIT_S
    while context.is_running() and time.monotonic() < back:
        time.sleep(POLL_S)


def member(context: Context, name: str, until: float) -> None:
    def assigned(_: Consumer, partitions: list[TopicPartition]) -> None:
        for it in partitions:
            context.journal.note("assigned", name, it.topic, it.partition)

    with contextlib.closing(Consumer(context.consumer_settings(context.workload.kind))) as consumer:
        consumer.subscribe(list(context.workload.inputs), on_assign=assigned)

        while context.is_running() and time.monotonic() < until:
            # Unlike `consume`, `poll` returns no records from before a rebalance that it has served.
            messages = []
            while message := consumer.poll(0):
                messages += note_records(context, name, [message])

            if messages:
                commit(context, consumer, messages)
            time.sleep(POLL_S)


def commit(context: Context, consumer: Consumer, messages: list[Message]) -> None:
    owned = {(it.topic, it.partition) for it in consumer.assignment()}
    offsets = [it for it in next_offsets(messages) if (it.topic, it.partition) in owned]

    # A commit fails during a rebalance. The records are then delivered again.
    with contextlib.suppress(KafkaException):
        for it in consumer.commit(offsets=offsets, asynchronous=False):
            if not it.error:
                context.journal.note("committed", it.topic, it.partition, it.offset)


def share(context: Context) -> None:
    with ShareConsumer(context.connection | {"group.id": context.workload.name}) as consumer:
        consumer.subscribe(list(context.workload.inputs))

        while context.is_running():
            if note_records(context, "resident", consumer.poll(POLL_S)):
                consumer.commit_sync(CALL_S)


def note_records(context: Context, name: str, messages: list[Message]) -> list[Message]:
    records = records_among(messages)

    for it in records:
        context.journal.note("received", name, it.topic(), it.partition(), it.offset(), number_of(it))
    return records
