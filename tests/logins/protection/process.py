"""Runs one broker, and reads what it says about its settings."""

import collections
import pathlib
import re
import shutil
import socket
import subprocess
import tempfile
import time

from server import free_port
from wire import PATIENCE_S

from protection.sources import flags

# The ports are open, and the log has said all about the settings. A node without a controller prints no banner.
LISTENING = re.compile("^listening |listening for other brokers", re.MULTILINE)
PORT_IS_TAKEN = re.compile("another process listens|Address already in use")
WITHOUT_EFFECT = re.compile("without effect|no effect|ignored")


class Broker:
    """A broker with `base` as flags, and `settings` from a source. `{NAME}` in a value stands for a port."""

    binary = None
    provider_port = None

    def __init__(self, base, settings=None, source=flags, ports=None):
        self.base, self.settings, self.source = base, settings or {}, source
        self.home = pathlib.Path(tempfile.mkdtemp(dir=".")).resolve()

        # The test can act as another node here.
        self.mock = socket.create_server(("127.0.0.1", 0))
        self.known_ports = {"provider": self.provider_port, "mock": self.mock.getsockname()[1], **(ports or {})}

    def __enter__(self):
        # Another program may take a port between its choice and the start.
        for _ in range(5):
            self.start()
            if not PORT_IS_TAKEN.search(self.errors()):
                break
        return self

    def __exit__(self, *_):
        self.kill()
        self.mock.close()
        shutil.rmtree(self.home)

    def start(self):
        self.ports = collections.defaultdict(free_port, self.known_ports)
        base = {name: value for name, value in self.base.items() if name not in self.settings}
        base_flags, _ = flags(self.with_ports(base), self.home)
        arguments, variables = self.source(self.with_ports(self.settings), self.home)

        command = [self.binary, "serve", f"--data-dir={self.home}/data", "--log-level=trace", *base_flags, *arguments]
        with open(self.home / "log", "w") as log:
            self.process = subprocess.Popen(command, env=variables, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

        deadline = time.monotonic() + PATIENCE_S
        while self.is_running() and not LISTENING.search(self.log()):
            if time.monotonic() > deadline:
                self.kill()
                raise TimeoutError(f"the broker neither starts nor ends:\n{self.log()}")
            time.sleep(0.01)

    def with_ports(self, settings):
        return {name: value.format_map(self.ports) for name, value in settings.items()}

    def kill(self):
        self.process.kill()
        self.process.wait()

    def is_running(self):
        return self.process.poll() is None

    def log(self):
        return (self.home / "log").read_text(errors="replace")

    def errors(self):
        """Returns the reasons for a refused start."""
        return "\n".join(line for line in self.log().splitlines() if line.startswith("error:"))

    def calls_ignored(self, name):
        """Returns whether the log says that a setting has no effect."""
        return any(names(line, name) for line in self.log().splitlines() if WITHOUT_EFFECT.search(line))


def names(text, name):
    """Returns whether a text has exactly this name, as a setting or as a variable."""
    text, name = (re.sub("[-_]+", ".", words.lower()) for words in (text, name))

    return bool(re.search(rf"(?<![\w.])(kafka\.(cfg\.)?)?{re.escape(name)}(?!\.?\w)", text))
