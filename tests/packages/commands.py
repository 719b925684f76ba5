"""Runs commands and containers for the tests of the packages."""
import contextlib, os, pathlib, subprocess, time

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent
# Long enough for a machine that compiles meanwhile.
PATIENCE_S = 180

os.environ.setdefault("CONTAINERS_CONF", str(HERE / "containers.conf"))


def attempt(*args, input="", timeout=PATIENCE_S, **more):
    return subprocess.run(list(map(str, args)), text=True, capture_output=True, input=input, timeout=timeout, **more)


def sh(*args, **more):
    done = attempt(*args, **more)
    assert done.returncode == 0, f"{' '.join(done.args)} ended with {done.returncode}:\n{done.stdout[-2000:]}{done.stderr[-3000:]}"
    return done.stdout


def until(what, holds):
    end = time.monotonic() + PATIENCE_S
    while not holds():
        assert time.monotonic() < end, f"waited in vain until {what}"
        time.sleep(0.1)


def package(pattern):
    found, = (ROOT / "target/packages").glob(pattern)
    return found


class Container:
    def __init__(self, name):
        self.name = name

    def sh(self, script):
        return sh("podman", "exec", self.name, "sh", "-ec", script)

    def wait_until_healthy(self):
        until(f"{self.name} is healthy", lambda: attempt("podman", "healthcheck", "run", self.name).returncode == 0)

    def log(self):
        done = attempt("podman", "logs", self.name)
        return done.stdout + done.stderr

    def stop(self):
        sh("podman", "stop", "--time=60", self.name)
        assert sh("podman", "inspect", "--format={{.State.ExitCode}}", self.name) == "0\n", self.log()
        assert "everything is on disk" in self.log()


@contextlib.contextmanager
def running(*args):
    container = Container(sh("podman", "run", "--detach", *args).strip())
    try:
        yield container
    finally:
        sh("podman", "rm", "--force", "--volumes", "--time=0", container.name)
