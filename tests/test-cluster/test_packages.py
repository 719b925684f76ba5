"""The examples of the packages, outside the checkout and with the binary under test."""

import os
import pathlib
import shutil
import sys

from tools import BINARY, attempt, sh

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent
WITHOUT_BINARY = {name: value for name, value in os.environ.items() if name not in ("QUIPU_BINARY", "PYTHONPATH")}
REPORTED = "broker 2 was killed"


def example(language, directory):
    return shutil.copytree(HERE / "examples" / language, directory / language)


def install_npm_package(project):
    package = shutil.copytree(ROOT / "server/testing/node", project.parent / "package")
    sh("npm", "pack", package, cwd=project)
    sh("npm", "install", "--no-audit", "--no-fund", "./quipu-test-1.1.0.tgz", cwd=project)


def with_quipu_in_path(directory):
    (directory / "quipu").symlink_to(BINARY)
    return os.environ | {"PATH": f"{directory}:{os.environ['PATH']}"}


def test_failed_pytest_shows_the_log_and_the_faults(tmp_path):
    (tmp_path / "test_failing.py").write_text("def test(quipu):\n    quipu.kill(2)\n    assert False\n")

    shown = attempt(sys.executable, "-m", "pytest", "-p", "quipu_test.plugin", cwd=tmp_path).stdout
    assert REPORTED in shown and "opened the data directory" in shown


def test_npm_package(tmp_path):
    project = example("node", tmp_path)
    # Even with --omit, npm would look up the hundreds of packages of the other runners.
    sh("npm", "pkg", "delete", "devDependencies", cwd=project)
    install_npm_package(project)
    sh("node", "--test", "with-node.js", cwd=project, env=WITHOUT_BINARY)

    failing = "require('quipu-test').withCluster({}, async (c) => { await c.fault({fault: 'kill', broker: 2}); throw 1; })"
    assert REPORTED in attempt("node", "-e", failing, cwd=project, env=WITHOUT_BINARY).stderr


def test_crate():
    crate = ROOT / "server/testing/rust"
    environment = os.environ | {"CARGO_TARGET_DIR": str(ROOT / "target/test-cluster/rust")}

    sh("cargo", "fmt", "--check", cwd=HERE / "examples/rust")
    sh("cargo", "fmt", "--check", cwd=crate)
    sh("cargo", "clippy", "--locked", "--all-targets", "--", "-D", "warnings", cwd=crate, env=environment)
    assert "2 passed" in sh("cargo", "test", "--locked", cwd=crate, env=environment)


def test_go_example(tmp_path):
    shown = sh("go", "test", "-v", "-count=1", cwd=example("go", tmp_path), env=with_quipu_in_path(tmp_path))
    assert "its answer was lost" in shown


def test_java_example(tmp_path):
    libraries = tmp_path / "libraries"
    pom = ROOT / "tests/clients/java/pom.xml"
    sh("mvn", "-q", "-B", "-f", pom, "dependency:copy-dependencies", "-DincludeScope=runtime", f"-DoutputDirectory={libraries}")

    shown = sh("java", "-cp", f"{libraries}/*", "Orders.java", cwd=example("java", tmp_path), env=with_quipu_in_path(tmp_path))
    assert "its answer was lost" in shown and "1 record with 1 id" in shown
