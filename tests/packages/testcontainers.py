"""Starts the image as the Kafka modules of Testcontainers do: it waits for a script, and they wait for a line of its log."""

import pathlib
import re
import tempfile

from commands import attempt, running, sh, until

VARIABLES = {
    "CLUSTER_ID": "4L6g3nShT-eMCtK--X86sw",
    "KAFKA_NODE_ID": 1,
    "KAFKA_PROCESS_ROLES": "broker,controller",
    "KAFKA_LISTENERS": "PLAINTEXT://0.0.0.0:9092,BROKER://0.0.0.0:9093, CONTROLLER://0.0.0.0:9094",
    "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
    "KAFKA_INTER_BROKER_LISTENER_NAME": "BROKER",
    "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
    "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@localhost:9094",
    "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR": 1,
    "KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS": 1,
    "KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR": 1,
    "KAFKA_TRANSACTION_STATE_LOG_MIN_ISR": 1,
    "KAFKA_LOG_FLUSH_INTERVAL_MESSAGES": 2**63 - 1,
    "KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS": 0,
}

SCRIPT = "/tmp/testcontainers_start.sh"
CONFLUENT = "/etc/confluent/docker"
# The modules for Go and Python first edit Confluent's scripts. That fails here, and they go on.
IN_STEPS = f""". {CONFLUENT}/bash-config
sed -i /ZOOKEEPER/d {CONFLUENT}/configure
echo kafka-storage format >>{CONFLUENT}/configure
{CONFLUENT}/configure
{CONFLUENT}/launch"""

# The end of each module's script, and the line that it waits for.
MODULES = [
    ("/etc/kafka/docker/run", "Transitioning from RECOVERY to RUNNING"),
    (f"{CONFLUENT}/run", "Transitioning from RECOVERY to RUNNING"),
    (IN_STEPS, r"\[KafkaServer id=\d+\] started.*Kafka Server started"),
]


def image_starts_as_testcontainers_starts_it():
    for commands, awaited in MODULES:
        start(commands, awaited)
    start_like_the_rust_module()


def start_like_the_rust_module() -> None:
    """That module writes its script as the image's user, and reads only standard output."""
    path = "/opt/kafka/testcontainers_start.sh"
    variables = [f"--env={name}={value}" for name, value in VARIABLES.items()]
    waiting = f"until [ -f {path} ]; do sleep 0.1; done; chmod 755 {path} && {path}"
    advertised = "PLAINTEXT://127.0.0.1:9092,BROKER://localhost:9093"
    script = f"#!/usr/bin/env bash\nexport KAFKA_ADVERTISED_LISTENERS={advertised}\n/etc/kafka/docker/run"

    with running("--network=none", "--entrypoint=bash", *variables, "quipu", "-c", waiting) as broker:
        broker.sh(f"echo '{script}' >{path}.part; mv {path}.part {path}")
        until("standard output has the line", lambda: "Kafka Server started" in attempt("podman", "logs", broker.name).stdout)
        broker.wait_until_healthy()


def start(commands, awaited):
    variables = [f"--env={name}={value}" for name, value in VARIABLES.items()]
    waiting = f"until [ -f {SCRIPT} ]; do sleep 0.1; done; {SCRIPT}"

    with running("--network=none", *variables, "quipu", "sh", "-c", waiting) as broker, tempfile.TemporaryDirectory() as home:
        script = pathlib.Path(home, "script")
        advertised = "PLAINTEXT://localhost:9092,BROKER://$(hostname):9093"
        script.write_text(f"#!/bin/bash\nexport KAFKA_ADVERTISED_LISTENERS={advertised}\n{commands}\n")
        script.chmod(0o777)

        # The script must be complete when the container sees it.
        sh("podman", "cp", script, f"{broker.name}:{SCRIPT}.part")
        broker.sh(f"mv {SCRIPT}.part {SCRIPT}")

        until("the log has the line", lambda: re.search(awaited, broker.log()))
        assert broker.sh("echo one | quipu produce t >/dev/null; quipu consume t -g g --exit-at-end") == "one\n"
