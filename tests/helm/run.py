"""Lints and renders the Helm chart, and runs its containers as local processes. No real Kubernetes takes part.

Needs root, BusyBox, openssl, and `helm` on the PATH or in target/helm/bin. The tests run in network and process namespaces of
their own, so they use the chart's ports on loopback, and leave no process behind.
"""

import argparse
import concurrent.futures
import hashlib
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent

UNSHARE = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
WITH_LOOPBACK = ["sh", "-c", 'busybox ip link set lo up && exec "$@"', "sh"]


def main():
    parser = argparse.ArgumentParser(description=__doc__, epilog="Further arguments are for pytest, which then runs only once.")
    parser.add_argument("--binary", required=True, type=os.path.abspath)
    args, others = parser.parse_known_args()

    helm = shutil.which("helm") or shutil.which("helm", path=ROOT / "target/helm/bin")
    if not helm:
        sys.exit("helm is missing: micromamba create --yes --prefix target/helm --channel conda-forge kubernetes-helm")

    pytest = [install(), "-B", "-m", "pytest", "-p", "no:cacheprovider", "--quiet", "--tb=short"]
    modules = [str(HERE.parent / name) for name in ("launcher", "tiering")]

    # Without the user's variables, helm knows no cluster, and no client uses a proxy.
    environment = {"PATH": os.environ["PATH"], "PYTHONPATH": os.pathsep.join(modules), "TESTED_BINARY": args.binary, "HELM": helm}

    # The long life of one cluster mostly waits, so all other tests run beside it.
    parts = [others] if others else [["test_production.py"], ["--ignore=test_production.py"]]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        passed = list(pool.map(lambda part: run_part([*pytest, *part], environment), parts))
    sys.exit(0 if all(passed) else 1)


def run_part(pytest, environment):
    """Prints the output in one piece, and returns whether all tests have passed."""
    with tempfile.TemporaryDirectory(prefix="quipu-helm-") as work:
        command = [*UNSHARE, *WITH_LOOPBACK, *pytest, f"--basetemp={work}/tests"]
        environment = environment | {"HOME": work, "TMPDIR": work}
        done = subprocess.run(command, cwd=HERE, env=environment, capture_output=True, text=True, check=False)

    print(done.stdout + done.stderr, end="", flush=True)
    return done.returncode == 0


def install():
    """Returns the Python of an environment that has the packages."""
    wanted = HERE / "requirements.txt"
    home = ROOT / "target/helm-tests" / hashlib.sha256(wanted.read_bytes()).hexdigest()[:12]
    python = home / "bin/python"

    if not (home / "installed").exists():
        subprocess.run([sys.executable, "-m", "venv", "--clear", home], check=True)
        subprocess.run([python, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "-r", wanted], check=True)
        (home / "installed").touch()
    return python


if __name__ == "__main__":
    main()
