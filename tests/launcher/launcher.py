"""Starts the broker processes of tests and benchmarks, and reserves their ports.

A port belongs to this process until it ends, also while its broker is down. A process reserves a block of TCP ports by binding
the first one for UDP. src/addresses.rs follows the same rule with the same numbers, so all suites can run at the same time.
"""

import errno
import os
import pathlib
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Iterable, Mapping
from typing import TypeVar

T = TypeVar("T")

# Below the ports that systems assign to outgoing connections, so that no connection gets the port of a broker that is down.
PORTS = range(10_000, 19_000)
BLOCK = 50

# From a port for clients to the port for brokers in `quipu dev`.
PEER_DISTANCE = 10_000

# Long enough for a machine that compiles meanwhile.
PATIENCE_S = 120


class Reserved:
    """The blocks of ports of one owner."""

    def __init__(self) -> None:
        self.locks: list[socket.socket] = []
        self.unused = range(0)
        self.mutex = threading.Lock()

    def take(self, count: int = 1) -> int:
        """Returns the first of some consecutive ports. They and the ports 10,000 above them are free."""
        with self.mutex:
            while True:
                while len(self.unused) < count:
                    self.reserve_block()

                ports = self.unused[:count]
                self.unused = self.unused[count:]
                if all(is_free(port) and is_free(port + PEER_DISTANCE) for port in ports):
                    return ports[0]

    def reserve_block(self) -> None:
        lock = socket.socket(type=socket.SOCK_DGRAM)
        self.locks.append(lock)

        # Processes begin at different blocks, to avoid clients that an earlier run has left.
        blocks = PORTS[::BLOCK]
        start = os.getpid() % len(blocks)

        for first in [*blocks[start:], *blocks[:start]]:
            try:
                lock.bind(("127.0.0.1", first))
            except OSError:
                continue
            self.unused = range(first, first + BLOCK)
            return
        raise RuntimeError(f"all ports in {PORTS} are reserved")

    def release(self) -> None:
        """Gives all ports back. A suite that starts thousands of brokers would use them up."""
        self.unused = range(0)
        while self.locks:
            self.locks.pop().close()


free_port = Reserved().take


def is_free(port: int) -> bool:
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError as error:
            return error.errno != errno.EADDRINUSE
    return True


def accepts(port: int) -> bool:
    """Returns whether a connection is accepted."""
    try:
        socket.create_connection(("127.0.0.1", port), 1).close()
    except OSError:
        return False
    return True


class Process(subprocess.Popen[bytes]):
    """A process that appends all its output to a file. `environment` replaces that of the test."""

    def __init__(self, command: Iterable[object], log_path: str | pathlib.Path, environment: Mapping[str, str] | None = None):
        self.command = [str(word) for word in command]
        self.log_path = pathlib.Path(log_path)
        self.environment = environment

        with open(log_path, "ab") as log:
            super().__init__(self.command, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def again(self) -> "Process":
        """Starts the same command, once this process has ended."""
        return Process(self.command, self.log_path, self.environment)

    def is_running(self) -> bool:
        return self.poll() is None

    def wait_until(self, what: str, attempt: Callable[[], T], seconds: float = PATIENCE_S) -> T:
        """Returns the first true result. Raises an error if the process ends before, or if it takes too long."""
        begin = time.monotonic()

        while True:
            # In this order, the attempt sees the last output of a process that has ended.
            code = self.poll()
            if result := attempt():
                return result

            waited = time.monotonic() - begin
            if code is not None:
                raise ChildProcessError(f"the server ended with {code} before {what}:\n{self.last_lines()}")
            if waited > seconds:
                raise TimeoutError(f"waited {seconds} s in vain until {what}:\n{self.last_lines()}")

            # The benchmark measures starts with this wait, to about one percent.
            time.sleep(0.0005 + waited / 100)

    def printed(self, name: str) -> str:
        """Waits for a line of the banner, and returns its first value."""

        def find() -> list[str]:
            whole_lines = self.log().split("\n")[:-1]
            return [line.split()[1] for line in whole_lines if line.startswith(name + " ")]

        return self.wait_until(f"it prints its {name}", find)[0]

    def stop(self, seconds: float = PATIENCE_S) -> int:
        """Ends the process with SIGTERM, and returns its exit code."""
        self.terminate()
        try:
            return self.wait(seconds)
        except subprocess.TimeoutExpired:
            self.end()
            raise TimeoutError(f"the server did not end within {seconds} s of SIGTERM:\n{self.last_lines()}") from None

    def end(self) -> None:
        """Ends the process with kill -9, if it is running."""
        self.kill()
        self.wait()

    def log(self) -> str:
        return self.log_path.read_text(errors="replace")

    def last_lines(self) -> str:
        return "".join(self.log().splitlines(keepends=True)[-40:])


class Layout:
    """The ports and directories of brokers 1, 2, 3..."""

    def __init__(self, home: pathlib.Path, count: int):
        self.home = home
        self.count = count
        self.ports = [free_port() for _ in range(count)]
        self.peers = [free_port() for _ in range(count)]
        self.address = ",".join(f"127.0.0.1:{port}" for port in self.ports)
        self.voters = ",".join(f"{node}@127.0.0.1:{port}" for node, port in enumerate(self.peers, 1))

    def serve(self, binary: str, node: int, settings: Iterable[str], membership: list[str] | None = None) -> list[str]:
        """Returns the command of a broker. All brokers vote, unless `membership` has other flags."""
        command = serve(binary, [f"listeners=127.0.0.1:{self.ports[node - 1]}", *settings])
        command += ["--node-id", str(node), "--data-dir", str(self.home / str(node))]

        if self.count > 1:
            command += ["--peer-listen", f"127.0.0.1:{self.peers[node - 1]}", *(membership or ["--voters", self.voters])]
        return command


def serve(binary: str, settings: Iterable[str]) -> list[str]:
    """Returns the command of a broker with these `name=value` settings. The last one of a name counts."""
    return [binary, "serve", *(f"--set={setting}" for setting in settings)]
