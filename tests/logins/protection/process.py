"""Runs one broker, and reads what it says about its settings."""

import collections
import pathlib
import re
import shutil
import socket
import tempfile

from launcher import Process, Reserved
from wire import PATIENCE_S

from protection.sources import flags

# The ports are open, and the log has said all about the settings. A node without a controller prints no banner.
LISTENING = re.compile("^listening |listening for other brokers", re.MULTILINE)
WITHOUT_EFFECT = re.compile("without effect|no effect|ignored")


class Broker:
    """A broker with `base` as flags, and `settings` from a source. `{NAME}` in a value stands for a port."""

    binary = None
    provider_port = None

    def __init__(self, base, settings=None, source=flags, ports=None):
        self.base, self.settings, self.source = base, settings or {}, source
        self.home = pathlib.Path(tempfile.mkdtemp(dir=".")).resolve()

        # The test can act as another node here. Clients of other suites may still call a port that the system chooses.
        self.reserved = Reserved()
        self.mock = socket.create_server(("127.0.0.1", self.reserved.take()))
        known_ports = {"provider": self.provider_port, "mock": self.mock.getsockname()[1], **(ports or {})}

        self.reserved = Reserved()
        self.ports = collections.defaultdict(self.reserved.take, known_ports)

    def __enter__(self):
        base = {name: value for name, value in self.base.items() if name not in self.settings}
        base_flags, _ = flags(self.with_ports(base), self.home)
        arguments, variables = self.source(self.with_ports(self.settings), self.home)

        command = [self.binary, "serve", f"--data-dir={self.home}/data", "--log-level=trace", *base_flags, *arguments]
        # The mock of a store answers only during a probe, so the start must not wait for it.
        command += ["--new-cluster"] if "quipu.remote.storage.url" in self.base else []
        self.process = Process(command, self.home / "log", variables)

        try:
            self.process.wait_until("it starts or ends", self.is_settled, PATIENCE_S)
        except TimeoutError:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.process.end()
        self.mock.close()
        self.reserved.release()
        shutil.rmtree(self.home)

    def is_settled(self):
        return not self.is_running() or LISTENING.search(self.log())

    def with_ports(self, settings):
        return {name: value.format_map(self.ports) for name, value in settings.items()}

    def is_running(self):
        return self.process.is_running()

    def log(self):
        return self.process.log()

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
