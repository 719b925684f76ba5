"""The checks that take minutes: the wheel and the crate, each built from the last commit, Jest, Vitest, and many starts."""

import re
import sys

from test_lifecycle import start_and_stop
from test_packages import ROOT, WITHOUT_BINARY, example, install_npm_package
from tools import sh


def test_500_starts_and_stops_leave_nothing(tmp_path):
    start_and_stop(tmp_path, 500)


def test_npm_package_with_jest_and_vitest(tmp_path):
    project = example("node", tmp_path)
    install_npm_package(project)

    sh("npx", "jest", "with-jest", cwd=project, env=WITHOUT_BINARY)
    sh("npx", "vitest", "run", "with-vitest", cwd=project, env=WITHOUT_BINARY)


def test_wheel_from_a_git_url(tmp_path):
    pip = tmp_path / "venv/bin/pip"
    sh(sys.executable, "-m", "venv", tmp_path / "venv", env=WITHOUT_BINARY)

    # A debug build takes a third of the time. It shares the compiled packages, but must not replace target/debug/quipu.
    apart = {"CARGO_BUILD_BUILD_DIR": str(ROOT / "target"), "CARGO_TARGET_DIR": str(tmp_path / "target")}
    quickly = WITHOUT_BINARY | apart | {"MATURIN_PEP517_ARGS": "--profile dev"}
    package = f"git+{ROOT.as_uri()}#subdirectory=server/testing/python"
    sh(pip, "install", package, "-r", ROOT / "tests/test-cluster/requirements.txt", env=quickly)

    assert "6 passed, 3 xfailed" in sh(pip.with_name("pytest"), cwd=example("python", tmp_path), env=WITHOUT_BINARY)


def test_crate_from_a_git_url(tmp_path):
    project = example("rust", tmp_path)
    manifest = project / "Cargo.toml"
    manifest.write_text(re.sub(r'path = ".*"', f'git = "{ROOT.as_uri()}"', manifest.read_text()))

    assert "1 passed" in sh("cargo", "test", cwd=project, env=WITHOUT_BINARY)
