"""MinIO on loopback."""

import os
import pathlib
import shutil
import signal
import urllib.request

from launcher import Process, free_port

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
BUCKET = "quipu"
KEY = "quipu"
SECRET = "quipu-secret"


def settings_for(port):
    """Returns how Quipu reaches a server on loopback."""
    return [
        f"quipu.remote.s3.endpoint=http://127.0.0.1:{port}",
        f"quipu.remote.s3.access.key.id={KEY}",
        f"quipu.remote.s3.secret.access.key={SECRET}",
    ]


def succeeds(method, url, body=None):
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        with direct.open(urllib.request.Request(url, body, method=method), timeout=5):
            return True
    except OSError:
        return False


class S3Server:
    """A server with one bucket, whose objects outlast its process."""

    def __init__(self, home):
        self.home = home
        self.port = free_port()
        self.console_port = free_port()
        self.process = None
        (home / BUCKET).mkdir(parents=True)

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.kill()
        shutil.rmtree(self.home)

    def start(self, secret=SECRET):
        program = shutil.which("minio") or shutil.which("minio", path=ROOT / "target/minio/bin")
        assert program, "minio is missing: micromamba create -p target/minio -c conda-forge minio-server"

        quiet = {"MINIO_UPDATE": "off", "MINIO_CALLHOME_ENABLE": "off", "MINIO_BROWSER": "off"}
        environment = os.environ | quiet | {"MINIO_ROOT_USER": KEY, "MINIO_ROOT_PASSWORD": secret}
        addresses = ["--address", f"127.0.0.1:{self.port}", "--console-address", f"127.0.0.1:{self.console_port}"]
        command = [program, "server", "--quiet", *addresses, self.home]
        self.process = Process(command, self.home.with_suffix(".log"), environment)
        self.process.wait_until("MinIO is ready", self.is_ready)

    def is_ready(self):
        return succeeds("GET", f"http://127.0.0.1:{self.port}/minio/health/cluster")

    def kill(self):
        self.process.end()

    def hang(self):
        self.process.send_signal(signal.SIGSTOP)

    def settings(self, port=None):
        """Returns how Quipu reaches the server, directly or through a relay's port."""
        return settings_for(port or self.port)

    def segments(self, prefix):
        """Returns the directories in which the server keeps objects with records, in the order of their keys."""
        return sorted(path.parent for path in (self.home / BUCKET / prefix).glob("*/segments/*/*/*/xl.meta"))
