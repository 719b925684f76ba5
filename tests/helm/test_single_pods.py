"""Pods that need no port twice, and so listen on all addresses, exactly as they are rendered."""

import json

import chart
import pytest
from chart import TRIAL, Refused, merged
from namespace import Namespace

WITH_ZONES = merged(TRIAL, {"zones": {"enabled": True}})


@pytest.fixture
def namespace(tmp_path, root):
    with Namespace(tmp_path, root) as namespace:
        namespace.shares_ports = False
        yield namespace


def start_alone(namespace, objects, pod):
    """Starts one pod of the StatefulSet, and no other."""
    namespace.objects = objects
    namespace.config_maps = {one["metadata"]["name"]: one["data"] for one in objects.values() if one["kind"] == "ConfigMap"}
    return namespace.start(pod, objects["StatefulSet/quipu"]["spec"]["template"])


def test_trial_with_the_longest_names_keeps_its_records_and_cannot_grow(namespace):
    namespace.release, namespace.name = "q" * 52, "n" * 63
    values = merged(TRIAL, {"console": {"enabled": True}, "registry": {"enabled": True, "replicas": 1}})

    namespace.upgrade(values)
    namespace.broker().exec("quipu topic create orders && echo apple | quipu produce orders")
    assert "apple" in namespace.pods[f"{namespace.release}-console-0"].request(9080, "/records?topic=orders")[1]

    with pytest.raises(Refused, match="is a trial.*Set replicas=1"):
        namespace.guard(values | {"replicas": 4})

    namespace.uninstall()
    namespace.upgrade(values)
    assert "apple" in namespace.broker().exec("quipu consume orders --exit-at-end")


def test_listed_node_gives_the_rack(namespace):
    namespace.labels_pods = False
    namespace.upgrade(merged(WITH_ZONES, {"zones": {"nodes": {"east": ["other", "node-*"], "west": ["spare-*"]}}}))

    (broker,) = json.loads(namespace.broker().exec("quipu cluster info --format json"))["brokers"]
    assert broker["rack"] == "east"


@pytest.mark.parametrize(
    ("nodes", "message"),
    [({}, "zone of node node-0 is unknown"), ({"east": ["node-*"], "west": ["node-0"]}, "in both east and west")],
    ids=["unlisted", "listed twice"],
)
def test_broker_without_one_zone_does_not_start(namespace, nodes, message):
    namespace.labels_pods = False

    with pytest.raises(ChildProcessError, match=message):
        namespace.upgrade(merged(WITH_ZONES, {"zones": {"nodes": nodes}}))


@pytest.mark.parametrize("pod", ["quipu-0", "quipu-3"])
@pytest.mark.parametrize("source", ["chart", "plain manifest"])
def test_pod_without_a_quorum_is_live_and_not_ready(namespace, source, pod):
    plain = chart.by_name(chart.parse(chart.PLAIN_MANIFEST.read_text()))
    broker = start_alone(namespace, namespace.render(TRIAL | {"replicas": 4}) if source == "chart" else plain, pod)

    broker.wait_until("it misses the quorum", lambda: broker.passes("livenessProbe") and "quorum" in why_not_ready(broker))
    assert not broker.passes("readinessProbe")


def why_not_ready(broker):
    return broker.request(9404, "/health/ready")[1]
