"""Follows docs/start/tutorial.md against a real server.

A `python` block is saved under the name in its first line. Each command of a `console` block is run, and its standard
output must be what the page shows. `sh` blocks install programs and start the broker, which tests/clients/run has done.
"""

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

PAGE = Path(__file__).resolve().parents[3] / "docs" / "start" / "tutorial.md"
RESTART = "<!-- The test kills and restarts the broker here. -->"
STEP = re.compile(rf"^```(?P<language>\w*)\n(?P<text>.*?)^```$|^{re.escape(RESTART)}$", re.MULTILINE | re.DOTALL)
COMMAND_SECONDS = 60


class TutorialError(Exception):
    """The page cannot be followed, or a command does not do what the page shows."""


def follow(page: str, directory: Path) -> None:
    """Takes the steps of the page in order, with `directory` as the reader's working directory."""
    if RESTART not in page:
        raise TutorialError(f"the page lacks the line {RESTART}")

    (directory / "quipu").symlink_to(os.environ["SERVER"])
    os.environ["PATH"] = os.pathsep.join([str(directory), str(Path(sys.executable).parent), os.environ["PATH"]])
    os.environ["QUIPU_BOOTSTRAP"] = os.environ["BOOTSTRAP"]

    for step in STEP.finditer(page):
        if step[0] == RESTART:
            restart_broker()
        elif step["language"] == "python":
            save_program(step["text"], directory, page)
        elif step["language"] == "console":
            run_session(step["text"], directory)
        elif step["language"] != "sh":
            raise TutorialError(f"a block is not marked as python, console or sh: {step['text']!r}")


def restart_broker() -> None:
    """Asks tests/clients/run for a kill -9 and a start. It confirms each with a line."""
    for action in ("kill", "start"):
        print(f"{action} broker 1", flush=True)
        sys.stdin.readline()


def save_program(source: str, directory: Path, page: str) -> None:
    """Saves a program, which the page must also run."""
    name = re.match(r"# (\w+\.py)\n", source)
    if not name:
        raise TutorialError(f"a program does not begin with its file name: {source[:60]!r}")
    if f"$ python {name[1]}" not in page:
        raise TutorialError(f"the page never runs {name[1]}")

    (directory / name[1]).write_text(source)


def run_session(session: str, directory: Path) -> None:
    """Runs each `$ command`, and compares its output with the lines below it."""
    for entry in re.split(r"^\$ ", session, flags=re.MULTILINE)[1:]:
        command, _, shown = entry.partition("\n")

        # With `exec`, a timeout ends the program and not only its shell.
        done = subprocess.run(
            ["sh", "-c", f"exec {command}"],
            cwd=directory,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=COMMAND_SECONDS,
        )
        if done.returncode != 0:
            raise TutorialError(f"`{command}` exited with {done.returncode}: {done.stderr!r}")
        if done.stdout != shown:
            raise TutorialError(f"`{command}` printed {done.stdout!r}, but the page shows {shown!r}")

        print(f"ok   {command}", flush=True)


def main() -> int:
    with tempfile.TemporaryDirectory(prefix="quipu-tutorial-") as directory:
        try:
            follow(PAGE.read_text(), Path(directory))
        except (TutorialError, subprocess.TimeoutExpired) as error:
            print(f"FAIL the tutorial: {error}")
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
