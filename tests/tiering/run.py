"""Tests tiered storage and `quipu restore` with real brokers, librdkafka and MinIO.

Needs `minio` on the PATH, or in target/minio/bin. With --large, 5 GB pass through 500 MB of local retention, and Kafka's
Java consumer reads them too; that needs Java, Maven and 8 GB of disk. With --disasters, three brokers with 1,000 partitions
lose a topic and then all disks; that also needs SeaweedFS's `weed` on the PATH, or in target/seaweedfs/bin.
"""

import argparse
import concurrent.futures
import os
import pathlib
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "test-cluster"))

from run import install  # noqa: E402

# The tests mostly wait.
FILES_AT_ONCE = 3


def main():
    parser = argparse.ArgumentParser(description=__doc__, epilog="Further arguments are for pytest, which then runs only once.")
    parser.add_argument("--binary", required=True, type=os.path.abspath)
    parser.add_argument("--large", dest="slow", action="append_const", const="large.py", default=[])
    parser.add_argument("--disasters", dest="slow", action="append_const", const="disasters.py")
    args, others = parser.parse_known_args()

    pytest = [install(), "-B", "-m", "pytest", "-p", "no:cacheprovider", "--quiet"]

    # The brokers would take keys and an endpoint from the variables of Amazon's tools.
    environment = {name: text for name, text in os.environ.items() if not name.startswith("AWS_")}
    environment |= {"TESTED_BINARY": args.binary, "PYTHONPATH": str(HERE.parent / "launcher")}

    if args.slow or others:
        chosen = ["--capture=no", *args.slow] if args.slow else []
        sys.exit(subprocess.run([*pytest, *chosen, *others], cwd=HERE, env=environment, check=False).returncode)

    with concurrent.futures.ThreadPoolExecutor(FILES_AT_ONCE) as pool:
        passed = list(pool.map(lambda file: run_file(pytest, environment, file), sorted(HERE.glob("test_*.py"))))
    sys.exit(0 if all(passed) else 1)


def run_file(pytest, environment, file):
    """Prints the output in one piece, and returns whether all tests have passed."""
    with tempfile.TemporaryDirectory(prefix="quipu-tiering-") as work:
        command = [*pytest, f"--basetemp={work}", file.name]
        done = subprocess.run(command, cwd=HERE, env=environment, capture_output=True, text=True, check=False)

    print(f"{file.name}\n{done.stdout}{done.stderr}\n", end="", flush=True)
    return done.returncode == 0


if __name__ == "__main__":
    main()
