"""Collects the figures and the checks of a run, and prints them."""

import contextlib
import traceback
from collections.abc import Iterator

from timeline import say


class Report:
    def __init__(self) -> None:
        self.figures: list[tuple[str, str]] = []
        self.checks: dict[str, list[str]] = {}

    def figure(self, name: str, text: str) -> None:
        self.figures.append((name, text))

    def check(self, claim: str, problems: list[str]) -> None:
        """Adds a result. A claim that is checked several times must hold each time."""
        self.checks.setdefault(claim, []).extend(problems)

    @contextlib.contextmanager
    def step(self, claim: str) -> Iterator[None]:
        """Checks that a block raises no error, and passes an error on as StepFailed."""
        try:
            yield
        except StepFailed:
            raise
        except Exception as error:
            if not isinstance(error, (TimeoutError, RuntimeError)):
                traceback.print_exc()

            say(f"failed: {error}")
            self.check(claim, [str(error) or repr(error)])
            raise StepFailed from error
        self.check(claim, [])

    def failures(self) -> int:
        return sum(bool(problems) for problems in self.checks.values())

    def print_results(self) -> None:
        print()
        for name, text in self.figures:
            print(f"{name:31}{text}")

        print()
        for claim, problems in self.checks.items():
            print(f"FAIL {claim}: {'; '.join(problems)}" if problems else f"ok   {claim}")

    def print_total(self) -> None:
        print(f"checks: {len(self.checks) - self.failures()} passed, {self.failures()} failed", flush=True)


class StepFailed(Exception):
    """A step has failed, and the report has the reason."""
