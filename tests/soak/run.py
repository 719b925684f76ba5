"""Runs five secured brokers with every feature under load, through an upgrade and a series of faults.

The first round has one fault of each kind, however long it takes. Further rounds follow until the minutes are over.
Needs root, iptables, util-linux, a C compiler, OpenSSL, Java 17 with Maven, Prometheus, and `minio` on the PATH or in
target/minio/bin.
"""

import argparse
import os
import pathlib
import random
import runpy
import shutil
import subprocess
import sys
import tempfile

from schedule import KINDS

HERE = pathlib.Path(__file__).resolve().parent
TESTS = HERE.parent
PROGRAMS = ["unshare", "setpriv", "prlimit", "mount", "ip", "iptables", "cc", "openssl", "java", "javac", "mvn", "prometheus"]

# When the first process of these namespaces ends, all of their processes, mounts and packet filters end.
UNSHARE = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]

# The namespaces also end if this process is killed.
WITH_PARENT = ["setpriv", "--pdeathsig", "KILL"]

# The time beyond --minutes after which a run is ended, although each of its waits has a limit.
OVERTIME_S = 3600


def main() -> int:
    args = arguments()
    python, class_path = install_clients()

    # The brokers would take settings from these variables.
    environment = {name: text for name, text in os.environ.items() if not name.startswith(("AWS_", "QUIPU_", "KAFKA_"))}
    environment["PYTHONPATH"] = os.pathsep.join(str(TESTS / name) for name in ("launcher", "tiering", "bench"))
    environment["CLASSPATH"] = class_path

    own_tests = subprocess.run([python, "-B", HERE / "test_checks.py"], env=environment, capture_output=True, timeout=300)
    if own_tests.returncode != 0:
        sys.exit(f"{own_tests.stderr.decode()}\nThe tests of the checks fail.\nchecks: 0 passed, 1 failed")

    work = args.keep or pathlib.Path(tempfile.mkdtemp(prefix="quipu-soak-"))
    work.mkdir(parents=True, exist_ok=True)

    command = [*WITH_PARENT, *UNSHARE, python, "-B", str(HERE / "soak.py"), f"--work={work}", f"--binary={args.binary}"]
    command += [f"--minutes={args.minutes}", f"--seed={args.seed}", f"--faults={args.faults}"]
    command += [f"--old-binary={args.old_binary}"] if args.old_binary else []
    done = subprocess.run(command, env=environment, stdin=subprocess.DEVNULL, timeout=args.minutes * 60 + OVERTIME_S, check=False)

    if done.returncode == 0 and not args.keep:
        shutil.rmtree(work)
    return done.returncode


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", required=True, type=os.path.abspath, help="the quipu binary")

    start = parser.add_mutually_exclusive_group(required=True)
    start.add_argument("--old-binary", type=os.path.abspath, help="the release from which the cluster is upgraded")
    start.add_argument("--no-upgrade", action="store_true", help="start the cluster with --binary")

    parser.add_argument("--minutes", type=float, default=60, help="when the last fault may begin (default: 60)")
    parser.add_argument("--seed", type=int, default=random.randrange(1_000_000), help="selects the faults and their brokers")
    parser.add_argument("--faults", default=",".join(KINDS), help="some of %(default)s; join and drain imply each other")
    parser.add_argument("--keep", metavar="DIR", type=lambda it: pathlib.Path(it).resolve(), help="keep logs and data there")
    args = parser.parse_args()

    if unknown := set(args.faults.split(",")) - set(KINDS):
        parser.error(f"unknown faults: {', '.join(sorted(unknown))}; there are: {', '.join(KINDS)}")
    if args.keep and args.keep.exists() and any(args.keep.iterdir()):
        parser.error(f"{args.keep} is not empty")
    if os.geteuid() != 0:
        parser.error("this test needs root, to create namespaces, mount disks and drop packets")
    if missing := [program for program in PROGRAMS if not shutil.which(program)]:
        parser.error(f"these programs are not installed: {', '.join(missing)}")
    return args


def install_clients() -> tuple[str, str]:
    """Returns a Python with librdkafka and the class path of the Java workloads, from the cache of tests/clients."""
    clients = runpy.run_path(str(TESTS / "clients/run"))
    libraries = clients["install_java"]().split(":")[-1]
    sources = sorted(HERE.glob("java/*.java"))

    def compile_into(target: pathlib.Path) -> None:
        clients["quietly"](["javac", "-d", target, "-cp", libraries, *sources], attempts=1)

    classes = clients["stamp"]("soak", [TESTS / "clients/java/pom.xml", *sources], compile_into)
    return str(clients["install_python"]()), f"{classes}:{libraries}"


if __name__ == "__main__":
    sys.exit(main())
