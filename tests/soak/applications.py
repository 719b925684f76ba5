"""Creates the topics and users of the workloads, and runs them in one JVM and one Python process."""

import contextlib
import pathlib
import sys

import security
from deployment import Deployment
from history import PROGRESS, Journal
from launcher import Process
from timeline import wait_for
from workloads import GROUPS, PARTITIONS, TOPICS, WORKLOADS, Workload

HERE = pathlib.Path(__file__).resolve().parent
STOP_S = 180

JAVA = [
    "java",
    "-Xmx256m",
    "-XX:TieredStopAtLevel=1",
    "-XX:+UseSerialGC",
    "-XX:+ExitOnOutOfMemoryError",
    "-XX:-UsePerfData",
    "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
    "-Dorg.slf4j.simpleLogger.showDateTime=true",
    "-Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS",
]


class Applications:
    def __init__(self, deployment: Deployment):
        self.deployment = deployment
        self.work = deployment.work
        self.journals = {workload: Journal(self.work, workload.name) for workload in WORKLOADS}
        self.processes: list[Process] = []

        (self.work / "history").mkdir()
        for journal in self.journals.values():
            journal.path.touch()

    def prepare(self) -> None:
        quipu = self.deployment.quipu

        for topic, configs in TOPICS.items():
            quipu("topic", "create", topic, f"--partitions={PARTITIONS}", *(f"--config={config}" for config in configs))

        for workload in WORKLOADS:
            quipu("user", "set", workload.name, "--mechanism=SCRAM-SHA-512", stdin=security.password_of(workload.name))
            security.write_java_settings(self.work, workload.name)
            for flags in workload.acls():
                quipu("acl", "add", "--allow", workload.name, *flags)

        for group in GROUPS:
            if group.kind == "share":
                configs = ["--config=share.auto.offset.reset=earliest", "--config=share.isolation.level=read_committed"]
                quipu("group", "config", group.name, *configs)

    def start(self) -> None:
        common = [self.work, self.deployment.bootstrap]
        in_java = [f"{it.name}:{it.kind}:{','.join(it.inputs)}:{it.output}" for it in WORKLOADS if it.client == "java"]

        self.processes.append(Process([*JAVA, "Soak", *common, *in_java], self.work / "java.log"))
        self.processes.append(Process([sys.executable, "-B", HERE / "rdkafka_main.py", *common], self.work / "rdkafka.log"))

    def idle_since(self, time_s: float) -> list[str]:
        """Names the workloads that have made no progress since then."""
        for process in self.processes:
            if not process.is_running():
                raise RuntimeError(f"{process.command[0]} ended with {process.returncode}:\n{process.last_lines()}")

        def is_idle(journal: Journal) -> bool:
            return not any(event.kind in PROGRESS and event.time_s > time_s for event in journal.last_events())

        return [f"{workload.name} makes no progress" for workload, journal in self.journals.items() if is_idle(journal)]

    def stop(self, workloads: list[Workload]) -> list[str]:
        """Names the workloads that do not stop in time."""
        for workload in workloads:
            self.journals[workload].path.with_suffix(".stop").touch()

        def running() -> list[str]:
            return [it.name for it in workloads if all(event.kind != "finished" for event in self.journals[it].last_events())]

        with contextlib.suppress(TimeoutError):
            wait_for("the workloads to stop", running, STOP_S, pause_s=1)
        return running()

    def kill(self) -> None:
        for process in self.processes:
            process.end()
