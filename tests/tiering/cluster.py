"""Brokers with a remote storage, and the clients of the tests."""

import json
import os
import shutil
import subprocess
import time

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition
from launcher import PATIENCE_S, Layout, Process, accepts

BINARY = os.environ["TESTED_BINARY"]
RECORD_BYTES = 10_000
TIERED = ["remote.storage.enable=true", "segment.bytes=1048576", "local.retention.bytes=1"]
COMPACTED = ["cleanup.policy=compact", "segment.ms=200", "min.cleanable.dirty.ratio=0.01"]
YEAR_MS = 365 * 86_400_000
ANY_TIMESTAMP = f"message.timestamp.after.max.ms={2 * YEAR_MS}"
COPIES = "quipu.remote.upload.interval.ms=1500"
NO_COPIES = "quipu.remote.upload.interval.ms=-1"
URL = "quipu.remote.storage.url"
BRISK = [
    "remote.log.manager.task.interval.ms=200",
    "quipu.remote.request.timeout.ms=5000",
    "log.cleaner.backoff.ms=100",
    "group.initial.rebalance.delay.ms=0",
    "offsets.topic.num.partitions=3",
    "transaction.state.log.num.partitions=1",
    "share.coordinator.state.topic.num.partitions=1",
    # A delay would hide a wrong deletion.
    "quipu.remote.delete.delay.ms=0",
]


def attempt(*words, timeout=PATIENCE_S):
    return subprocess.run([BINARY, *map(str, words)], capture_output=True, text=True, timeout=timeout, check=False)


def flags(name, values):
    return [f"--{name}={value}" for value in values]


def until(holds, seconds=PATIENCE_S):
    """Returns the first true result."""
    began = time.monotonic()

    while not (result := holds()):
        waited = time.monotonic() - began
        assert waited < seconds, "waited in vain"

        # Most conditions start a process, and the tests share the processors.
        time.sleep(min(0.05 + waited / 5, 1))
    return result


def now_ms():
    return time.time_ns() // 1_000_000


