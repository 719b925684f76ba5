"""Tests `quipu dev --ephemeral`, its faults, its schema registry, `quipu audit`, and the packages and examples built on them.

Needs Node, Go, Java and Maven. The Python packages are installed below target/test-cluster.
With --from-git, the wheel and the crate build their own binaries from the last commit, and 500 clusters are started.
"""

import argparse
import hashlib
import os
import pathlib
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent


def install():
    """Returns the Python of an environment that has the packages."""
    wanted = HERE / "requirements.txt"
    home = ROOT / "target/test-cluster" / hashlib.sha256(wanted.read_bytes()).hexdigest()[:12]

    if not (home / "installed").exists():
        subprocess.run([sys.executable, "-m", "venv", "--clear", home], check=True)
        subprocess.run([home / "bin/pip", "install", "--quiet", "--disable-pip-version-check", "-r", wanted], check=True)
        (home / "installed").touch()
    return home / "bin/python"


def main():
    parser = argparse.ArgumentParser(description=__doc__, epilog="Further arguments are for pytest.")
    parser.add_argument("--binary", required=True, type=os.path.abspath)
    parser.add_argument("--from-git", action="store_true")
    args, others = parser.parse_known_args()

    modules = [str(ROOT / path) for path in ("server/testing/python/src", "tests/clients", "tests/launcher")]
    environment = os.environ | {"QUIPU_BINARY": args.binary, "PYTHONPATH": os.pathsep.join(modules)}
    pytest = [install(), "-B", "-m", "pytest", "-p", "quipu_test.plugin", "-p", "no:cacheprovider", "--quiet"]
    chosen = ["from_git.py"] if args.from_git else []
    sys.exit(subprocess.run([*pytest, *chosen, *others], cwd=HERE, env=environment, check=False).returncode)


if __name__ == "__main__":
    main()
