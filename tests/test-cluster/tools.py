"""Commands and clients that the tests share."""

import contextlib
import json
import os
import pathlib
import subprocess
import time

from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient

BINARY = os.environ["QUIPU_BINARY"]
DEV = [BINARY, "dev", "--ephemeral", "--listen", "127.0.0.1:0", "--format", "json"]
# Long enough for a machine that compiles meanwhile.
PATIENCE_S = 60


def attempt(*words, timeout=PATIENCE_S, **more):
    return subprocess.run(list(map(str, words)), capture_output=True, text=True, timeout=timeout, check=False, **more)


def sh(*words, timeout=1800, **more):
    done = attempt(*words, timeout=timeout, **more)
    assert done.returncode == 0, f"{done.args}:\n{done.stdout[-4000:]}{done.stderr[-4000:]}"
    return done.stdout + done.stderr


def until(holds):
    end = time.monotonic() + PATIENCE_S
    while not holds():
        assert time.monotonic() < end, "waited in vain"
        time.sleep(0.01)


def spawn(directory, *flags):
    """Starts a cluster with its data below a directory. Its log is never read."""
    environment = os.environ | {"TMPDIR": str(directory)}
    return subprocess.Popen([*DEV, *flags], stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=environment)


def ready_line(process):
    line = process.stdout.readline()
    assert line, process.stderr.read().decode()
    return json.loads(line)


def processes_of(directory):
    """Returns the ids of the processes that have this directory as their TMPDIR."""
    found = []
    for variables in pathlib.Path("/proc").glob("[0-9]*/environ"):
        with contextlib.suppress(OSError):
            if f"TMPDIR={directory}".encode() in variables.read_bytes().split(b"\0"):
                found.append(int(variables.parent.name))
    return found


def send(bootstrap, keys, topic="t", **configs):
    """Writes records one after the other. Returns the name of each one's error, or None."""
    dotted = {name.replace("_", "."): value for name, value in configs.items()}
    producer = Producer({"bootstrap.servers": bootstrap, "linger.ms": 0, "message.timeout.ms": PATIENCE_S * 1000} | dotted)
    errors = []

    for key in keys:
        producer.produce(topic, key=str(key), on_delivery=lambda error, _: errors.append(error and error.name()))
        producer.flush()
    return errors


@contextlib.contextmanager
def member(bootstrap, events=None, **configs):
    """Yields a member of the group g that has its partitions. `events` gets "assigned", "revoked" and "lost"."""
    events = [] if events is None else events
    usual = {"bootstrap.servers": bootstrap, "group.id": "g", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    if configs.get("group_protocol") != "consumer":
        usual["heartbeat.interval.ms"] = 100

    def note(event):
        return lambda _, partitions: events.extend([event] if partitions else [])

    consumer = Consumer(usual | {name.replace("_", "."): value for name, value in configs.items()})
    consumer.subscribe(["t"], on_assign=note("assigned"), on_revoke=note("revoked"), on_lost=note("lost"))
    try:
        until(lambda: consumer.poll(0.01) is None and events)
        yield consumer
    finally:
        consumer.close()


def leaders(bootstrap, topic="t"):
    admin = AdminClient({"bootstrap.servers": bootstrap})
    partitions = admin.list_topics(topic, timeout=PATIENCE_S).topics[topic].partitions
    return [partitions[number].leader for number in sorted(partitions)]
