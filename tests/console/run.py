"""Uses the web console in headless Chromium, against real brokers.

Needs Chromium and OpenSSL. The Python packages are installed below target/console-tests.
With --kafka, the tests of topics, records and groups run against Apache Kafka, which needs Java and Maven.
"""

import argparse
import hashlib
import os
import pathlib
import subprocess
import sys
import unittest

HERE = pathlib.Path(__file__).resolve().parent
PORTABLE = ["test_topics", "test_records", "test_searches", "test_schemas", "test_groups", "test_transactions"]
OF_QUIPU = ["test_balancer", "test_replicas", "test_logins", "test_guards", "test_replay"]


def install():
    """Returns the Python of an environment that has the packages."""
    wanted = HERE / "requirements.txt"
    home = HERE.parent.parent / "target/console-tests" / hashlib.sha256(wanted.read_bytes()).hexdigest()[:12]
    python = home.resolve() / "bin/python"

    if not (home / "installed").exists():
        subprocess.run([sys.executable, "-m", "venv", "--clear", home], check=True)
        subprocess.run([python, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "-r", wanted], check=True)
        (home / "installed").touch()
    return python


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("only", nargs="*", help="modules, classes or tests, such as test_records")
    parser.add_argument("--binary", required=True, type=os.path.abspath)
    parser.add_argument("--simulator", type=os.path.abspath, help="quipu-sim (default: beside the binary)")
    parser.add_argument("--kafka", action="store_true")
    args = parser.parse_args()

    python = install()
    if pathlib.Path(sys.prefix) != python.parent.parent:
        os.execv(python, [python, *sys.argv])

    sys.path += [str(HERE.parent / name) for name in ("bench", "clients", "launcher")]
    import fixtures

    fixtures.BINARY = args.binary
    fixtures.SIMULATOR = args.simulator or os.path.join(os.path.dirname(args.binary), "quipu-sim")
    fixtures.IS_KAFKA = args.kafka

    names = args.only or (PORTABLE if args.kafka else PORTABLE + OF_QUIPU)
    with fixtures.UNTIL_THE_END:
        result = unittest.TextTestRunner(verbosity=2).run(unittest.defaultTestLoader.loadTestsFromNames(names))

    failed = len(result.failures) + len(result.errors)
    print(f"checks: {max(0, result.testsRun - failed)} passed, {failed} failed, {len(result.skipped)} skipped")
    sys.exit(failed > 0)


if __name__ == "__main__":
    main()
