"""Tries certificates, subjects, stores and their changes, mapping rules and JAAS forms on one broker with many listeners.

With --kafka, the broker is Apache Kafka, which shows that the expected results are its own. That needs Maven.
"""

import argparse
import os
import pathlib
import sys
import tempfile
import time

import configs
import stores
import subjects
from cases import COMMON, LISTENERS
from changes import CHANGING_LISTENERS
from login import shows, user_of
from wire import connect

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "bench"))
from brokers import Kafka, Quipu, free_port  # noqa: E402
from launcher import accepts  # noqa: E402

JAVA_OPTIONS = "-Djava.security.auth.login.config=jaas.conf -Dtest.password=from-option"
ALL_LISTENERS = LISTENERS + CHANGING_LISTENERS

# Kafka applies a change some time after its answer.
KAFKA_PATIENCE_S = 10


def settings_for(broker, ports):
    settings = COMMON | {"controller.listener.names": "CONTROLLER"}
    addresses = []
    protocols = ["PLAINTEXT:PLAINTEXT", "CONTROLLER:PLAINTEXT"]

    for listener, port in zip(ALL_LISTENERS, ports, strict=True):
        name = listener.name or f"at{port}"
        addresses.append(f"{name.upper()}://127.0.0.1:{port}")
        protocols.append(f"{name.upper()}:{listener.protocol}")
        settings |= {f"listener.name.{name}.{setting}": value for setting, value in listener.settings.items()}

    advertised = ",".join([*addresses, f"PLAINTEXT://127.0.0.1:{broker.ports[0]}"])
    return settings | {
        "listeners": f"{advertised},CONTROLLER://127.0.0.1:{broker.peers[0]}",
        "advertised.listeners": advertised,
        "listener.security.protocol.map": ",".join(protocols),
    }


def create_broker(binary, ports):
    home = pathlib.Path("broker").resolve()
    broker = Quipu(binary, home, 1, durable=False) if binary else Kafka(home, 1, durable=False)
    lines = [f"{name}={value}" for name, value in settings_for(broker, ports).items()]

    if binary:
        broker.settings = lines
        broker.environment = {"KAFKA_OPTS": JAVA_OPTIONS}
    else:
        broker.overrides[0] = "\n".join(line.encode("unicode_escape").decode() for line in lines)
        broker.environment = {"JAVA_TOOL_OPTIONS": JAVA_OPTIONS}
    return broker


def check_all(binary):
    """Yields for each case whether it has the expected result."""
    stores.make_all()
    subjects.make_all()
    ports = [free_port() for _ in ALL_LISTENERS]

    with create_broker(binary, ports) as broker:
        # Kafka opens its listeners one after the other.
        if broker.is_jvm:
            broker.processes[0].wait_until("all listeners are open", lambda: all(map(accepts, ports)))

        for listener, port in zip(LISTENERS, ports, strict=False):
            for client, expected in (listener.users | ({} if binary else listener.in_kafka)).items():
                yield compare(f"{client} with {listener.settings}", user_of(port, client), expected)

        for listener, port in zip(CHANGING_LISTENERS, ports[len(LISTENERS) :], strict=True):
            for change in listener.changes:
                yield from check_change(broker, port, change)


def check_change(broker, port, change):
    prefix = f"listener.name.at{port}." if change.has_prefix else ""
    settings = {prefix + name: text_of(value) for name, value in change.settings.items()}

    with connect(broker.ports[0]) as connection:
        error, message = configs.alter(connection, settings, change.broker)
    yield compare(f"{change.settings}, answered with {message!r}", error, change.error)

    deadline = time.monotonic() + (KAFKA_PATIENCE_S if broker.is_jvm else 0)
    expected = change.users, True
    while (state := state_after(port, change)) != expected and time.monotonic() < deadline:
        time.sleep(0.05)
    yield compare(f"the users after {change.settings}, and whether {change.shown} is shown", state, expected)


def text_of(value):
    return value.read_text() if isinstance(value, pathlib.Path) else value


def state_after(port, change):
    return {client: user_of(port, client) for client in change.users}, shows(port, change.shown)


def compare(case, result, expected):
    if result != expected:
        print(f"FAILED {case}: {result!r} instead of {expected!r}")

    return result == expected


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    broker = parser.add_mutually_exclusive_group(required=True)
    broker.add_argument("--binary", type=os.path.abspath, help="the quipu binary")
    broker.add_argument("--kafka", action="store_true")
    args = parser.parse_args()

    with tempfile.TemporaryDirectory(prefix="quipu-logins-") as work:
        os.chdir(work)
        results = list(check_all(args.binary))

    print(f"checks: {results.count(True)} passed, {results.count(False)} failed, 0 skipped")
    sys.exit(not all(results))


if __name__ == "__main__":
    main()
