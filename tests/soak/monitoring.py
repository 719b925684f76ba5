"""A Prometheus that scrapes the brokers, and evaluates the shipped alert rules with shorter durations."""

import json
import pathlib
import re
import urllib.parse
import urllib.request
from typing import NamedTuple

from launcher import Process, free_port

RULES = pathlib.Path(__file__).resolve().parents[2] / "docs/prometheus-alerts.yaml"

# With the shipped durations, a single outage would take a sixth of the hour.
SPEEDUP = 12
SCRAPE_INTERVAL = "2s"

UNIT_SECONDS = {"s": 1, "m": 60, "h": 3600}
DURATION = re.compile(r"(?:(?<=\bfor: )|(?<=\[))(\d+)([smh])(?=[\]\n])")


class Alert(NamedTuple):
    name: str
    # Empty for an alert about the whole cluster.
    instance: str = ""

    def __str__(self) -> str:
        return f"{self.name}({self.instance})" if self.instance else self.name


def scaled(rules: str) -> str:
    """Returns the rules with each `for` and each range divided by SPEEDUP."""
    return DURATION.sub(lambda found: f"{int(found[1]) * UNIT_SECONDS[found[2]] * 1000 // SPEEDUP}ms", rules)


class Monitoring:
    def __init__(self, work: pathlib.Path):
        self.home = work / "prometheus"
        self.home.mkdir()
        self.address = f"127.0.0.1:{free_port()}"

        job = {
            "job_name": "quipu",
            "scheme": "https",
            "tls_config": {"ca_file": str(work / "ca.crt")},
            "file_sd_configs": [{"files": ["targets.json"], "refresh_interval": "5s"}],
        }
        config = {
            "global": {"scrape_interval": SCRAPE_INTERVAL, "evaluation_interval": SCRAPE_INTERVAL},
            "rule_files": ["alerts.yaml"],
            "scrape_configs": [job],
        }
        (self.home / "prometheus.yml").write_text(json.dumps(config))
        (self.home / "alerts.yaml").write_text(scaled(RULES.read_text()))

        flags = [f"--config.file={self.home}/prometheus.yml", f"--storage.tsdb.path={self.home}/data"]
        self.process = Process(["prometheus", *flags, f"--web.listen-address={self.address}"], self.home / "prometheus.log")
        self.process.wait_until("Prometheus is ready", lambda: "Server is ready" in self.process.log())
        self.instances: set[str] = set()

    def scrape(self, ports: dict[str, int]) -> None:
        """Replaces the targets, which are given by the names of their instances."""
        targets = [{"targets": [f"127.0.0.1:{port}"], "labels": {"instance": name}} for name, port in ports.items()]

        draft = self.home / "targets.draft"
        draft.write_text(json.dumps(targets))
        draft.replace(self.home / "targets.json")
        self.instances = set(ports)

    def firing(self) -> set[Alert]:
        return self.alerts('ALERTS{alertstate="firing"}')

    def fired_within(self, seconds: float) -> set[Alert]:
        return self.alerts(f'count_over_time(ALERTS{{alertstate="firing"}}[{int(seconds) + 1}s])')

    def problems(self, with_pending: bool = False) -> list[str]:
        """Returns the active alerts, and the brokers about which Prometheus could raise none."""
        alerts = self.alerts("ALERTS") if with_pending else self.firing()
        scraped = {labels["instance"] for labels in self.query("up == 1")}

        unscraped = [f"{name} is not scraped" for name in sorted(self.instances - scraped)]
        return [f"{alert} is active" for alert in sorted(alerts)] + unscraped

    def alerts(self, expression: str) -> set[Alert]:
        return {Alert(labels["alertname"], labels.get("instance", "")) for labels in self.query(expression)}

    def query(self, expression: str) -> list[dict[str, str]]:
        """Returns the labels of each series."""
        url = f"http://{self.address}/api/v1/query?{urllib.parse.urlencode({'query': expression})}"

        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=60) as response:
            return [series["metric"] for series in json.load(response)["data"]["result"]]
