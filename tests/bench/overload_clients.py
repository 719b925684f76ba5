"""The clients of the overload run: producers that number their records, and a consumer that checks them."""

import collections
import struct
import threading
import time

from rolling import library

RECORD_BYTES = 2000
NUMBERED = struct.Struct(">BI")
PADDING = bytes(RECORD_BYTES - NUMBERED.size)
TICK_S = 0.02
SILENCE_LIMIT_S = 60


class Writer(threading.Thread):
    """Offers records at a fixed rate, to each partition in turn. Those that find the client's buffer full are not sent."""

    def __init__(self, index, address, topic, partitions, bytes_a_second, acks, in_a_row):
        super().__init__(daemon=True)
        self.index = index
        self.topic = topic
        self.partitions = partitions
        self.rate = bytes_a_second / RECORD_BYTES
        self.acks = acks
        self.in_a_row = in_a_row
        self.is_promised = acks == "all"
        self.stopping = threading.Event()
        self.has_finished = False

        # One byte for each record that was sent: 1 if it was acknowledged.
        self.acknowledged = bytearray()
        self.errors = collections.Counter()

        # After a record has timed out, librdkafka sends others again under a new epoch, and no broker can recognize them.
        delivery = {"enable.idempotence": self.is_promised, "message.timeout.ms": 0, "on_delivery": self.delivered}
        settings = {"bootstrap.servers": address, "acks": acks, "linger.ms": 50, "queue.buffering.max.kbytes": 16384}
        self.producer = library().Producer(settings | delivery | {"log_level": 0})

    def delivered(self, error, message):
        if error:
            self.errors[error.name()] += 1
        else:
            self.acknowledged[NUMBERED.unpack_from(message.value())[1]] = 1

    def run(self):
        begin = time.perf_counter()
        offered = 0

        while not self.stopping.wait(TICK_S):
            due = int((time.perf_counter() - begin) * self.rate)
            self.send(due - offered)
            offered = due
            self.producer.poll(0)

        self.has_finished = self.producer.flush(120) == 0

    def send(self, count):
        for _ in range(count):
            number = len(self.acknowledged)
            try:
                value = NUMBERED.pack(self.index, number) + PADDING
                self.producer.produce(self.topic, value, partition=number // self.in_a_row % self.partitions)
            except BufferError:
                return
            self.acknowledged.append(0)


def read_back(address, topic, partitions, writers):
    """Reads the whole topic. Returns how many records of the idempotent producers are lost, doubled and out of order."""
    kafka = library()
    settings = {"bootstrap.servers": address, "group.id": "check", "enable.partition.eof": True, "check.crcs": True}
    consumer = kafka.Consumer(settings | {"enable.auto.commit": False, "fetch.queue.backoff.ms": 10, "log_level": 0})
    consumer.assign([kafka.TopicPartition(topic, index, 0) for index in range(partitions)])

    found = [bytearray(len(writer.acknowledged)) for writer in writers]
    last = {}
    wrong = {"lost": 0, "doubled": 0, "out of order": 0}

    for message in until_the_ends(consumer, partitions):
        index, number = NUMBERED.unpack_from(message.value())

        if writers[index].is_promised:
            wrong["doubled"] += found[index][number]
            found[index][number] = 1
            wrong["out of order"] += number < last.get((index, message.partition()), 0)
            last[index, message.partition()] = number
    consumer.close()

    for writer in (writer for writer in writers if writer.is_promised):
        wrong["lost"] += sum(told > read for told, read in zip(writer.acknowledged, found[writer.index], strict=True))
    return wrong


def until_the_ends(consumer, partitions):
    ended = set()

    while len(ended) < partitions:
        message = consumer.poll(SILENCE_LIMIT_S)
        if message is None:
            raise TimeoutError(f"{partitions - len(ended)} partitions cannot be read to their ends")

        if not message.error():
            yield message
        elif message.error().name() == "_PARTITION_EOF":
            ended.add(message.partition())
        else:
            raise library().KafkaException(message.error())
