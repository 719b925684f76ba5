"""The course of a run, which run.py starts inside its namespaces."""

import argparse
import collections
import contextlib
import os
import pathlib
import random
import sys
import time
from collections.abc import Iterator

import network
import schedule
import usage
from applications import Applications
from deployment import HEALTH_S, STEADY, Deployment
from faults import Faults
from monitoring import SPEEDUP, Monitoring
from node import OPEN_FILES, ROUND_TRIP_MS, SYNC_MS
from report import Report, StepFailed
from timeline import elapsed_s, say, wait_for
from verdict import check_records
from workloads import GROUPS, SOURCES

# The workloads run for this long on the old release, so that it writes closed, uploaded and compacted segments.
BEFORE_UPGRADE_S = 45

# The load lasts at least this long, so that tiering and compaction have removed records.
SHORTEST_LOAD_S = 75

# Pending alerts count too, so this need not exceed the longest `for`.
ALERTS_END_S = 180


class Soak:
    def __init__(self, args: argparse.Namespace, report: Report, cleanup: contextlib.ExitStack):
        self.args = args
        self.report = report

        network.set_up()
        self.deployment = Deployment(args.work, args.binary, args.old_binary)
        cleanup.callback(self.deployment.remove)

        self.monitoring = Monitoring(args.work)
        cleanup.callback(self.monitoring.process.end)

        self.applications = Applications(self.deployment)
        cleanup.callback(self.applications.kill)

        self.faults = Faults(self.deployment, self.monitoring, report, random.Random(args.seed))
        self.recoveries_s: dict[str, list[float]] = collections.defaultdict(list)
        self.alerts: dict[str, set[str]] = collections.defaultdict(set)

    def start(self) -> None:
        say(f"five brokers start, with syncs of {SYNC_MS} ms and round trips of {ROUND_TRIP_MS} ms between them")
        self.faults.update_targets()
        self.deployment.start()

        say("topics, users and ACLs are created, and the workloads start")
        self.applications.prepare()
        self.applications.start()
        self.recover()

    def run(self) -> None:
        begin_s = time.time()

        # After a failure no further fault is injected, but the records are still checked.
        with contextlib.suppress(StepFailed):
            if self.args.old_binary:
                self.upgrade()

            with self.sampling():
                self.inject_faults()
                time.sleep(max(0, begin_s + SHORTEST_LOAD_S - time.time()))
            self.check_calm()

        for kind, times in self.recoveries_s.items():
            alerts = ", ".join(sorted(self.alerts[kind])) or "none"
            self.report.figure(kind, f"{len(times)} injected; well again within {max(times):.0f} s; alerts: {alerts}")

        with self.report.step("all topics can be read from offset 0 to their ends"):
            check_records(self.applications, self.report, begin_s, time.time())

    def upgrade(self) -> None:
        with self.report.step("the rolling upgrade keeps the cluster healthy, and raises the feature level"):
            time.sleep(BEFORE_UPGRADE_S)
            self.deployment.upgrade()
            self.recover()

    def inject_faults(self) -> None:
        kinds = schedule.selected(self.args.faults.split(","))
        draws = random.Random(self.args.seed)

        for kind in schedule.draw_round(kinds, draws):
            self.inject(kind)

        while elapsed_s() < self.args.minutes * 60:
            for kind in schedule.draw_round(kinds, draws):
                if elapsed_s() < self.args.minutes * 60:
                    self.inject(kind)

    def inject(self, kind: str) -> None:
        begin_s = elapsed_s()

        with self.report.step(f"after each {kind}, the cluster is healthy, the alerts end and all workloads go on"):
            self.faults.inject(kind)
            repaired_s = elapsed_s()
            self.recover()

        self.recoveries_s[kind].append(elapsed_s() - repaired_s)
        self.alerts[kind] |= {alert.name for alert in self.monitoring.fired_within(elapsed_s() - begin_s)}
        say(f"{kind}: all is well {elapsed_s() - repaired_s:.0f} s after its end")

    def recover(self) -> None:
        """Waits until nothing is left of a fault, so that the next one is the only one and raises its own alerts."""
        since_s = time.time()

        def obstacles() -> list[str]:
            return self.deployment.health_problems() + self.monitoring.problems() + self.applications.idle_since(since_s)

        wait_for("the recovery", obstacles, HEALTH_S)

    @contextlib.contextmanager
    def sampling(self) -> Iterator[None]:
        """Checks the memory and the descriptors of the steady brokers during a block that succeeds."""
        nodes = [self.deployment.nodes[node_id] for node_id in STEADY]
        usages = {node.name: usage.Usage(node.process.pid, node.home / "usage.log") for node in nodes if node.process}

        try:
            yield
        finally:
            for it in usages.values():
                it.stop()

        for name, it in usages.items():
            self.check_usage(name, it)

    def check_usage(self, name: str, it: usage.Usage) -> None:
        files = f"open segments {usage.thirds(it.segments)}; other descriptors {usage.thirds(it.descriptors)}"
        self.report.figure(f"{name} early, middle, late", f"RSS {usage.thirds(it.memory_mib)} MiB; {files}")

        if not it.is_past_warm_up():
            say(f"the growth of {name} is not checked, because that takes {usage.SHORTEST_MINUTES} minutes of faults")
            return

        self.report.check(f"the memory of {name} levels off", usage.growth_problems(it.memory_mib, usage.SLACK_MIB))

        problems = usage.growth_problems(it.descriptors, usage.SLACK_DESCRIPTORS)
        problems += usage.cache_problems(it.segments, OPEN_FILES // 4)
        self.report.check(f"the descriptors of {name} level off", problems)

    def check_calm(self) -> None:
        """Runs while the workloads still do, because a group that has stopped may count as stuck."""
        with self.report.step("at the end, the ACLs refuse what they do not allow"):
            done = self.deployment.attempt("topic", "delete", SOURCES[0], user=GROUPS[0].name)
            if "TOPIC_AUTHORIZATION_FAILED" not in done.stderr:
                raise RuntimeError(f"the deletion of a topic by its consumer gave: {done.stdout}{done.stderr}")

        def obstacles() -> list[str]:
            return self.deployment.health_problems() + self.monitoring.problems(with_pending=True)

        with self.report.step("at the end, no alert fires or is pending, and `quipu cluster health` passes"):
            wait_for("the end of all alerts", obstacles, ALERTS_END_S)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--work", required=True, type=pathlib.Path)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--old-binary")
    parser.add_argument("--minutes", required=True, type=float)
    parser.add_argument("--seed", required=True, type=int)
    parser.add_argument("--faults", required=True)
    args = parser.parse_args()

    say(f"seed {args.seed}, at {time.strftime('%T', time.gmtime())} UTC, in {args.work}")
    say(f"the alert rules are those of docs/prometheus-alerts.yaml, with each `for` and each range divided by {SPEEDUP}")
    report = Report()

    with contextlib.ExitStack() as cleanup, contextlib.suppress(StepFailed):
        with report.step("the cluster starts, and all workloads make progress"):
            soak = Soak(args, report, cleanup)
            soak.start()
        soak.run()

    cpu_s = sum(os.times()[:4])
    report.figure("processor time", f"{cpu_s:.0f} s in {elapsed_s():.0f} s, or {cpu_s / elapsed_s():.2f} cores")
    report.print_results()

    if report.failures():
        print(f"The logs and the data are in {args.work}")
    report.print_total()
    return int(report.failures() > 0)


if __name__ == "__main__":
    sys.exit(main())
