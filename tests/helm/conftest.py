"""The image, the Secrets of the guide, and the result as the test suite counts it."""

import os
import subprocess

import chart
import image
import pytest

# Stands in for `kubectl create secret generic`, and leaves each key in the file secrets/SECRET/KEY.
KUBECTL = """
kubectl() {
  [ "$1 $2 $3" = "create secret generic" ] || return 0
  local secret=secrets/$4 word
  mkdir -p "$secret"
  for word; do
    local pair=${word#*=}
    case $word in
      --from-file=*) cp "${pair#*=}" "$secret/${pair%%=*}" ;;
      --from-literal=*) printf %s "${pair#*=}" >"$secret/${pair%%=*}" ;;
    esac
  done
}
"""


@pytest.fixture(scope="session")
def root(tmp_path_factory):
    # The containers' user reads the files of the image and of the volumes.
    os.umask(0o022)
    return image.build(tmp_path_factory.mktemp("image") / "root")


@pytest.fixture(scope="session")
def keys(tmp_path_factory):
    """The directory in which the guide's commands have made the certificates and the Secrets."""
    directory = tmp_path_factory.mktemp("keys")
    commands = chart.example(chart.GUIDE, "secret generic quipu-tls") + chart.example(chart.GUIDE, "secret generic quipu-web-tls")
    bucket = {"AWS_ACCESS_KEY_ID": "key-of-the-test", "AWS_SECRET_ACCESS_KEY": "secret-of-the-test"}

    subprocess.run(["bash", "-euc", KUBECTL + commands], cwd=directory, env=os.environ | bucket, capture_output=True, check=True)
    return directory


@pytest.fixture(scope="session")
def read_secrets(keys):
    """A function that returns a new copy of the guide's Secrets."""
    secrets = list((keys / "secrets").iterdir())
    return lambda: {secret.name: {key.name: key.read_text() for key in secret.iterdir()} for secret in secrets}


def pytest_terminal_summary(terminalreporter):
    passed, failed, errors = (len(terminalreporter.stats.get(name, [])) for name in ("passed", "failed", "error"))
    terminalreporter.write_line(f"checks: {passed} passed, {failed + errors} failed, 0 skipped")
