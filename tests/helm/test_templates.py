"""What helm renders and what it refuses. No container runs here."""

import shutil

import chart
import kubernetes_validate
import pytest
from chart import EVERYTHING, PRODUCTION, TRIAL, Refused, helm, merged, render

OPEN_TRIAL = merged(TRIAL, {"console": {"enabled": True}, "registry": {"enabled": True}})
UNUSUAL = merged(
    merged(EVERYTHING, *chart.parse(chart.example(chart.REFERENCE, "spare-node"))),
    {
        "replicas": 7,
        "voters": 5,
        "image": {"repository": "localhost:5000/quipu", "tag": "1.0.1", "pullSecrets": ["pull"]},
        "storage": {"className": "fast"},
        "remoteStorage": {"secret": ""},
        "console": {"url": "https://ops.example/kafka", "readOnly": True},
        "serviceAccountName": "quipu",
        "podAnnotations": {"restarted": "1"},
        "nodeSelector": {"pool": "kafka"},
        "tolerations": [{"key": "kafka", "operator": "Exists"}],
    },
)
VALUES = {"production": PRODUCTION, "everything": EVERYTHING, "trial": OPEN_TRIAL, "unusual": UNUSUAL}

REFUSALS = [
    ({"replica": 5}, "replica"),
    ({"security": {"tls": False}}, "tls"),
    ({"replicas": 0}, "replicas"),
    ({"replicas": 2}, "the cluster has 3 voters"),
    ({"voters": 4}, "voters"),
    ({"voters": 5}, "the cluster has 5 voters"),
    ({"storage": {"size": "100GB"}}, "size"),
    ({"image": {"repository": ""}}, "set image.repository"),
    ({"image": {"repository": "registry.example/quipu:1.0.0"}}, "repository"),
    ({"security": {"enabled": "false"}}, "enabled"),
    ({"security": {"usersSecret": ""}}, "set security.tlsSecret and security.usersSecret"),
    ({"console": {"enabled": True}}, "set console.tlsSecret"),
    ({"registry": {"enabled": True}}, "set registry.tlsSecret"),
    ({"remoteStorage": {"url": ""}}, "without a restore point"),
    ({"remoteStorage": {"url": "file:///tmp/bucket"}}, "url"),
    ({"remoteStorage": {"secret": ""}}, "set remoteStorage.secret"),
    ({"metrics": {"alerts": True}}, "needs metrics.podMonitor"),
    ({"config": {"log": {"retention": {"hours": 1}}}}, "config"),
    ({"config": {"log.dirs": "/tmp"}}, "the chart decides log.dirs"),
    ({"config": {"broker.rack": "a"}}, "the chart decides broker.rack"),
]


@pytest.fixture(scope="module")
def everything():
    return render(EVERYTHING)


def server_properties(objects):
    return dict(line.split("=", 1) for line in objects["ConfigMap/quipu"]["data"]["server.properties"].splitlines())


def validate(objects):
    for one in objects:
        # The schemas of the Prometheus Operator are not among those of Kubernetes.
        if not one["apiVersion"].startswith("monitoring.coreos.com/"):
            kubernetes_validate.validate(one, "1.27", strict=True)


@pytest.mark.parametrize("name", VALUES)
def test_chart_passes_lint_and_the_schemas_of_kubernetes(name):
    helm("lint", "--strict", chart.CHART, values=VALUES[name])
    validate(render(VALUES[name]).values())


def test_manifests_of_the_manual_pass_the_schemas_of_kubernetes():
    validate(chart.parse(chart.PLAIN_MANIFEST.read_text()))
    validate(chart.parse(chart.example(chart.REFERENCE, "quipu-restore")))


@pytest.mark.parametrize(("changes", "message"), REFUSALS, ids=str)
def test_wrong_value_is_refused(changes, message):
    with pytest.raises(Refused, match=message):
        render(merged(PRODUCTION, changes))


@pytest.mark.parametrize("release", ["q" * 53, "my.quipu", "1st"])
def test_release_name_that_kubernetes_cannot_use_is_refused(release):
    with pytest.raises(Refused, match="at most 52 characters"):
        render(PRODUCTION, release=release)


def test_longest_names_fit():
    objects = render(EVERYTHING, release="q" * 52, namespace="n" * 63)

    assert all(len(one["metadata"]["name"]) <= 63 for one in objects.values())


def test_defaults_are_for_production(everything):
    brokers = everything["StatefulSet/quipu"]["spec"]
    properties = server_properties(everything)

    assert brokers["replicas"] == 4
    assert not [name for name in properties if "replica" in name], "the brokers' defaults apply"
    assert set(brokers["persistentVolumeClaimRetentionPolicy"].values()) == {"Retain"}
    assert everything["PodDisruptionBudget/quipu"]["spec"]["maxUnavailable"] == 1


def test_voters_must_spread_over_zones(everything):
    constraints = everything["StatefulSet/quipu"]["spec"]["template"]["spec"]["topologySpreadConstraints"]
    (required,) = [one for one in constraints if one["whenUnsatisfiable"] == "DoNotSchedule"]

    assert required["labelSelector"]["matchExpressions"][0]["values"] == ["quipu-0", "quipu-1", "quipu-2"]


def test_only_ports_with_authentication_are_open_to_all(everything):
    def open_ports(objects):
        rules = objects["NetworkPolicy/quipu"]["spec"]["ingress"]
        return {port["port"] for rule in rules if "from" not in rule for port in rule["ports"]}

    assert open_ports(everything) == {9092, 9080, 8081}
    assert open_ports(render(OPEN_TRIAL)) == set()


def test_configs_keep_large_numbers_zero_and_false():
    config = {"log.retention.ms": 31_536_000_000, "log.roll.jitter.ms": 0, "delete.topic.enable": False, "min.insync.replicas": 3}
    properties = server_properties(render(PRODUCTION | {"config": config}))

    assert [properties[name] for name in config] == ["31536000000", "0", "false", "3"]


def test_packaged_chart_has_the_alerts_of_the_manual(tmp_path):
    helm("package", chart.CHART, "--destination", tmp_path)
    (package,) = tmp_path.iterdir()
    objects = render(EVERYTHING, chart=package)

    rules = (chart.ROOT / "docs/prometheus-alerts.yaml").read_text().replace('job="quipu"', 'job="kafka/quipu"')
    assert [objects["PrometheusRule/quipu"]["spec"]] == chart.parse(rules)
    assert objects["PodMonitor/quipu"]["spec"]["podMetricsEndpoints"][0]["relabelings"][0]["replacement"] == "kafka/quipu"
    assert objects["PodMonitor/quipu"]["metadata"]["labels"]["release"] == "prometheus"


def test_notes_name_what_a_trial_lacks(tmp_path):
    # `helm template` leaves the notes out, so a copy of the chart renders them as an object.
    copy = shutil.copytree(chart.CHART, tmp_path / "quipu")
    (copy / "templates/notes.yaml").write_text('notes: {{ include "quipu/templates/NOTES.txt" . | quote }}')
    notes = helm("template", "quipu", copy, "--show-only=templates/notes.yaml", values=TRIAL)

    assert all(words in notes for words in ["is a trial", "Security is off", "no restore point", "no racks"])
