"""Tries certificates, keystores, mapping rules and JAAS forms on one broker that has a listener for each case.

With --kafka, the broker is Apache Kafka, which shows that the expected results are its own. That needs Maven.
"""

import argparse
import os
import pathlib
import sys
import tempfile

import stores
from cases import COMMON, LISTENERS
from login import user_of

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "bench"))
from brokers import Kafka, Quipu, free_port  # noqa: E402

JAVA_OPTIONS = "-Djava.security.auth.login.config=jaas.conf -Dtest.password=from-option"


def settings_for(broker, ports):
    settings = COMMON | {"controller.listener.names": "CONTROLLER"}
    addresses = []
    protocols = ["PLAINTEXT:PLAINTEXT", "CONTROLLER:PLAINTEXT"]

    for listener, port in zip(LISTENERS, ports, strict=True):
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
    ports = [free_port() for _ in LISTENERS]

    with create_broker(binary, ports):
        for listener, port in zip(LISTENERS, ports, strict=True):
            for client, expected in (listener.users | ({} if binary else listener.in_kafka)).items():
                user = user_of(port, client)
                if user != expected:
                    print(f"FAILED {client} with {listener.settings}: {user} instead of {expected}")
                yield user == expected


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
