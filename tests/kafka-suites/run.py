#!/usr/bin/env python3
"""Runs Apache Kafka's own integration tests against Quipu.

The tests come from Maven, and run unchanged. The classes in adapter/ stand in for Kafka's broker and controller, and start Quipu
processes. Translations.java lists what they change in a test's configs, and Variants.java which variants of a test do not run.

expected-failures.txt lists every test that fails or is left out. The run fails if another test fails, or if a listed one passes.
Nothing is retried. The counts are of test methods; those that start no broker, or that Kafka has disabled, do not count.
"""

import argparse
import os
import pathlib
import shutil
import signal
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import jvm
from expectations import KINDS, Expectations
from jars import CACHE, HERE, SUITES, Adapter, Suite
from jvm import Job
from tally import Tally


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", required=True, type=pathlib.Path, help="the quipu binary")
    parser.add_argument("--quick", action="store_true", help="only the tests in quick.txt, which take two minutes")
    parser.add_argument("--suite", action="append", choices=[suite.name for suite in SUITES], help="only this suite")
    parser.add_argument("--jobs", type=int, default=2, help="the number of JVMs at a time (default: 2)")
    parser.add_argument("filters", nargs="*", metavar="FILTER", help="only tests whose SUITE/CLASS.METHOD contains one of these")
    return parser.parse_args()


class Run:
    """One run of some tests."""

    def __init__(self, arguments: argparse.Namespace, suites: list[Suite], binary: pathlib.Path):
        self.binary = binary
        self.adapter = Adapter(suites)
        self.expectations = Expectations(HERE / "expected-failures.txt")
        self.tally = Tally(self.expectations)
        self.lock = threading.Lock()

        self.filters: list[str] = arguments.filters
        self.prefixes = quick_prefixes() if arguments.quick else ("",)

    def is_chosen(self, test: str) -> bool:
        return test.startswith(self.prefixes) and (not self.filters or any(part in test for part in self.filters))

    def plan(self, suite: Suite) -> list[Job]:
        """Returns a job for each class that has chosen tests, and counts the tests that are left out."""
        classes = [Job(suite, test_class, methods) for test_class, methods in self.adapter.tests(suite).items()]
        tests = {job.name(method) for job in classes for method in job.methods}
        if unknown := self.expectations.unknown(suite.name, tests):
            raise SystemExit(f"expected-failures.txt names tests that do not exist: {', '.join(unknown)}")

        chosen = set(filter(self.is_chosen, tests))
        for test in list(chosen):
            if (entry := self.expectations.find(test)) and entry.kind == "left-out":
                self.tally.note(test, entry.kind)
                chosen.remove(test)

        jobs = [Job(suite, job.test_class, [each for each in job.methods if job.name(each) in chosen]) for job in classes]
        return [job for job in jobs if job.methods]

    def execute(self, job: Job) -> None:
        begin = time.monotonic()
        results = list(jvm.run(job, self.adapter, self.binary))

        rows = [f"{each.test}\t{each.variant}\t{each.seconds:.1f}\t{each.failure or ''}\n" for each in results]
        job.log().with_suffix(".tsv").write_text("".join(rows))

        with self.lock:
            complaints = [complaint for result in results if (complaint := self.tally.add(result))]
            summary = f"{job.name('*')}: {len(results)} ran in {time.monotonic() - begin:.0f} s"
            print(summary, *complaints, sep="\n    ", flush=True)


def quick_prefixes() -> tuple[str, ...]:
    return tuple(line for line in (HERE / "quick.txt").read_text().splitlines() if line and not line.startswith("#"))


def main() -> int:
    arguments = parse_arguments()
    suites = [suite for suite in SUITES if not arguments.suite or suite.name in arguments.suite]

    # Ctrl-C ends this process at once. Each JVM then sees the end of its standard input, and ends with its brokers.
    signal.signal(signal.SIGINT, signal.SIG_DFL)

    with tempfile.TemporaryDirectory(prefix="quipu-suites-") as directory, ThreadPoolExecutor(arguments.jobs) as pool:
        # A build may replace the binary during a run.
        run = Run(arguments, suites, pathlib.Path(shutil.copy(arguments.binary, os.path.join(directory, "quipu"))))
        jobs = [job for jobs in pool.map(run.plan, suites) for job in jobs]

        # The large classes come first, so that no JVM is left alone with one at the end.
        list(pool.map(run.execute, sorted(jobs, key=lambda job: -len(job.methods))))

    counts = run.tally.counts()
    skipped = sum(counts[kind] for kind in KINDS)
    print(f"\nThe logs and the times of all tests are in {CACHE / 'logs'}.\n")
    print(run.tally.table([suite.name for suite in suites]))
    print(f"\nchecks: {counts['passed']} passed, {counts['unexpected']} failed, {skipped} skipped")
    return 1 if counts["unexpected"] or not counts else 0


if __name__ == "__main__":
    sys.exit(main())
