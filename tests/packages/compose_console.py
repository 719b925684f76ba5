"""Runs docs/compose-console.yaml with podman-compose."""

import os
import urllib.request

from commands import ROOT, Container, attempt, sh, until

PROJECT = f"console{os.getpid()}"
BROKERS = [Container(f"{PROJECT}_quipu-{n}_1") for n in (1, 2, 3)]
REGISTRY = Container(f"{PROJECT}_registry_1")
ORDER = '{"type": "record", "name": "Order", "fields": [{"name": "total", "type": "long"}]}'


def page(path):
    """Returns a page of the console, or nothing while it does not answer."""
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://127.0.0.1:9080/{path}") as response:
            return response.read().decode()
    except OSError:
        return ""


def up():
    """Starts the containers. podman-compose ends with 0 even if a port is taken."""
    done = attempt("podman-compose", "-p", PROJECT, "-f", ROOT / "docs/compose-console.yaml", "up", "-d")
    running = sh("podman", "ps", "--format={{.Names}}").split()

    assert done.returncode == 0 and all(it.name in running for it in [*BROKERS, REGISTRY]), done.stderr[-3000:]


def compose_file_with_a_console_shows_a_record():
    try:
        up()
        until("the console sees all brokers", lambda: "healthy: 3 brokers" in page("overview"))

        sh("kcat", "-b", "127.0.0.1:9094", "-P", "-t", "orders", input="from the host\n")
        until("it shows the record", lambda: "from the host" in page("records?topic=orders"))

        REGISTRY.wait_until_healthy()
        registry = "--schema-registry=http://registry:8081"
        BROKERS[1].sh(f"echo '{ORDER}' | quipu schema register orders-value - {registry}")
        BROKERS[2].sh(f"""echo '{{"total": 4711}}' | quipu produce orders --encode {registry}""")
        until("it decodes a record", lambda: "4711" in page("records?topic=orders"))
        assert "orders-value" in page("schemas")
    except Exception:
        print(*(f"--- {broker.name}\n{broker.log()[-4000:]}" for broker in [*BROKERS, REGISTRY]), sep="\n")
        raise
    finally:
        attempt("podman", "rm", "--force", "--volumes", "--time=0", REGISTRY.name, *(broker.name for broker in BROKERS))
        attempt("podman", "network", "rm", "--force", f"{PROJECT}_default")
        attempt("podman", "volume", "rm", "--force", *(f"{PROJECT}_quipu_{n}_data" for n in (1, 2, 3)))
