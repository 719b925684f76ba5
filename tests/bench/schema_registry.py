"""The schema registry with up to 50,000 schemas: its start, its memory, and its lookups beside the broker's health check."""

import contextlib
import json
import pathlib
import re
import shutil
import statistics
import subprocess
import time
import urllib.request

from brokers import free_port

COUNTS = [0, 12_500, 25_000, 50_000]
VERSIONS = 5
STARTS = 3
SECONDS = 5
# wrk asks for a random one of so many ids.
RANDOM_ID = 'request = function() return wrk.format("GET", "/schemas/ids/" .. math.random(%d)) end'


def schema(number):
    """Returns a record of twelve fields, with about 750 bytes."""
    fields = [{"name": f"field_{at}", "type": ["null", "string"], "default": None} for at in range(12)]
    record = {"type": "record", "name": f"Event{number}", "namespace": "com.example.shop", "fields": fields}
    return json.dumps(record, separators=(",", ":"))


def line(number):
    place = {"subject": f"events-{number // VERSIONS}-value", "version": 1 + number % VERSIONS}
    key = json.dumps({"keytype": "SCHEMA", **place, "magic": 1}, separators=(",", ":"))
    return f"{key}\t{json.dumps({**place, 'id': number + 1, 'schema': schema(number), 'deleted': False})}\n"


def is_ready(url):
    with contextlib.suppress(OSError), urllib.request.urlopen(url + "/health/ready"):
        return True
    return False


@contextlib.contextmanager
def registry(binary, address):
    """Yields its URL, the milliseconds until it was ready, and the memory that it does not share with the binary."""
    url = f"http://127.0.0.1:{free_port()}"
    began = time.perf_counter()

    with subprocess.Popen([binary, "schema-registry", "-b", address, "--listen", url[7:]], stdout=subprocess.PIPE) as process:
        try:
            process.stdout.readline()
            while not is_ready(url):
                assert time.perf_counter() - began < 60, "the registry is not ready"
            took_ms = (time.perf_counter() - began) * 1000

            status = pathlib.Path(f"/proc/{process.pid}/status").read_text()
            yield url, took_ms, int(re.search(r"RssAnon:\s*(\d+)", status)[1]) * 1024
        finally:
            process.terminate()


def rate(url, *flags):
    command = ["wrk", "-t1", "-c16", f"-d{SECONDS}s", *flags, url]
    shown = subprocess.run(command, check=True, capture_output=True, text=True).stdout
    assert "Non-2xx" not in shown, shown
    return {"requests/s": float(re.search(r"Requests/sec:\s*([\d.]+)", shown)[1])}


def measure(args, work, make_broker):
    health = f"127.0.0.1:{free_port()}"

    with make_broker(f"quipu.http.listen={health}") as brokers:
        address = f"127.0.0.1:{brokers.ports[0]}"

        def quipu(*words, text=""):
            subprocess.run([args.binary, *words, "-b", address], input=text, text=True, check=True, capture_output=True)

        quipu("topic", "create", "_schemas", "--config=cleanup.policy=compact")
        for first, count in zip([0, *COUNTS], COUNTS, strict=False):
            quipu("produce", "_schemas", "-K", "\\t", "--max-bytes=10000", text="".join(map(line, range(first, count))))
            yield f"registry: start with {count:,} schemas", starts(args.binary, address, count)

        if shutil.which("wrk"):
            script = work / "random-id.lua"
            script.write_text(RANDOM_ID % COUNTS[-1])
            with registry(args.binary, address) as (url, *_):
                yield "registry: schema by its id", rate(url, f"-s{script}")
                yield "registry: latest version of a subject", rate(f"{url}/subjects/events-7-value/versions/latest")
            yield "the broker's /health/ready", rate(f"http://{health}/health/ready")


def starts(binary, address, count):
    runs = []
    for _ in range(STARTS):
        with registry(binary, address) as (_, *figures):
            runs.append(figures)

    took_ms, memory = map(statistics.median, zip(*runs, strict=True))
    return {"ready ms": took_ms, "memory MB": memory / 1e6, "text MB": sum(len(schema(n)) for n in range(count)) / 1e6}
