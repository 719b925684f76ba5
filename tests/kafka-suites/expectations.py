"""Reads expected-failures.txt, whose head describes its format."""

import dataclasses
import pathlib

KINDS = ("differs", "unsupported", "insides", "left-out")


@dataclasses.dataclass(frozen=True)
class Entry:
    """A line that names a variant, a method, or all methods of a class."""

    name: str
    kind: str
    reason: str


class Expectations:
    """The tests that fail or are left out."""

    def __init__(self, path: pathlib.Path):
        self.entries: dict[str, Entry] = {}
        kind, reason = "", ""

        for number, line in enumerate(path.read_text().splitlines(), 1):
            if not line.strip() or line.lstrip().startswith("#"):
                continue

            if not line.startswith(" "):
                kind, _, reason = line.partition(": ")
            if kind not in KINDS or not reason:
                raise SystemExit(f"{path.name}:{number}: a group begins with one of {', '.join(KINDS)}, a colon and a reason")

            if line.startswith(" "):
                name = line.strip()
                if name in self.entries:
                    raise SystemExit(f"{path.name}:{number}: {name} is listed twice")
                self.entries[name] = Entry(name, kind, reason)

    def find(self, test: str, variant: str = "") -> Entry | None:
        """Returns the most specific entry of a test."""
        names = [f"{test}[{variant}]", test, test.partition(".")[0] + ".*"]
        return next((self.entries[name] for name in names if name in self.entries), None)

    def unknown(self, suite: str, tests: set[str]) -> list[str]:
        """Returns the entries of a suite that name none of its tests."""
        known = tests | {test.partition(".")[0] + ".*" for test in tests}
        return [name for name in self.entries if name.startswith(suite + "/") and name.partition("[")[0] not in known]
