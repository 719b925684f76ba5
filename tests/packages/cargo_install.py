"""`cargo install` from the last commit, outside the checkout."""

import contextlib
import os
import pathlib
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "launcher"))

from commands import ROOT, sh
from launcher import Process, accepts, free_port

BUILD_S = 1800


def cargo_installs_the_last_commit():
    with tempfile.TemporaryDirectory() as root:
        # Cargo moves the program out of its target directory. Only the compiled packages are shared, because other
        # tests use target/debug/quipu.
        apart = os.environ | {"CARGO_BUILD_BUILD_DIR": str(ROOT / "target"), "CARGO_TARGET_DIR": f"{root}/target"}
        install = ["cargo", "install", "--git", ROOT.as_uri(), "quipu", "--root", root, "--locked", "--debug"]
        sh(*install, timeout=BUILD_S, cwd=root, env=apart)
        binary = pathlib.Path(root, "bin/quipu")

        with serving(binary, root) as address:
            sh(binary, "produce", "t", "-b", address, input="one\n")
        with serving(binary, root) as address:
            assert sh(binary, "consume", "t", "--exit-at-end", "-b", address) == "one\n"

        sh("cargo", "uninstall", "quipu", "--root", root)
        assert not binary.exists()


@contextlib.contextmanager
def serving(binary, root):
    port = free_port()
    address = f"127.0.0.1:{port}"
    broker = Process([binary, "serve", f"--listen={address}", f"--data-dir={root}/data"], f"{root}/broker.log")

    try:
        broker.wait_until("it listens", lambda: accepts(port))
        yield address
        assert broker.stop() == 0 and "everything is on disk" in broker.log(), broker.last_lines()
    finally:
        broker.end()
