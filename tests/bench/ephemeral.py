"""How soon an ephemeral cluster is ready, and how soon it has ended."""

import json
import statistics
import subprocess
import time

STARTS = 41


def measure(args):
    for brokers, flags in (1, []), (3, []), (3, ["--topic=orders:6"]):
        runs = [start_and_stop(args.binary, f"--nodes={brokers}", *flags) for _ in range(STARTS)]
        ready, ended = zip(*runs, strict=True)

        title = f"ephemeral: {brokers} broker(s)" + (", with a topic" if flags else "")
        yield title, {"ready ms": statistics.median(ready), "longest ms": max(ready), "ended ms": statistics.median(ended)}


def start_and_stop(binary, *flags):
    """Returns the milliseconds from the start of the process to its line, and from SIGTERM to its end."""
    command = [binary, "dev", "--ephemeral", "--listen=127.0.0.1:0", "--format=json", *flags]
    began = time.perf_counter()

    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as process:
        json.loads(process.stdout.readline())
        ready = time.perf_counter()
        process.terminate()

    return (ready - began) * 1000, (time.perf_counter() - ready) * 1000
