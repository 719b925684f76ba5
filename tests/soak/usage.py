"""Samples the memory and the descriptors of processes, and decides whether they level off."""

import contextlib
import os
import pathlib
import re
import statistics
import threading
from typing import NamedTuple

from timeline import elapsed_s

INTERVAL_S = 2

# A broker's memory grows for some minutes after its start, which must not reach far into the middle third.
SHORTEST_MINUTES = 15

# From the middle third of the samples to the last one, the median may grow by this share and by the slack.
GROWTH = 0.1
SLACK_MIB = 2
SLACK_DESCRIPTORS = 10


class Thirds(NamedTuple):
    """The medians of the thirds of a series."""

    early: float
    middle: float
    late: float

    def __str__(self) -> str:
        return f"{self.early:.0f}, {self.middle:.0f}, {self.late:.0f}"


def thirds(samples: list[float]) -> Thirds:
    size = max(len(samples) // 3, 1)
    return Thirds(*map(statistics.median, [samples[:size], samples[size:-size] or samples, samples[-size:]]))


def growth_problems(samples: list[float], slack: float) -> list[str]:
    medians = thirds(samples)
    limit = medians.middle * (1 + GROWTH) + slack
    return [f"the medians of the thirds are {medians}, and the last is above {limit:.0f}"] if medians.late > limit else []


def cached_segments(targets: list[str]) -> int:
    """Counts the descriptors of the broker's cache of open segments, which grows with the logs up to its limit.

    A second descriptor of a segment, or one of a deleted segment, is not among them.
    """
    return len({target for target in targets if target.endswith(".log") and "/quipu/" in target})


def cache_problems(samples: list[float], limit: int) -> list[str]:
    late = thirds(samples).late
    return [f"{late:.0f} segments are open, and the cache may hold {limit}"] if late > limit + SLACK_DESCRIPTORS else []


class Usage:
    """Samples a process until `stop`, and also writes the samples to a file."""

    def __init__(self, pid: int, path: pathlib.Path):
        self.proc = pathlib.Path(f"/proc/{pid}")
        self.path = path
        self.memory_mib: list[float] = []
        self.segments: list[float] = []
        self.descriptors: list[float] = []

        self.stopped = threading.Event()
        threading.Thread(target=self.sample_all, daemon=True).start()

    def stop(self) -> None:
        self.stopped.set()

    def is_past_warm_up(self) -> bool:
        return len(self.memory_mib) * INTERVAL_S >= SHORTEST_MINUTES * 60

    def sample_all(self) -> None:
        while not self.stopped.wait(INTERVAL_S):
            # The kernel drops and loads the pages of the binary as it likes, so only the anonymous part of the RSS counts.
            found = re.search(r"RssAnon:\s+(\d+) kB", (self.proc / "status").read_text())
            if not found:
                return

            self.memory_mib.append(int(found[1]) / 1024)
            targets = self.open_files()
            self.segments.append(cached_segments(targets))
            self.descriptors.append(len(targets) - self.segments[-1])

            with open(self.path, "a") as file:
                files = f"{self.segments[-1]} segments, {self.descriptors[-1]} other descriptors"
                print(f"{elapsed_s():.0f} s, {self.memory_mib[-1]:.1f} MiB, {files}", file=file)

    def open_files(self) -> list[str]:
        targets = []

        for link in (self.proc / "fd").iterdir():
            with contextlib.suppress(FileNotFoundError):
                targets.append(os.readlink(link))
        return targets
