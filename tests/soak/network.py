"""Cuts the connections of a broker by dropping their packets, inside the network namespace of the run."""

import contextlib
import pathlib
import subprocess
from collections.abc import Iterator

FIRST_GROUP_ID = 20_000


def set_up() -> None:
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True, timeout=60)

    # A relay connects to its broker for one client at a time, so a long attempt would prolong a cut.
    pathlib.Path("/proc/sys/net/ipv4/tcp_syn_retries").write_text("2")


def mark_connections(node: int) -> list[str]:
    """Returns the prefix of a broker's command. All brokers have one address, so their group ids tell their connections apart."""
    group_id = str(FIRST_GROUP_ID + node)

    iptables("--append", "OUTPUT", "-m", "owner", "--gid-owner", group_id, "-j", "CONNMARK", "--set-mark", str(node))
    return ["setpriv", "--regid", group_id, "--clear-groups"]


@contextlib.contextmanager
def cut(node: int, spared_ports: list[int]) -> Iterator[None]:
    """Drops the packets of a broker's connections in both directions, except those of some ports."""
    rule = ["INPUT", "-p", "tcp", "-m", "connmark", "--mark", str(node)]
    if spared_ports:
        rule += ["-m", "multiport", "!", "--ports", ",".join(map(str, spared_ports))]

    iptables("--append", *rule, "-j", "DROP")
    try:
        yield
    finally:
        iptables("--delete", *rule, "-j", "DROP")


def iptables(*words: str) -> None:
    subprocess.run(["iptables", *words], check=True, timeout=60)
