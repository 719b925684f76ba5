"""Tests tiered storage and `quipu restore` with real brokers, librdkafka and MinIO.

Needs `minio` on the PATH, or in target/minio/bin. With --large, 5 GB pass through 500 MB of local retention, and Kafka's
Java consumer reads them too; that needs Java, Maven and 8 GB of disk.
"""

import argparse
import os
import pathlib
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "test-cluster"))

from run import install  # noqa: E402


def main():
    parser = argparse.ArgumentParser(description=__doc__, epilog="Further arguments are for pytest.")
    parser.add_argument("--binary", required=True, type=os.path.abspath)
    parser.add_argument("--large", action="store_true")
    args, others = parser.parse_known_args()

    pytest = [install(), "-B", "-m", "pytest", "-p", "no:cacheprovider", "--quiet"]
    chosen = ["--capture=no", "large.py"] if args.large else []
    environment = os.environ | {"TESTED_BINARY": args.binary, "PYTHONPATH": str(HERE.parent / "launcher")}
    sys.exit(subprocess.run([*pytest, *chosen, *others], cwd=HERE, env=environment, check=False).returncode)


if __name__ == "__main__":
    main()
