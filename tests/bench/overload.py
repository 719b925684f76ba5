"""Three brokers with far links and slow disks get twice the load that the disks take, and one fault after the other.

The run fails if an idempotent record is lost, doubled or reordered, a broker dies or exceeds its memory, the ISR changes
before the first fault, or a replica is not in sync 30 s after the load. It needs a C compiler, pip, and room for three copies.
"""

import argparse
import pathlib
import random
import signal
import sys
import tempfile
import time

import cloud
from brokers import ROOT, Quipu
from loads import sh
from overload_clients import RECORD_BYTES, Writer, read_back

TOPIC = "overload"
PARTITIONS = 1000
ROUND_TRIP_MS = 20
SYNC_MS = 5
# The acks of each producer, and how many records in a row it sends to a partition. The one with acks=1 is promised nothing.
PRODUCERS = (("all", 1), ("all", 50), ("all", 200), ("1", 1))

CALM_S = 45
IN_SYNC_LIMIT_S = 30
# As in docs/reference/limits.md.
MEMORY_LIMIT_MIB = 400


class Run:
    def __init__(self, args, brokers, relay):
        self.args = args
        self.brokers = brokers
        self.relay = relay
        self.random = random.Random(args.seed)
        self.peak_mib = 0
        self.problems = []

        rate = 2e6 * args.disk / len(PRODUCERS)
        self.writers = [Writer(index, brokers.address, TOPIC, PARTITIONS, rate, *own) for index, own in enumerate(PRODUCERS)]

    def load(self):
        begin = time.perf_counter()
        for writer in self.writers:
            writer.start()

        self.stay_calm()
        while time.perf_counter() - begin < self.args.minutes * 60:
            fault = self.strike()
            self.wait(self.random.uniform(10, 30))

            state = f"{self.megabytes():.0f} MB acknowledged, {self.outside_isr()} replicas outside the ISR"
            print(f"{time.perf_counter() - begin:5.0f} s  {fault}; {state}, peak {self.peak_mib:.0f} MiB", flush=True)

        for writer in self.writers:
            writer.stopping.set()
        print(f"in all: {self.megabytes() / (time.perf_counter() - begin):.1f} MB/s")

    def stay_calm(self):
        begin = time.perf_counter()
        outside = set()

        while time.perf_counter() - begin < CALM_S:
            self.wait(1)
            outside.add(self.outside_isr())

        print(f"without a fault: {self.megabytes() / (time.perf_counter() - begin):.1f} of {self.args.disk} MB/s", flush=True)
        self.expect(outside == {0}, f"without a fault, so many replicas were outside the ISR: {outside}")

    def strike(self):
        """Causes one fault, and ends it. Returns its description."""
        kind = self.random.choice(("kill", "stop", "pause", "cut"))
        index = self.random.randrange(self.brokers.count)
        seconds = self.random.uniform(1, 8)
        process = self.relay if kind == "cut" else self.brokers.processes[index]

        if kind in ("pause", "cut"):
            process.send_signal(signal.SIGSTOP)
            time.sleep(seconds)
            process.send_signal(signal.SIGCONT)
        else:
            process.send_signal(signal.SIGKILL if kind == "kill" else signal.SIGTERM)
            process.wait(timeout=60)
            time.sleep(seconds)
            self.brokers.processes[index] = process.again()

        return f"{kind} {'all links' if kind == 'cut' else f'broker {index + 1}'} for {seconds:.1f} s"

    def settle(self):
        begin = time.perf_counter()
        while self.outside_isr() != 0 and time.perf_counter() - begin < 10 * IN_SYNC_LIMIT_S:
            self.wait(0.5)

        took = time.perf_counter() - begin
        print(f"waited {took:.1f} s until all replicas were in sync", flush=True)
        self.expect(took <= IN_SYNC_LIMIT_S, f"not all replicas were in sync after {IN_SYNC_LIMIT_S} s")

        for writer in self.writers:
            writer.join()
            print(f"acks={writer.acks}: {writer.acknowledged.count(1)} acknowledged, errors {dict(writer.errors)}")
            self.expect(writer.has_finished and 1 in writer.acknowledged, f"producer {writer.index} has not finished")

    def check(self):
        self.wait(1)
        self.expect(self.peak_mib <= MEMORY_LIMIT_MIB, f"a broker has taken more than {MEMORY_LIMIT_MIB} MiB")

        wrong = read_back(self.brokers.address, TOPIC, PARTITIONS, self.writers)
        print(f"records: {wrong}; peak memory {self.peak_mib:.0f} MiB")
        self.expect(not any(wrong.values()), f"records are wrong: {wrong}")

    def wait(self, seconds):
        time.sleep(seconds)
        if any(process.poll() is not None for process in self.brokers.processes):
            sys.exit("overload: a broker has died")

        self.peak_mib = max(self.peak_mib, *self.brokers.memory_mib("VmHWM"))

    def megabytes(self):
        return sum(writer.acknowledged.count(1) for writer in self.writers) * RECORD_BYTES / 1e6

    def outside_isr(self):
        return cloud.outside_isr(self.args.binary, self.brokers.address, TOPIC)

    def expect(self, holds, problem):
        if not holds:
            self.problems.append(problem)


def overload(args, work):
    """Returns the problems of one run."""
    cloud.build_delays(work)
    brokers = Quipu(args.binary, work / "data", 3, durable=True, settings=["min.insync.replicas=2"])
    brokers.environment = cloud.slow_disk(work, SYNC_MS, args.disk)

    with cloud.delayed_links(work, brokers, ROUND_TRIP_MS) as relay, brokers:
        sh(args.binary, "topic", "create", TOPIC, "--partitions", PARTITIONS, "--replication-factor", 3, "-b", brokers.address)
        run = Run(args, brokers, relay)
        try:
            run.load()
            run.settle()
            run.check()
        finally:
            (brokers.home / "output").replace(ROOT / "target/overload.log")
        return run.problems


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("minutes", nargs="?", type=float, default=20)
    parser.add_argument("--binary", required=True, help="the quipu binary")
    parser.add_argument("--disk", type=float, default=5, help="the bandwidth of each disk, in MB/s")
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32), help="selects the faults")
    args = parser.parse_args()

    print(f"seed {args.seed}; the brokers' output will be in target/overload.log", flush=True)
    with tempfile.TemporaryDirectory(prefix="quipu-overload-", dir=ROOT / "target") as work:
        problems = overload(args, pathlib.Path(work))

    if problems:
        sys.exit("\n".join(f"overload: {problem}" for problem in problems))


if __name__ == "__main__":
    main()
