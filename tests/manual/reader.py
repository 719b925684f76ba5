"""Follows one page as a reader would, and prints a line for each step. run.py starts it inside new namespaces."""

import os
import pathlib
import sys
import textwrap
import time

from machines import build_machines
from pages import PageError, is_shown, read_steps, with_included_steps

# Long enough for a machine that compiles meanwhile.
PATIENCE_S = 90
RETRY_PAUSE_S = 0.3


def follow(page, machines):
    for step in list(with_included_steps(read_steps(page))):
        if step.skip_reason:
            print(f"skip {step.title()}: {step.skip_reason}")
            continue

        begin = time.monotonic()
        for name in step.machines:
            if name not in machines:
                raise PageError(f"{step.place}: there is no machine {name}")
            take(step, machines[name], machines)

        check_background(step, machines)
        print(f"ok   {step.title()} ({time.monotonic() - begin:.1f} s)")


def take(step, machine, machines):
    if step.interrupts:
        interrupt(step, machine)

    if step.kind == "file":
        machine.save(step.file_name, step.text)
    elif step.is_background:
        machine.start(step.text)
    else:
        run_until_it_passes(step, machine, machines)


def interrupt(step, machine):
    if not machine.background:
        raise PageError(f"{step.place}: nothing runs in the background on {machine.name}")

    if exit_code := machine.interrupt(PATIENCE_S):
        raise PageError(f"{step.place}: Ctrl-C on {machine.name} led to the exit code {exit_code}")


def run_until_it_passes(step, machine, machines):
    deadline = time.monotonic() + PATIENCE_S

    while mistake := find_mistake(step, machine.run(step.text, PATIENCE_S)):
        check_background(step, machines)
        if not step.is_retried or time.monotonic() > deadline:
            raise PageError(f"{step.title()}\non {machine.name}: {mistake}")

        time.sleep(RETRY_PAUSE_S)


def find_mistake(step, result):
    """Returns how the result differs from what the page says, or None."""
    output = result.stdout + result.stderr

    if result.exit_code != step.exit_code:
        return f"the exit code is {result.exit_code} instead of {step.exit_code}, after this output:\n{output}"

    if step.kind == "console" and not is_shown(step.shown, result.stdout, result.stderr):
        return f"the page shows\n{step.shown}but the command printed\n{output}"

    return None


def check_background(step, machines):
    for machine in machines.values():
        if machine.has_failed_script():
            raise PageError(f"{step.title()}\na block in the background on {machine.name} has failed")


def main():
    binary, page, work = map(pathlib.Path, sys.argv[1:])
    if os.getppid() != 1:
        sys.exit("reader.py mounts file systems, so only run.py may start it")

    machines = build_machines(work, binary)

    try:
        follow(page, machines)
    except PageError as error:
        logs = [f"{name} | {line}" for name, machine in machines.items() for line in machine.last_log_lines()]

        # The indentation keeps the output of commands from being counted as results.
        print("FAIL " + textwrap.indent("\n".join([str(error), *logs]), "     ").lstrip())


if __name__ == "__main__":
    main()
