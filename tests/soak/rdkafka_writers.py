"""The librdkafka workloads that write: idempotent and transactional producers, and a consume-transform-produce loop."""

import concurrent.futures
import contextlib
import functools
import itertools
import time

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition
from rdkafka_context import CALL_S, Context
from workloads import KEYS, PARTITIONS

RECORD_PAUSE_S = 0.3
TRANSACTION_PAUSE_S = 1
TRANSACTION_RECORDS = 5
ABORT_EVERY = 4
SEND_OFFSETS_S = 30
PADDING = "." * 200


def idempotent(context: Context) -> None:
    def delivered(number: int, error: KafkaError | None, _: Message) -> None:
        if not error:
            context.journal.note("acked", number)

    producer = Producer(context.producer_settings(is_transactional=False))

    while context.is_running():
        [number] = context.next_numbers(1)
        send(producer, context.workload.output, number, on_delivery=functools.partial(delivered, number))

        time.sleep(RECORD_PAUSE_S)
        producer.poll(0)

    producer.flush(CALL_S)


def transactional(context: Context) -> None:
    producer = Producer(context.producer_settings(is_transactional=True))
    producer.init_transactions(CALL_S)

    for count in itertools.takewhile(lambda _: context.is_running(), itertools.count(1)):
        numbers = context.next_numbers(TRANSACTION_RECORDS)

        producer.begin_transaction()
        for number in numbers:
            send(producer, context.workload.output, number)

        is_committed = end_transaction(producer, wants_abort=count % ABORT_EVERY == 0)
        context.journal.note("acked" if is_committed else "aborted", *numbers)
        time.sleep(TRANSACTION_PAUSE_S)


def transform(context: Context) -> None:
    # The producer comes first, because it ends the transaction of its predecessor.
    producer = Producer(context.producer_settings(is_transactional=True))
    producer.init_transactions(CALL_S)
    count = 0

    with contextlib.closing(Consumer(context.consumer_settings("classic"))) as consumer:
        consumer.subscribe(list(context.workload.inputs))

        while context.is_running():
            messages = records_among(consumer.consume(500, 1))
            if not messages:
                continue

            producer.begin_transaction()
            for message in messages:
                producer.produce(context.workload.output, message.value(), message.key(), message.partition())
            send_offsets(producer, next_offsets(messages), consumer.consumer_group_metadata())

            count += 1
            if end_transaction(producer, wants_abort=count % ABORT_EVERY == 0):
                context.journal.note("acked", *map(number_of, messages))
            else:
                rewind(consumer, messages)


def send(producer: Producer, topic: str, number: int, **options: object) -> None:
    producer.produce(topic, f"{number} {PADDING}", str(number % KEYS), number % PARTITIONS, **options)


def send_offsets(producer: Producer, offsets: list[TopicPartition], group: object) -> None:
    """Raises an error if the call outlasts its timeout.

    librdkafka ignores the timeout while it waits for the group's coordinator, and can wait forever after that broker restarts.
    """
    pool = concurrent.futures.ThreadPoolExecutor(1)
    call = pool.submit(producer.send_offsets_to_transaction, offsets, group, SEND_OFFSETS_S)
    pool.shutdown(wait=False)

    if concurrent.futures.wait([call], SEND_OFFSETS_S + 5).not_done:
        raise TimeoutError("send_offsets_to_transaction has not returned after its timeout")
    call.result()


def end_transaction(producer: Producer, wants_abort: bool) -> bool:
    """Returns whether the transaction is committed. Raises an error if its outcome is unknown."""
    if wants_abort:
        # An abort drops the records that have not reached the log.
        producer.flush(CALL_S)
    else:
        try:
            producer.commit_transaction(CALL_S)
            return True
        except KafkaException as error:
            if not error.args[0].txn_requires_abort():
                raise

    producer.abort_transaction(CALL_S)
    return False


def rewind(consumer: Consumer, messages: list[Message]) -> None:
    first = {(message.topic(), message.partition()): message.offset() for message in reversed(messages)}

    for (topic, partition), offset in first.items():
        consumer.seek(TopicPartition(topic, partition, offset))


def next_offsets(messages: list[Message]) -> list[TopicPartition]:
    last = {(message.topic(), message.partition()): message.offset() for message in messages}
    return [TopicPartition(topic, partition, offset + 1) for (topic, partition), offset in last.items()]


def records_among(messages: list[Message]) -> list[Message]:
    """Prints the errors that librdkafka handles by itself, and raises those that need a new client."""
    for error in filter(None, (message.error() for message in messages)):
        # If the coordinator moves during this request, librdkafka never asks again (confluentinc/librdkafka#5586).
        is_stuck = error.code() == KafkaError.NOT_COORDINATOR and "Failed to fetch committed offsets" in error.str()

        if is_stuck or error.fatal() or error.code() == KafkaError._FATAL:
            raise KafkaException(error)
        print(time.strftime("%T"), error, flush=True)

    return [message for message in messages if not message.error()]


def number_of(message: Message) -> int:
    return int(message.value().split()[0])
