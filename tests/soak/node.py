"""One broker with its config file, its two disks, and the relay that delays its links."""

import os
import pathlib

import disks
import network
from cloud import slow_disk
from launcher import Process, accepts, free_port

SYNC_MS = 5
DISK_MB_S = 100
ROUND_TRIP_MS = 20

# The broker keeps up to a quarter of this many segments open. The limit is low, so that a long run reaches it.
OPEN_FILES = 1024


class Node:
    def __init__(self, work: pathlib.Path, node_id: int, rack: str):
        self.id = node_id
        self.rack = rack
        self.name = f"broker-{node_id}"
        self.work = work
        self.home = work / self.name

        self.port = free_port()
        self.http_port = free_port()
        self.peer_port = free_port()
        self.relay_port = free_port()
        self.peer_address = f"127.0.0.1:{self.relay_port}"

        self.disks = [self.home / "disk-1", self.home / "disk-2"]
        for disk in self.disks:
            disks.mount(disk)

        self.prefix = [*network.mark_connections(node_id), "prlimit", f"--nofile={OPEN_FILES}"]
        route = f"{self.relay_port}:{self.peer_port}"
        self.relay = Process([work / "relay", ROUND_TRIP_MS * 1000, route], self.home / "relay.log")
        self.process: Process | None = None

    def configure(self, settings: list[str]) -> None:
        """Writes the config file, with the settings of this broker before the given ones."""
        own = [
            f"node.id={self.id}",
            f"broker.rack={self.rack}",
            f"log.dirs={','.join(str(disk / 'quipu') for disk in self.disks)}",
            f"listeners=SASL_SSL://127.0.0.1:{self.port}",
            f"quipu.http.listen=127.0.0.1:{self.http_port}",
            f"quipu.peer.listen=127.0.0.1:{self.peer_port}",
        ]
        (self.home / "server.properties").write_text("\n".join([*own, *settings]) + "\n")

    def start(self, binary: str) -> None:
        command = [*self.prefix, binary, "serve", "--config", self.home / "server.properties"]
        self.process = Process(command, self.home / "broker.log", os.environ | slow_disk(self.work, SYNC_MS, DISK_MB_S))
        self.process.wait_until(f"{self.name} listens", lambda: accepts(self.http_port))

        if "slow_sync.so" not in pathlib.Path(f"/proc/{self.process.pid}/maps").read_text():
            raise RuntimeError(f"{binary} is linked statically, so its syncs cannot be delayed")

    def stop(self) -> None:
        assert self.process
        process = self.process
        self.process = None

        if code := process.stop():
            raise RuntimeError(f"{self.name} ended with {code} after SIGTERM:\n{process.last_lines()}")

    def kill(self) -> None:
        if self.process:
            self.process.end()
        self.process = None

    def remove(self) -> None:
        """Ends the processes, and keeps the files."""
        self.kill()
        self.relay.end()

        for disk in self.disks:
            disks.unmount(disk)

    def log(self) -> str:
        return (self.home / "broker.log").read_text(errors="replace")

    def segments(self, topic: str, partition: int) -> list[pathlib.Path]:
        """Returns the segments of a replica in order, or none if this broker lacks it."""
        found = [path for disk in self.disks for path in disk.glob(f"quipu/{topic}-{partition}-*/*.log")]

        # The directories of removed, outdated and moving logs have a suffix.
        return sorted(path for path in found if not path.parent.suffix)
