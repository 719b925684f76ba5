"""Runs the commands of the manual's pages against real brokers. Needs root, for namespaces.

Each page gets the machines kafka-1 to kafka-4 and `operator`, on loopback addresses of a network of its own. Each machine has
a root directory below the temporary one, and only /mnt is shared. The brokers' machines are as the Debian package leaves them.
The operator's shell has QUIPU_BOOTSTRAP=kafka-1:9092. A machine keeps its working directory, umask and exported variables.

The blocks of a page run in order, on `operator` unless a comment names other machines:

    ```sh        runs as one bash script, in which every command must succeed
    ```console   each `$ command` runs, and must print the lines below it; `...` matches anything, and blanks count as one.
                 The page may leave out the standard error, or only its notes
    ```python    is saved under the name in its first line, `# name.py`; the page must run it
    others       are not run; a block without a language, or with `bash` or `shell`, fails the test

A comment `<!-- test: OPTION; OPTION -->` applies to the block right after it:

    on kafka-1 kafka-2   runs it on each of these machines, one after the other
    background           leaves it running, like `quipu serve` in a terminal of its own; if it fails later, the page fails
    interrupt            first sends Ctrl-C to the machine's background block, which must then exit with 0
    retry                repeats it until it passes; this is how a page waits
    exit 3               expects this exit code
    save NAME            saves it under this name, whatever its language is
    skip REASON          does not run it; the reason has no semicolon

These make the comment a step of its own, which readers do not see. The options above apply to `run` too:

    run COMMAND          runs a command: a setup, a fault or a check. It is the last option, and may have several lines
    include README.md#first-steps console
                         runs the blocks of one language under that heading

Commands find the programs in bin/: stand-ins for ssh, scp, sudo and systemctl, and helpers for `run`, such as start-cluster,
await-health, health-says, has-records and crash-broker. A step fails after 90 s. Keep `-->` out of a comment's command.

To cover another guide, add it to PAGES, and begin it with `<!-- test: run start-cluster -->` if it needs a cluster.
"""

import argparse
import concurrent.futures
import os
import pathlib
import subprocess
import sys
import tempfile

import apache_kafka
import guards

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent
sys.path.insert(0, str(HERE.parent / "test-cluster"))

from run import install  # noqa: E402

# The slowest come first.
PAGES = [
    "docs/guides/backups.md",
    "docs/guides/repairing.md",
    "docs/guides/operating.md",
    "docs/guides/tiered-storage.md",
    "docs/guides/security.md",
    "docs/guides/scaling.md",
    "docs/guides/disks.md",
    "docs/guides/monitoring.md",
    "docs/guides/production.md",
    "docs/guides/upgrading.md",
    "docs/guides/damaged-data.md",
    "docs/guides/durability.md",
    "docs/guides/groups.md",
    "docs/guides/share-groups.md",
    "docs/guides/schema-registry.md",
    "docs/start/tutorial.md",
]

# These need Java, Maven and a few minutes.
PAGES_WITH_KAFKA = ["docs/guides/migrating.md"]

# The pages mostly wait.
PAGES_AT_ONCE = 4

# When the first process of these namespaces ends, all of their processes and mounts end.
UNSHARE = ["unshare", "--net", "--mount", "--uts", "--pid", "--fork", "--kill-child", "--mount-proc"]

# The shell stays the first process, and collects the brokers whose parents have ended.
REAPER = ["sh", "-c", '"$@"; exit $?', "sh"]


def follow(python, binary, page):
    """Follows a page on new machines, and returns the report. Each step has a line that begins with ok, skip or FAIL."""
    with tempfile.TemporaryDirectory(prefix="quipu-manual-") as work:
        command = [*UNSHARE, *REAPER, python, "-B", HERE / "reader.py", binary, page, work]
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)

    if done.returncode != 0:
        return f"{done.stdout}FAIL {page} could not be followed:\n{done.stderr}"
    return done.stdout or f"FAIL {page} has no commands\n"


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", required=True, type=os.path.abspath, help="the quipu binary")
    parser.add_argument("--kafka", action="store_true", help="follow the pages that need Apache Kafka, in /opt/kafka")
    parser.add_argument("pages", nargs="*", metavar="PAGE", type=os.path.abspath, help="by default, all covered pages")
    args = parser.parse_args()

    if os.geteuid() != 0:
        parser.error("this test needs root, to create namespaces and to run brokers as the user quipu")

    python = install()
    words = []

    if args.kafka:
        os.environ["KAFKA_JARS"] = str(apache_kafka.fetch_jars())
        args.pages = args.pages or [ROOT / page for page in PAGES_WITH_KAFKA]

    with concurrent.futures.ThreadPoolExecutor(PAGES_AT_ONCE) as pool:
        pages = args.pages or [ROOT / page for page in PAGES]
        reports = [pool.submit(follow, python, args.binary, page) for page in pages]
        if not args.pages:
            reports.append(pool.submit(guards.check, lambda page: follow(python, args.binary, page)))

        for report in concurrent.futures.as_completed(reports):
            print(report.result(), flush=True)
            words += [line.split(" ")[0] for line in report.result().splitlines()]

    # Such blocks run on no machine, so they are no checks that this one has left out.
    print(f"the pages mark {words.count('skip')} blocks as not runnable here")
    print(f"checks: {words.count('ok')} passed, {words.count('FAIL')} failed")
    sys.exit("FAIL" in words)


if __name__ == "__main__":
    main()
