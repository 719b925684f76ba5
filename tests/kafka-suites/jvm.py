"""Runs the tests of one class in a JVM of their own, and ends every process that they start."""

import contextlib
import dataclasses
import os
import pathlib
import queue
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator

from jars import CACHE, HERE, Adapter, Suite

sys.path.append(str(HERE.parent / "launcher"))
from launcher import BLOCK, PEER_DISTANCE, Reserved  # noqa: E402

# The limit for one variant of a test, and for the setup and the teardown of a class. Some tests wait four times for
# a session of 45 s to expire.
TIMEOUT_S = 300

PORT_BLOCKS = 2


@dataclasses.dataclass(frozen=True)
class Job:
    """Some methods of one test class."""

    suite: Suite
    test_class: str
    methods: list[str]

    def name(self, method: str) -> str:
        """Returns the name of a test, as the lists spell it."""
        return f"{self.suite.name}/{self.test_class.rpartition('.')[2]}.{method}"

    def log(self) -> pathlib.Path:
        return CACHE / "logs" / self.suite.name / f"{self.test_class}.log"


@dataclasses.dataclass(frozen=True)
class Result:
    """The outcome of one variant of a test method."""

    test: str
    variant: str
    seconds: float
    # The message, if it has failed.
    failure: str | None


class Jvm:
    """A JVM that runs a job. It leads a process group, to which its brokers belong."""

    def __init__(self, command: list[str], log: pathlib.Path, directory: str):
        # Settings of the developer's own broker must not reach those of the tests.
        environment = {name: value for name, value in os.environ.items() if not name.startswith(("QUIPU_", "KAFKA_"))}

        with log.open("a") as errors:
            self.process = subprocess.Popen(
                command,
                cwd=directory,
                env=environment,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=errors,
                text=True,
                errors="replace",
                start_new_session=True,
            )

        self.lines: queue.Queue[str] = queue.Queue()
        threading.Thread(target=self.read, daemon=True).start()

    def read(self) -> None:
        for line in self.process.stdout or []:
            self.lines.put(line.rstrip("\n"))
        self.lines.put("ended\tthe JVM has ended")

    def next_event(self) -> list[str]:
        """Returns the fields of the next line. Reporter.java describes them."""
        try:
            return self.lines.get(timeout=TIMEOUT_S).split("\t")
        except queue.Empty:
            return ["ended", f"it has timed out after {TIMEOUT_S} s"]

    def close(self) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()


def run(job: Job, adapter: Adapter, binary: pathlib.Path) -> Iterator[Result]:
    """Yields the results of a job. If a test hangs or ends its JVM, the methods that have not begun run in a new one."""
    job.log().parent.mkdir(parents=True, exist_ok=True)
    job.log().write_text("")
    waiting = list(job.methods)

    while waiting:
        with reserve_ports() as ports, tempfile.TemporaryDirectory(prefix="quipu-suites-") as directory:
            properties = {"java.io.tmpdir": directory, "suites.binary": binary, "suites.ports": ports}
            options = [f"-D{name}={value}" for name, value in properties.items()]
            command = [*adapter.java(job.suite), *options, "quipu.suites.Runner", job.test_class, *waiting]
            with contextlib.closing(Jvm(command, job.log(), directory)) as jvm:
                yield from follow(job, jvm, waiting)


def follow(job: Job, jvm: Jvm, waiting: list[str]) -> Iterator[Result]:
    """Yields the results of one JVM, and removes the methods that need no further JVM from `waiting`."""
    # The time at which each running variant began.
    running: dict[tuple[str, str], float] = {}

    def finish(method: str, variant: str, failure: str | None) -> Result:
        if method in waiting:
            waiting.remove(method)
        now = time.monotonic()
        return Result(job.name(method), variant, now - running.pop((method, variant), now), failure)

    while True:
        match jvm.next_event():
            case ["started", method, variant]:
                running[method, variant] = time.monotonic()
            case ["passed", method, variant]:
                yield finish(method, variant, None)
            case ["failed", method, variant, message]:
                yield finish(method, variant, message)
            case ["ignored", method, variant]:
                finish(method, variant, None)
            case ["ended", why] if running:
                yield from (finish(method, variant, why) for method, variant in list(running))
                return
            case ["ended" | "broken", why]:
                # After the last test, this is only a client that a failed test has left open.
                yield from (Result(job.name(method), "1", 0, f"outside of the test: {why}") for method in waiting)
                waiting.clear()
                return
            case ["done"]:
                # Kafka has disabled the methods that are left.
                waiting.clear()
                return


@contextlib.contextmanager
def reserve_ports() -> Iterator[str]:
    """Reserves ports against all other tests of this machine, and yields them with commas between them."""
    reserved = Reserved()
    try:
        firsts = [reserved.take(BLOCK) for _ in range(PORT_BLOCKS)]
        yield ",".join(str(first + distance + n) for first in firsts for distance in (0, PEER_DISTANCE) for n in range(BLOCK))
    finally:
        reserved.release()
