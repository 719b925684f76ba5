"""Runs the programs and console blocks of docs/start/tutorial.md against the server of tests/clients/run.

This needs no root, and shows that the tutorial works on its own and with QUIPU_BOOTSTRAP. tests/manual/run.py, whose parser
reads the page, also runs its other blocks, after the first steps of the README.
"""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / "tests" / "manual"))

from pages import PageError, Step, is_shown, read_steps  # noqa: E402

COMMAND_SECONDS = 60


def follow(directory: Path) -> None:
    """Takes the steps of the page in order, with `directory` as the reader's working directory."""
    (directory / "quipu").symlink_to(os.environ["SERVER"])
    os.environ["PATH"] = os.pathsep.join([str(directory), str(Path(sys.executable).parent), os.environ["PATH"]])
    os.environ["QUIPU_BOOTSTRAP"] = os.environ["BOOTSTRAP"]

    for step in read_steps(ROOT / "docs" / "start" / "tutorial.md"):
        if step.is_background:
            restart_broker()
        elif step.kind == "file":
            (directory / step.file_name).write_text(step.text)
        elif step.kind == "console":
            run_command(step, directory)


def restart_broker() -> None:
    """Asks tests/clients/run for a kill -9 and a start. It confirms each with a line."""
    for action in ("kill", "start"):
        print(f"{action} broker 1", flush=True)
        sys.stdin.readline()


def run_command(step: Step, directory: Path) -> None:
    # With `exec`, a timeout ends the program and not only its shell.
    done = subprocess.run(
        ["sh", "-c", f"exec {step.text}"],
        cwd=directory,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=COMMAND_SECONDS,
    )
    if done.returncode != 0:
        raise PageError(f"`{step.text}` exited with {done.returncode}: {done.stderr!r}")
    if not is_shown(step.shown, done.stdout, done.stderr):
        raise PageError(f"`{step.text}` printed {done.stdout!r}, but the page shows {step.shown!r}")

    print(f"ok   {step.text}", flush=True)


def main() -> int:
    with tempfile.TemporaryDirectory(prefix="quipu-tutorial-") as directory:
        try:
            follow(Path(directory))
        except (PageError, subprocess.TimeoutExpired) as error:
            print(f"FAIL the tutorial: {error}")
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
