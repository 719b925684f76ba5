"""Runs `quipu dev --ephemeral`, and calls its interface for faults."""

from __future__ import annotations

import contextlib
import http.client
import importlib.metadata
import json
import os
import subprocess
import sys
import warnings
from collections.abc import Mapping, Sequence
from typing import Any

# One end of a link: a broker's id, "brokers", "clients" or "client:ID".
End = int | str

FAULT_TIMEOUT_S = 120
STOP_TIMEOUT_S = 30
# The exit code of an audit that has found something.
AUDIT_FOUND = 3


class QuipuError(Exception):
    """A cluster does not start, or refuses a fault."""


class QuipuWarning(UserWarning):
    """A test has passed, but may not have shown what it is meant to."""


def binary() -> str:
    """Returns the path of `quipu`: that in QUIPU_BINARY, or else the one that was installed with this package."""
    if chosen := os.environ.get("QUIPU_BINARY"):
        return chosen

    for file in importlib.metadata.files("quipu-test") or []:
        if file.name == "quipu":
            return str(file.locate())
    raise QuipuError("this installation has no binary; install the wheel again, or set QUIPU_BINARY")


class Cluster:
    """Running brokers. They end with `stop`, with the `with` block, or with this process.

    `topics` has the number of partitions of each topic, and `configs` are those of the brokers.
    A method that causes a fault returns what was done, once it is in effect.
    """

    def __init__(self, brokers: int = 3, topics: Mapping[str, int] | None = None, configs: Mapping[str, object] | None = None):
        command = [binary(), "dev", "--ephemeral", "--listen=127.0.0.1:0", "--format=json", f"--nodes={brokers}"]
        command += [f"--topic={name}:{partitions}" for name, partitions in (topics or {}).items()]
        command += [f"--set={name}={value}" for name, value in (configs or {}).items()]

        self._process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        assert self._process.stdout
        line = self._process.stdout.readline()
        if not line:
            raise QuipuError(f"the cluster does not start:\n{self._process.communicate()[1].decode(errors='replace')}")

        ready = json.loads(line)
        self.bootstrap: str = ready["bootstrap"]
        self.schema_registry: str | None = ready.get("schema_registry")
        self.brokers: dict[int, str] = {broker["id"]: broker["address"] for broker in ready["brokers"]}
        self.faults_url: str = ready["faults_url"]
        self.faults_token: str = ready["faults_token"]

    def __enter__(self) -> Cluster:
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if error is not None:
            print(self.report(), file=sys.stderr)
        self.stop()

    def stop(self) -> None:
        """Ends the brokers, and removes their data. Warns of each fault that has never struck."""
        if self._process.returncode is not None:
            return

        missed: list[str] = []
        with contextlib.suppress(QuipuError):
            missed = self._call("GET").get("never_struck", [])
        self._process.terminate()
        self._process.communicate(timeout=STOP_TIMEOUT_S)

        for fault in missed:
            warnings.warn(f"a fault has never struck: {fault}", QuipuWarning, stacklevel=2)

    def kill(self, broker: int) -> str:
        """Ends a broker with kill -9."""
        return self._fault("kill", broker=broker)

    def stop_broker(self, broker: int) -> str:
        """Stops a broker in order."""
        return self._fault("stop", broker=broker)

    def pause(self, broker: int) -> str:
        """Freezes a broker. Its connections stay open."""
        return self._fault("pause", broker=broker)

    def resume(self, broker: int) -> str:
        """Lets a paused broker continue."""
        return self._fault("resume", broker=broker)

    def restart(self, broker: int) -> str:
        """Starts a broker again. One that runs is stopped in order first."""
        return self._fault("restart", broker=broker)

    def move_leader(self, topic: str, partition: int | None = None, *, to: int | None = None) -> str:
        """Gives one partition, or all, another leader."""
        return self._fault("move-leader", topic=topic, partition=partition, to=to)

    def move_coordinator(self, group: str | None = None, *, transactional_id: str | None = None, to: int | None = None) -> str:
        """Gives a group or a transactional id another coordinator."""
        return self._fault("move-coordinator", group=group, transactional_id=transactional_id, to=to)

    def lose_answer(self, api: str = "produce", *, topic: str | None = None, client: str | None = None, count: int = 1) -> str:
        """Lets the next "produce" or "commit" succeed, and closes its connection in place of the answer."""
        return self._fault("lose-answer", api=api, topic=topic, client=client, count=count)

    def error(
        self, code: str, *, api: str | None = None, topic: str | None = None, client: str | None = None, count: int = 1
    ) -> str:
        """Answers the next requests of an API, a topic or a client with an error such as "NOT_ENOUGH_REPLICAS"."""
        return self._fault("error", code=code, api=api, topic=topic, client=client, count=count)

    def cut(self, one: End, other: End) -> str:
        """Holds back all bytes on a link."""
        return self._fault("cut", **{"from": one, "to": other})

    def delay(self, one: End, other: End, ms: int) -> str:
        """Makes each round trip on a link longer."""
        return self._fault("delay", **{"from": one, "to": other, "ms": ms})

    def rebalance(self, group: str) -> str:
        """Lets a member join a group and leave again."""
        return self._fault("rebalance", group=group)

    def expire_member(self, group: str, *, client: str | None = None) -> str:
        """Removes all members of a group, or those with a client id."""
        return self._fault("expire-member", group=group, client=client)

    def expire_transaction(self, transactional_id: str | None = None) -> str:
        """Aborts one open transaction, or all, and fences the producers."""
        return self._fault("expire-transaction", transactional_id=transactional_id)

    def fill_disk(self, broker: int | None = None) -> str:
        """Leaves no free space on one broker's disk, or on all."""
        return self._fault("fill-disk", broker=broker)

    def mix(self, seed: int | None = None, *, seconds: int | None = None) -> str:
        """Causes one fault after another in the background."""
        return self._fault("mix", seed=seed, seconds=seconds)

    def heal(self) -> str:
        """Ends all faults, and waits until all replicas are in sync."""
        return self._fault("heal")

    def history(self) -> list[str]:
        """Returns the faults so far, and the requests that they have struck."""
        return list(self._call("GET")["history"])

    def waiting(self) -> list[str]:
        """Returns the errors and lost answers that still wait for a request."""
        return list(self._call("GET")["waiting"])

    def report(self) -> str:
        """Returns the end of the brokers' log, and the faults."""
        try:
            return str(self._call("GET")["report"])
        except QuipuError as error:
            return str(error)

    def audit(
        self,
        topic: str,
        *,
        header: str | None = None,
        field: str | None = None,
        against: str | None = None,
        allow: Sequence[str] = (),
    ) -> None:
        """Fails the test if `quipu audit` finds something. Without a header or a JSON field, the ids are the keys.

        The notes of an audit that passes are a warning.
        """
        __tracebackhide__ = True
        allowed = allow if isinstance(allow, str) else ",".join(allow)
        flags = {"id-header": header, "id-field": field, "against": against, "allow": allowed}
        command = [binary(), "audit", f"--topic={topic}", f"--bootstrap={self.bootstrap}"]
        command += [f"--{flag}={value}" for flag, value in flags.items() if value]
        command += [] if header or field else ["--id-key"]

        done = subprocess.run(command, capture_output=True, text=True, check=False)
        if done.returncode == AUDIT_FOUND:
            raise AssertionError(done.stdout + done.stderr)
        if done.returncode != 0:
            raise QuipuError(done.stderr)
        if done.stderr:
            warnings.warn(done.stdout + done.stderr, QuipuWarning, stacklevel=2)

    def _fault(self, name: str, **fields: object) -> str:
        return str(self._call("POST", json.dumps({"fault": name, **fields}))["done"])

    def _call(self, method: str, body: str | None = None) -> dict[str, Any]:
        connection = http.client.HTTPConnection(self.faults_url.removeprefix("http://"), timeout=FAULT_TIMEOUT_S)
        try:
            connection.request(method, "/faults", body, {"Authorization": f"Bearer {self.faults_token}"})
            answer: dict[str, Any] = json.load(connection.getresponse())
        except OSError as error:
            raise QuipuError(f"the cluster does not answer: {error}\n{self._last_words()}") from error
        finally:
            connection.close()

        if "error" in answer:
            raise QuipuError(answer["error"])
        return answer

    def _last_words(self) -> str:
        """Returns the log of a cluster that has ended by itself."""
        log = self._process.stderr
        if self._process.poll() is None or log is None or log.closed:
            return ""
        return log.read().decode(errors="replace")
