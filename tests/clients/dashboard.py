"""Runs the queries of docs/grafana-dashboard.json and the alert rules in Prometheus, while the brokers of a cluster die."""

import json
import os
import subprocess
import sys
import time
import urllib.error
import urllib.parse
import urllib.request
from pathlib import Path

from server import Cluster, free_port

DOCS = Path(__file__).resolve().parents[2] / "docs"
PANELS = json.loads((DOCS / "grafana-dashboard.json").read_text())["panels"]
PATIENCE_S = 90

# What the panels at the top show. The topics have one partition with three replicas, and three with one.
HEALTHY = {
    "Brokers down": (0, "green"),
    "Active controllers": (1, "green"),
    "Nodes not ready": (0, "green"),
    "Offline partitions": (0, "green"),
    "Under-replicated": (0, "green"),
    "Under min ISR": (0, "green"),
}
ONE_DEAD = HEALTHY | {
    "Brokers down": (1, "red"),
    "Nodes not ready": (1, "red"),
    "Offline partitions": (1, "red"),
    "Under-replicated": (1, "red"),
}
TWO_DEAD = {
    "Brokers down": (2, "red"),
    "Active controllers": (0, "red"),
    "Nodes not ready": (3, "red"),
    "Offline partitions": (2, "red"),
    "Under-replicated": (None, "red"),
    "Under min ISR": (None, "red"),
}
ALL_DEAD = TWO_DEAD | {"Brokers down": (3, "red"), "Offline partitions": (4, "red")}


class Prometheus:
    """Scrapes these addresses in the job `quipu`, and evaluates the alert rules."""

    def __init__(self, directory, targets):
        self.address = f"127.0.0.1:{free_port()}"
        config = {
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": [str(DOCS / "prometheus-alerts.yaml")],
            "scrape_configs": [{"job_name": "quipu", "static_configs": [{"targets": targets}]}],
        }
        path = Path(directory, "prometheus.yml")
        path.write_text(json.dumps(config))

        flags = [f"--config.file={path}", f"--storage.tsdb.path={directory}/tsdb", f"--web.listen-address={self.address}"]
        self.process = subprocess.Popen(["prometheus", "--log.level=error", *flags])

    def query(self, expression):
        """Returns the series of an expression, with Grafana's variables filled in."""
        expression = expression.replace("$job", "quipu").replace("$__rate_interval", "1m")
        url = f"http://{self.address}/api/v1/query?{urllib.parse.urlencode({'query': expression})}"
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=30) as response:
            return json.load(response)["data"]["result"]

    def stat(self, panel):
        """Returns the value of a panel, and the colour that its thresholds give it."""
        series = self.query(panel["targets"][0]["expr"])
        value = float(series[0]["value"][1]) if series else None

        base, *steps = panel["fieldConfig"]["defaults"]["thresholds"]["steps"]
        reached = [step for step in steps if value is not None and value >= step["value"]]
        return value, [base, *reached][-1]["color"]

    def stats(self):
        return {panel["title"]: self.stat(panel) for panel in PANELS if panel["type"] == "stat"}

    def alerts(self):
        """Returns the names of the alerts that are pending or firing, without those about this machine's disk."""
        return {series["metric"]["alertname"] for series in self.query("ALERTS")} - {"QuipuDiskAlmostFull"}

    def empty_graphs(self):
        return [panel["title"] for panel in PANELS if panel["type"] != "stat" and not self.query(panel["targets"][0]["expr"])]


def expect(what, read, wanted):
    """Waits until `read` returns what is wanted. Ends the test if it does not."""
    end = time.monotonic() + PATIENCE_S
    while True:
        try:
            found = read()
        except urllib.error.URLError as error:
            found = error

        if found == wanted:
            print(f"ok   {what}")
            return
        if time.monotonic() > end:
            print(f"FAIL {what}: expected {wanted}, found {found}")
            sys.exit(1)
        time.sleep(0.2)


def fill(cluster):
    """Creates the topics and a record. Broker 1, which dies last, leads the replicated partition."""

    def quipu(line):
        command = [cluster.servers[0].binary, *line.split(), "--bootstrap-server", cluster.bootstrap]
        subprocess.run(command, input=b"one order\n", stdout=subprocess.DEVNULL, check=True, timeout=PATIENCE_S)

    quipu("kafka kafka-topics --create --topic orders --replica-assignment 1:2:3")
    quipu("kafka kafka-topics --create --topic lone --replica-assignment 1,2,3")
    quipu("produce orders")


def main():
    cluster = Cluster(os.environ["SERVER"])
    targets = [f"127.0.0.1:{free_port()}" for _ in cluster.servers]
    for server, target in zip(cluster.servers, targets, strict=True):
        server.configs.append(f"quipu.http.listen={target}")

    prometheus = Prometheus(cluster.directory, targets)
    try:
        cluster.start()
        ready = [cluster.servers[0].binary, "kafka", "cub", "kafka-ready", "3", str(PATIENCE_S), "-b", cluster.bootstrap]
        subprocess.run(ready, check=True)
        fill(cluster)

        expect("the dashboard is green for a healthy cluster", prometheus.stats, HEALTHY)
        expect("no alert is raised for a healthy cluster", prometheus.alerts, set())
        empty = ["Consumer lag", "Age of the restore point"]
        expect("every graph has data, but for those of groups and of a bucket", prometheus.empty_graphs, empty)

        cluster.servers[2].kill()
        expect("the dashboard shows one dead broker", prometheus.stats, ONE_DEAD)
        alerts = {"QuipuNodeDown", "QuipuBrokerFenced", "QuipuPartitionsOffline", "QuipuPartitionsUnderReplicated"}
        # The broker is a voter too. These two may come last, and the set is only stable with them.
        alerts |= {"QuipuVoterSilent", "QuipuQuorumMargin"}
        expect("alerts are raised for one dead broker", prometheus.alerts, alerts)

        cluster.servers[1].kill()
        expect("the dashboard shows offline partitions without a quorum", prometheus.stats, TWO_DEAD)
        alerts = {"QuipuNodeDown", "QuipuNodeNotReady", "QuipuNoActiveController"}
        expect("alerts are raised without a quorum", lambda: prometheus.alerts() & alerts, alerts)

        cluster.servers[0].kill()
        expect("the dashboard shows that all brokers are dead", prometheus.stats, ALL_DEAD)
    finally:
        prometheus.process.kill()
        prometheus.process.wait()
        cluster.clean()


if __name__ == "__main__":
    main()