def value(number):
    return (b"%09d " % number) * (RECORD_BYTES // 10)


class Cluster(Layout):
    def __init__(self, home, count, settings):
        super().__init__(home, count)
        self.settings = settings
        self.processes = {}
        home.mkdir(exist_ok=True)

    @property
    def url(self):
        return dict(setting.split("=", 1) for setting in self.settings)[URL]

    def configure(self, name, setting):
        """Changes or removes a setting, for the brokers that start from now on."""
        self.settings = [it for it in self.settings if not it.startswith(f"{name}=")]
        self.settings += [] if setting is None else [f"{name}={setting}"]

    def launch(self, node, command):
        self.processes[node] = Process(command, self.home / f"{node}.log")

    def start(self, *ids, more=()):
        # A new cluster makes copies only in the tests that set an interval.
        is_new = not any((self.home / str(node)).exists() for node in range(1, self.count + 1))
        settings = [NO_COPIES, *self.settings] if is_new else self.settings

        for node in ids or range(1, self.count + 1):
            self.launch(node, [*self.serve(BINARY, node, settings), *more])
        return self.wait_until_up()

    def wait_until_up(self):
        for node, process in self.processes.items():
            process.wait_until("it listens", lambda node=node: accepts(self.ports[node - 1]))

        # A broker answers as soon as it is active itself, which may be before the others are.
        for node in self.processes:
            until(lambda node=node: self.active_brokers(node) >= self.processes.keys())
        return self

    def active_brokers(self, node):
        """Returns the ids of the brokers that one of them names as active."""
        done = attempt("cluster", "info", "--format=json", "-b", f"127.0.0.1:{self.ports[node - 1]}")
        brokers = json.loads(done.stdout)["brokers"] if done.returncode == 0 else []
        return {broker["broker"] for broker in brokers if not broker["fenced"]}

    def stop(self, *ids):
        for node in ids or list(self.processes):
            self.processes.pop(node).stop()

    def restart(self, *ids):
        self.stop(*ids)
        return self.start(*ids)

    def kill(self, *ids):
        for node in ids or list(self.processes):
            self.processes.pop(node).end()

    def lose_disk(self, node):
        self.kill(node)
        shutil.rmtree(self.home / str(node))

    def back_up(self, place):
        """Copies the data directory of a single broker, which is stopped meanwhile."""
        self.stop()
        shutil.copytree(self.home / "1", place)
        self.start()
        return place

    def go_back_to(self, backup):
        self.lose_disk(1)
        shutil.copytree(backup, self.home / "1")
        return self.start()

    def attempt(self, *words):
        return attempt(*words, "-b", self.address)

    def quipu(self, *words):
        done = self.attempt(*words)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def create(self, topic, configs, partitions=1):
        words = ["topic", "create", topic, "--partitions", partitions, "--replication-factor", len(self.ports)]

        # A cluster that has just formed may lack a broker, or the feature level.
        until(lambda: self.attempt(*words, *flags("config", configs)).returncode == 0)

    def health(self):
        return self.attempt("cluster", "health").stdout

    def is_healthy(self):
        return self.attempt("cluster", "health").returncode == 0

    def voter_count(self):
        quorum = json.loads(self.quipu("cluster", "info", "--format=json"))["quorum"]
        return sum(replica["role"] != "observer" for replica in quorum["replicas"]) if quorum else 0

    def partitions(self, topic):
        return json.loads(self.quipu("topic", "describe", topic, "--format", "json"))[0]["partitions"]

    def leader(self, topic):
        return self.partitions(topic)[0]["leader"]

    def preferred_leader(self, topic):
        return self.partitions(topic)[0]["replicas"][0]

    def elect_preferred_leader(self, topic):
        until(lambda: self.attempt("cluster", "elect", "--all") and self.leader(topic) == self.preferred_leader(topic))

    def local_bytes(self, topic, node=1):
        total = 0
        for path in (self.home / str(node)).glob(f"{topic}-*/*.log"):
            try:
                total += path.stat().st_size
            except FileNotFoundError:
                continue
        return total

    def local_start(self, topic, node=1):
        return min((int(path.stem) for path in (self.home / str(node)).glob(f"{topic}-0*/*.log")), default=0)

    def producer(self, **configs):
        usual = {"bootstrap.servers": self.address, "enable.idempotence": True, "batch.size": 100_000, "log_level": 0}

        # An idle producer would create a deleted topic again.
        return Producer(usual | {"allow.auto.create.topics": False} | dotted(configs))

    def transactional_producer(self, name="p"):
        producer = self.producer(transactional_id=name)
        producer.init_transactions(PATIENCE_S)
        return producer

    def consumer(self, **configs):
        usual = {"bootstrap.servers": self.address, "group.id": "g", "enable.auto.commit": False, "log_level": 0}
        strict = {"auto.offset.reset": "error", "check.crcs": True, "enable.partition.eof": True, "fetch.wait.max.ms": 50}
        return Consumer(usual | strict | dotted(configs))

    def fill(self, topic, numbers, producer=None, **fields):
        """Writes one record for each number to partition 0. `fields` are functions of the number."""
        producer = self.producer() if producer is None else producer
        errors = []

        for number in numbers:
            more = {name: field(number) for name, field in fields.items()}
            producer.produce(topic, value(number), partition=0, on_delivery=lambda error, _: errors.append(error), **more)
        assert producer.flush(PATIENCE_S) == 0 and not any(errors), errors

    def read(self, topic, partition=0, offset=OFFSET_BEGINNING, **configs):
        """Returns the records up to the end of a partition."""
        consumer = self.consumer(**configs)
        consumer.assign([TopicPartition(topic, partition, offset)])
        records = []

        while (record := consumer.poll(PATIENCE_S)) is not None and not is_end(record):
            records.append(record)
        consumer.close()

        assert record is not None, f"nothing came after {len(records)} records"
        return records

    def numbers(self, topic, **more):
        records = self.read(topic, **more)

        assert all(record.value() == value(int(record.value()[:9])) for record in records)
        return [int(record.value()[:9]) for record in records]


def is_end(record):
    assert not record.error() or record.error().code() == KafkaError._PARTITION_EOF, record.error()
    return bool(record.error())


def dotted(configs):
    return {name.replace("_", "."): setting for name, setting in configs.items()}
