"""Checks that a real server's /metrics has every metric and label that docs/prometheus-alerts.yaml uses."""

import http.client
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from server import Server, free_port, make_certificates

RULES = Path(__file__).resolve().parents[2] / "docs" / "prometheus-alerts.yaml"
MANUAL = RULES.parent / "reference" / "problems.md"
# Prometheus adds these labels to every series, and makes the metric `up` itself.
TARGET_LABELS = {"job", "instance"}
# Every other word of an expression that is no function or label counts as a metric.
KEYWORDS = {"and", "or", "unless", "sum", "min", "max"}

EXPRESSION = re.compile(r"^( +)expr: (?:>-)?(.*(?:\n\1 .*)*)", re.MULTILINE)
GROUPING = re.compile(r"\b(?:by|on) \(([^)]*)\)")
SELECTOR = re.compile(r"\b([a-z_][a-z0-9_]*)\b(?!\()(?:\{([^}]*)\})?")
LABEL = re.compile(r'(\w+)(?:=~|!~|!=|=)"[^"]*"')

# The names of the labels of each metric.
Metrics = dict[str, set[str]]


def scrape(binary: str) -> str:
    """Returns /metrics of a broker that has a certificate, a topic and a group, since some series exist only then."""
    http_port = free_port()
    server = Server(binary, [f"quipu.http.listen=127.0.0.1:{http_port}"])
    try:
        certificates = make_certificates(server.directory)
        server.configs += [
            f"listeners=PLAINTEXT://{server.bootstrap},SSL://127.0.0.1:{free_port()}",
            f"ssl.keystore.location={certificates}/broker.pem",
        ]
        server.start()

        for words in (["produce", "orders"], ["consume", "orders", "--group", "billing", "--count", "1"]):
            command = [server.binary, *words, "--bootstrap", server.bootstrap]
            subprocess.run(command, input=b"one order\n", capture_output=True, check=True, timeout=60)

        connection = http.client.HTTPConnection("127.0.0.1", http_port, timeout=30)
        connection.request("GET", "/metrics")
        return connection.getresponse().read().decode()
    finally:
        server.clean()


def parse_metrics(page: str) -> Metrics:
    """Returns the metrics that Prometheus has after it has scraped the page."""
    metrics = {"up": set(TARGET_LABELS)}
    for name, labels in re.findall(r"^(\w+)(\{.*\})? ", page, re.MULTILINE):
        metrics.setdefault(name, set(TARGET_LABELS)).update(LABEL.findall(labels))
    return metrics


def problems(rule: str, metrics: Metrics) -> Iterator[str]:
    """Yields a sentence for each metric or label that the rule uses and the server lacks, and for a missing remedy."""
    if not re.search(r"^ +action: \S", rule, re.MULTILINE):
        yield "it has no action"

    found = EXPRESSION.search(rule)
    expression = found[2] if found else ""
    groupings = [set(re.findall(r"\w+", labels)) for labels in GROUPING.findall(expression)]
    selectors = [(name, matchers) for name, matchers in SELECTOR.findall(GROUPING.sub("", expression)) if name not in KEYWORDS]
    if not selectors:
        yield "it has no expression with a metric"

    quoted = set(re.findall(r"\$labels\.(\w+)", rule))
    for kept in groupings:
        for label in sorted(quoted - kept):
            yield f"its text uses the label {label}, which its expression drops"

    for name, matchers in selectors:
        if name not in metrics:
            yield f"there is no metric {name}"
            continue
        for label in sorted(quoted.union(LABEL.findall(matchers), *groupings) - metrics[name]):
            yield f"{name} has no label {label}"


def main() -> int:
    page = scrape(os.environ["SERVER"])
    metrics = parse_metrics(page)

    codes = re.findall(r"^\| `(\w+)` \| (?:critical|warning|note) \|", MANUAL.read_text(), re.MULTILINE)
    missing = [code for code in codes if f'quipu_problems{{code="{code}"' not in page]
    failed = bool(missing) or not codes
    print(f"FAIL no series for the codes {missing}" if failed else "ok   each code of the manual has a series")
    for rule in RULES.read_text().split("- alert: ")[1:]:
        name = rule.split()[0]
        if wrong := list(problems(rule, metrics)):
            failed = True
            print(f"FAIL the alert {name}: {'; '.join(wrong)}")
        else:
            print(f"ok   the alert {name} uses metrics and labels that exist")
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
