"""Compares results with the expected failures, and counts test methods."""

import collections

from expectations import KINDS, Expectations
from jvm import Result

# A method counts under the first of these that any of its variants has.
OUTCOMES = ("unexpected", *KINDS, "passed")

HEAD = """| suite | passed | differs | unsupported | insides | left out | passes | passes, without unsupported |
|---|--:|--:|--:|--:|--:|--:|--:|"""


class Tally:
    """The outcome of each test method so far."""

    def __init__(self, expectations: Expectations):
        self.expectations = expectations
        self.outcomes: dict[str, str] = {}

    def note(self, test: str, outcome: str) -> None:
        self.outcomes[test] = min(outcome, self.outcomes.get(test, outcome), key=OUTCOMES.index)

    def add(self, result: Result) -> str | None:
        """Counts a result. Returns a complaint if it is not the expected one."""
        entry = self.expectations.find(result.test, result.variant)
        name = f"{result.test}[{result.variant}]"

        if (entry is None) == (result.failure is None):
            self.note(result.test, entry.kind if entry else "passed")
            return None

        self.note(result.test, "unexpected")
        if entry:
            return f"PASSED {name}, but is listed as `{entry.kind}: {entry.reason}`"
        return f"FAILED {name}: {result.failure:.1000}"

    def counts(self, prefix: str = "") -> collections.Counter[str]:
        return collections.Counter(outcome for test, outcome in self.outcomes.items() if test.startswith(prefix))

    def table(self, suites: list[str]) -> str:
        """Returns a Markdown table. The shares are of the tests that ran and need nothing of the JVM broker's insides."""
        lines = [HEAD]

        for title, prefix in [*((suite, suite + "/") for suite in suites), ("all", "")]:
            counts = self.counts(prefix)
            supported = counts["passed"] + counts["differs"] + counts["unexpected"]
            shares = [percent(counts["passed"], whole) for whole in (supported + counts["unsupported"], supported)]
            cells = [title, *(str(counts[outcome]) for outcome in ("passed", *KINDS)), *shares]
            lines.append(f"| {' | '.join(cells)} |")
        return "\n".join(lines)


def percent(part: int, whole: int) -> str:
    """Returns a share. It is rounded down, so that it never claims a goal that was missed."""
    return f"{1000 * part // whole / 10} %" if whole else ""
