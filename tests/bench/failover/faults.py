"""Clusters of three brokers, and the fault that each can give to one of them."""

import contextlib
import dataclasses
import json
import pathlib
import subprocess
from collections.abc import Callable, Iterator

from brokers import Quipu


@dataclasses.dataclass
class Cluster:
    address: str
    ports: list[int]
    strike: Callable[[int], None]
    # For so long after the fault, a call may still succeed at the old leader.
    unnoticed_ms: int = 0


@contextlib.contextmanager
def for_kills(binary: str, work: pathlib.Path) -> Iterator[Cluster]:
    """The broker gets SIGKILL."""
    with Quipu(binary, work / "data", 3, durable=True) as brokers:

        def kill(broker: int) -> None:
            brokers.processes[broker - 1].kill()
            brokers.processes[broker - 1].wait()

        yield Cluster(brokers.address, brokers.ports, kill)


@contextlib.contextmanager
def for_cuts(binary: str, work: pathlib.Path) -> Iterator[Cluster]:
    """The broker's links to the other brokers carry nothing. Clients still reach it."""
    command = [binary, "dev", "--ephemeral", "--listen=127.0.0.1:0", "--format=json"]

    with open(work / "brokers.log", "w") as log, subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log) as process:
        assert process.stdout is not None
        try:
            ready = json.loads(process.stdout.readline())
            ports = [int(broker["address"].rpartition(":")[2]) for broker in ready["brokers"]]
            access = [f"--url={ready['faults_url']}", f"--token={ready['faults_token']}"]

            def cut(broker: int) -> None:
                subprocess.run([binary, "dev", "fault", "cut", str(broker), "brokers", *access], check=True, capture_output=True)

            yield Cluster(ready["bootstrap"], ports, cut, unnoticed_ms=5_500)
        finally:
            process.terminate()


FAULTS = {"kill": for_kills, "cut": for_cuts}
