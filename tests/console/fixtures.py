"""The processes that the tests share, and those that single tests start."""

import contextlib
import functools
import itertools
import pathlib
import shutil
import tempfile
import time

import brokers
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic
from launcher import Process, free_port
from playwright.sync_api import sync_playwright
from registry import Registry

# Set by run.py.
BINARY = SIMULATOR = None
IS_KAFKA = False

# Long enough for a machine that compiles meanwhile.
PATIENCE_S = 90
UNTIL_THE_END = contextlib.ExitStack()
NUMBERS = itertools.count()

SETTINGS = [
    "group.initial.rebalance.delay.ms=0",
    "offsets.topic.num.partitions=3",
    "transaction.state.log.num.partitions=3",
    "share.coordinator.state.topic.num.partitions=1",
]


def until(what, attempt):
    """Returns the first true result."""
    end = time.monotonic() + PATIENCE_S
    while not (result := attempt()):
        assert time.monotonic() < end, f"waited in vain until {what}"
        time.sleep(0.1)
    return result


def directory():
    return pathlib.Path(UNTIL_THE_END.enter_context(tempfile.TemporaryDirectory(prefix="quipu-console-")))


class Quipu(Process):
    """A command that serves a console. `url` is the address that it has printed."""

    def __init__(self, *words):
        super().__init__([BINARY, *words], directory() / "output")
        UNTIL_THE_END.callback(self.stop)

    @functools.cached_property
    def url(self):
        return self.printed("console")


def dev(*words):
    """Starts three brokers."""
    sets = [f"--set={setting}" for setting in SETTINGS]
    return Quipu("dev", "--data-dir", directory(), "--listen", f"127.0.0.1:{free_port(3)}", *sets, *words)


def console(bootstrap, *words):
    return Quipu("console", "-b", bootstrap, "--listen=127.0.0.1:0", *words)


class Cluster:
    """Brokers with a console, and clients that prepare what the console is to show."""

    def __init__(self, bootstrap, url, **properties):
        self.bootstrap = bootstrap
        self.url = url
        self.properties = {"bootstrap.servers": bootstrap, "log_level": 0} | properties
        self.admin = AdminClient(self.properties)
        until("all brokers are there", lambda: len(self.metadata().brokers) > bootstrap.count(","))

    def metadata(self, topic=None):
        return self.admin.list_topics(topic, timeout=PATIENCE_S)

    def topic(self, partitions=1, name=None, **configs):
        name = name or f"topic-{next(NUMBERS)}"
        new = NewTopic(name, partitions, self.bootstrap.count(",") + 1, config=configs)
        self.admin.create_topics([new])[name].result()

        # A broker that knows the topic has answered for a partition that it leads.
        probe = self.producer()
        until("it has leaders", lambda: all(it.leader >= 0 for it in probe.list_topics(name).topics[name].partitions.values()))
        return name

    def producer(self, **properties):
        return Producer(self.properties | {"enable.idempotence": True, "message.max.bytes": 2_000_000} | properties)

    def produce(self, topic, records, **properties):
        """Each record is a value, or the arguments of `Producer.produce`."""
        producer = self.producer(**properties)
        errors = []
        for record in records:
            arguments = record if isinstance(record, dict) else {"value": record}
            producer.produce(topic, on_delivery=lambda error, _: errors.append(error), **arguments)

        assert producer.flush(PATIENCE_S) == 0 and not any(errors), errors


@functools.cache
def registry():
    return UNTIL_THE_END.enter_context(Registry())


@functools.cache
def shared_cluster():
    """Returns the cluster of the tests that leave it healthy."""
    with_registry = f"--schema-registry={registry().url}"
    if not IS_KAFKA:
        process = dev("--console=127.0.0.1:0", with_registry)
        return Cluster(process.printed("brokers"), process.url)

    kafka = brokers.Kafka(directory() / "kafka", 1, durable=False)
    alone = ["share.coordinator.state.topic.replication.factor=1", "share.coordinator.state.topic.min.isr=1"]
    kafka.overrides[0] = "\n".join(SETTINGS + alone)
    UNTIL_THE_END.enter_context(kafka)
    return Cluster(kafka.address, console(kafka.address, with_registry).url)


@functools.cache
def chromium():
    path = shutil.which("chromium") or shutil.which("chromium-browser") or shutil.which("google-chrome")
    assert path, "Chromium is not installed"

    playwright = UNTIL_THE_END.enter_context(sync_playwright())
    return UNTIL_THE_END.enter_context(playwright.chromium.launch(executable_path=path))
