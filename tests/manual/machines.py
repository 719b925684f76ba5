"""Builds the machines on which a page is followed, and runs commands on them. Only for use inside the namespaces of run.py."""

import dataclasses
import fcntl
import os
import pathlib
import shutil
import signal
import socket
import struct
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
PACKAGING = HERE.parent.parent / "server/packaging"

ADDRESSES = {"operator": "127.0.0.1"} | {f"kafka-{node}": f"127.0.0.1{node}" for node in range(1, 5)}
QUIPU_USER = 999
HOME = "/admin"

SIOCSIFFLAGS = 0x8914
IFF_UP = 1

ETC = {
    "hosts": "127.0.0.1 localhost old-broker\n" + "".join(f"{address} {name}\n" for name, address in ADDRESSES.items()),
    "nsswitch.conf": "hosts: files\npasswd: files\ngroup: files\n",
    "passwd": f"root:x:0:0::{HOME}:/bin/bash\nquipu:x:{QUIPU_USER}:{QUIPU_USER}::/var/lib/quipu:/usr/sbin/nologin\n",
    "group": f"root:x:0:\nquipu:x:{QUIPU_USER}:\n",
}

# A machine sees these parts of the real one, and cannot change them.
SYSTEM = ["/usr", "/bin", "/sbin", "/lib", "/lib64", "/etc/alternatives", "/etc/ld.so.cache", "/etc/ssl/openssl.cnf"]
DEVICES = ["/dev/null", "/dev/zero", "/dev/random", "/dev/urandom"]

# Runs a script, and then saves the state of the shell for the next one.
SHELL = """
trap 'code=$?; export SAVED_UMASK=$(umask); env -0 >/run/environment; exit $code' EXIT
set -e -o pipefail
"""


@dataclasses.dataclass
class Result:
    exit_code: int
    stdout: str
    stderr: str


def build_machines(work, binary):
    """Returns all machines by their names."""
    with socket.socket() as any_socket:
        fcntl.ioctl(any_socket, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))

    os.umask(0o022)
    (work / "shared").mkdir()
    return {name: Machine(work, name, binary) for name in ADDRESSES}


class Machine:
    """A root directory, with the state of the reader's shell there."""

    def __init__(self, work, name, binary):
        self.name = name
        self.root = work / name
        self.background = []

        self.create_files()
        self.mount_system(binary)
        self.mount(work / "shared", "/mnt", "rw")
        if name != "operator":
            self.install_package()

        path = f"/opt/manual:/opt/quipu:{sys.prefix}/bin:/usr/sbin:/usr/bin:/sbin:/bin"
        self.environment = {"PATH": path, "HOME": HOME, "PWD": HOME, "HOSTNAME": name, "SAVED_UMASK": "022"}

        # The stand-ins for ssh and scp leave their machine through the first process, which has the real root.
        self.environment["MACHINES"] = f"/proc/1/root{work}"
        if name == "operator":
            self.environment["QUIPU_BOOTSTRAP"] = "kafka-1:9092"

    def path(self, inside):
        return self.root / str(inside).lstrip("/")

    def create_files(self):
        for directory in (HOME, "/dev", "/etc", "/run", "/srv", "/tmp", "/var/backups", "/var/lib", "/var/log", "/var/tmp"):
            self.path(directory).mkdir(parents=True)

        for directory in ("/tmp", "/var/tmp"):
            self.path(directory).chmod(0o1777)

        for name, text in ETC.items():
            self.path(f"/etc/{name}").write_text(text)

        for name, target in {"fd": "fd", "stdin": "fd/0", "stdout": "fd/1", "stderr": "fd/2"}.items():
            self.path(f"/dev/{name}").symlink_to(f"/proc/self/{target}")

    def mount_system(self, binary):
        # A process finds its file system in /proc/self/mountinfo only if its root is a mount point.
        self.mount(self.root, "/", "rw")

        for path in [*SYSTEM, *DEVICES, "/proc", sys.base_prefix, sys.prefix]:
            if os.path.exists(path) and not self.path(path).exists():
                self.mount(path, path)

        self.mount(HERE / "bin", "/opt/manual")
        self.mount(binary, "/opt/quipu/quipu")

        if jars := os.environ.get("KAFKA_JARS"):
            self.mount(jars, "/opt/kafka")
            for settings in pathlib.Path("/etc").glob("java*"):
                self.mount(settings, settings)

    def mount(self, source, inside, mode="ro"):
        target = self.path(inside)
        target.parent.mkdir(parents=True, exist_ok=True)

        if os.path.isdir(source):
            target.mkdir(exist_ok=True)
        else:
            target.touch()

        subprocess.run(["mount", "--no-mtab", "--bind", "-o", mode, source, target], check=True)

    def install_package(self):
        """Leaves what the Debian package and its postinst leave."""
        for directory, owner in (("/etc/quipu", 0), ("/var/lib/quipu", QUIPU_USER)):
            self.path(directory).mkdir(mode=0o750)
            os.chown(self.path(directory), owner, QUIPU_USER)

        shutil.copyfile(PACKAGING / "server.properties", self.path("/etc/quipu/server.properties"))
        shutil.copyfile(PACKAGING / "quipu.service", self.path("/etc/quipu.service"))

    def save(self, name, text):
        """Writes a file into the shell's working directory."""
        (self.path(self.environment["PWD"]) / name).write_text(text)

    def spawn(self, script, stdout, stderr):
        command = ["unshare", f"--root={self.root}", f"--wd={self.environment['PWD']}", "bash", "-c", script]
        umask = int(self.environment["SAVED_UMASK"], 8)

        return subprocess.Popen(
            command, env=self.environment, umask=umask, stdin=subprocess.DEVNULL, stdout=stdout, stderr=stderr, process_group=0
        )

    def run(self, script, seconds):
        """Runs a script to its end, or kills it after some seconds."""
        # Unlike pipes, files let a script end while processes that it has started still run.
        outputs = [self.path("/run/stdout"), self.path("/run/stderr")]
        for output in outputs:
            output.unlink(missing_ok=True)

        with open(outputs[0], "w") as stdout, open(outputs[1], "w") as stderr:
            process = self.spawn(SHELL + script, stdout, stderr)

        try:
            process.wait(seconds)
            self.load_environment()
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)

        return Result(process.wait(), *(output.read_text(errors="replace") for output in outputs))

    def load_environment(self):
        saved = self.path("/run/environment")
        if saved.exists():
            self.environment = dict(entry.split("=", 1) for entry in saved.read_text().split("\0") if entry)
            self.environment.pop("SHLVL", None)

    def start(self, script):
        """Leaves a script running."""
        with open(self.path("/var/log/quipu.log"), "a") as log:
            # With a trap, the shell outlives a Ctrl-C, and passes on the exit code of its command.
            self.background.append(self.spawn(f"trap : INT; set -e -o pipefail\n{script}", log, log))

    def interrupt(self, seconds):
        """Sends Ctrl-C to the newest script that was left running, and returns its exit code."""
        process = self.background.pop()
        os.killpg(process.pid, signal.SIGINT)

        return process.wait(seconds)

    def has_failed_script(self):
        """Returns whether a script that was left running has failed. A kill -9 is a fault that the page has asked for."""
        expected = (None, 0, -signal.SIGKILL, 128 + signal.SIGKILL)

        return any(process.poll() not in expected for process in self.background)

    def last_log_lines(self):
        log = self.path("/var/log/quipu.log")

        return log.read_text(errors="replace").splitlines()[-15:] if log.exists() else []
