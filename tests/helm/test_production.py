"""One secured cluster through its life. The tests run in this order, and each goes on where the one before has ended."""

import base64
import json
import re
import ssl
import subprocess
import urllib.parse

import chart
import pytest
from chart import Refused, merged
from mock_s3 import BUCKET, MockS3
from namespace import ZONES, Namespace

RECORDS = [f"order-{number}" for number in range(30)]
SCHEMA = '{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}]}'

# Shorter waits and fewer partitions than the defaults. The balancer also moves replicas if this machine's disk is nearly full.
BRISK = {
    "quipu.balancer.disk.percent": 100,
    "quipu.balancer.interval.ms": 500,
    "offsets.topic.num.partitions": 3,
    "transaction.state.log.num.partitions": 3,
    "group.initial.rebalance.delay.ms": 0,
}


@pytest.fixture(scope="module")
def s3():
    with MockS3() as server:
        yield server


@pytest.fixture(scope="module")
def values(s3):
    bucket = {"url": f"s3://{BUCKET}/quipu", "endpoint": f"http://127.0.0.1:{s3.server_port}", "uploadIntervalMs": 1000}
    return merged(chart.EVERYTHING, {"replicas": 3, "registry": {"replicas": 1}, "remoteStorage": bucket, "config": BRISK})


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, root, read_secrets, values):
    with Namespace(tmp_path_factory.mktemp("production"), root) as namespace:
        namespace.secrets = read_secrets()
        namespace.upgrade(values)
        yield namespace


def quipu(cluster, words):
    return json.loads(cluster.broker().exec(f"quipu {words} --format json"))


def until(cluster, what, attempt):
    cluster.broker().wait_until(what, attempt)


def as_user(cluster, user, words, text=""):
    """Runs a command of quipu with the guide's properties for clients."""
    properties = chart.example(chart.GUIDE, "bootstrap.servers=").replace("alice", user)
    properties = properties.replace("PASSWORD", cluster.secrets["quipu-users"][user].strip())
    (cluster.broker().home / "root-of-quipu/client.properties").write_text(properties)

    line = f"env -u QUIPU_BOOTSTRAP quipu {words} --command-config /client.properties"
    return cluster.broker().exec(line, text)


def stored_records(cluster):
    output = as_user(cluster, "alice", "consume orders --exit-at-end")
    return sorted(re.findall(r"^order-\d+$", output, re.M))


def replicas_of_orders(cluster):
    (topic,) = quipu(cluster, "topic describe orders")
    return [partition["replicas"] for partition in topic["partitions"]]


def process_ids(cluster):
    return {name: pod.process.pid for name, pod in cluster.pods.items()}


def test_three_brokers_form_a_cluster_with_racks(cluster):
    info = quipu(cluster, "cluster info")

    assert [broker["rack"] for broker in info["brokers"]] == ZONES
    assert sorted(replica["role"] for replica in info["quorum"]["replicas"]) == ["follower", "follower", "leader"]
    assert all(cluster.broker(ordinal).passes("livenessProbe") for ordinal in range(3))


def test_user_of_the_secret_writes_and_reads(cluster):
    for line in chart.example(chart.GUIDE, "topic create").splitlines():
        cluster.broker().exec(line.split(" -- ")[1])
    as_user(cluster, "alice", "produce orders", "\n".join(RECORDS))

    assert stored_records(cluster) == sorted(RECORDS)
    assert "order-0" in as_user(cluster, "alice", "consume orders --group billing --from earliest --exit-at-end")


def test_topic_has_three_replicas_and_needs_two(cluster):
    configs = cluster.broker().exec(
        "quipu kafka kafka-configs --bootstrap-server $QUIPU_BOOTSTRAP --command-config $QUIPU_COMMAND_CONFIG"
        " --describe --all --topic orders"
    )

    assert all(len(replicas) == 3 for replicas in replicas_of_orders(cluster))
    assert " min.insync.replicas=2 " in configs and f" retention.ms={720 * 3_600_000} " in configs


def test_user_without_an_acl_is_denied(cluster):
    with pytest.raises(AssertionError, match="(?i)authoriz|denied|may not"):
        as_user(cluster, "alice", "topic delete orders")


def test_client_without_tls_is_refused(cluster):
    done = cluster.broker().run(words="env -u QUIPU_COMMAND_CONFIG quipu topic list --timeout 1".split())

    assert done.returncode == 1 and "TLS" in done.stdout


def test_registry_serves_the_users_of_the_cluster(cluster):
    cluster.broker().exec("quipu schema register orders-value - --command-config /etc/quipu/config/schemas.properties", SCHEMA)
    login = base64.b64encode(f"alice:{cluster.secrets['quipu-users']['alice']}".encode()).decode()
    registry = cluster.pods["quipu-registry-0"]

    assert registry.request(8081, "/subjects", "HTTPS")[0].status == 401
    assert registry.request(8081, "/subjects", "HTTPS", headers={"Authorization": f"Basic {login}"})[1] == '["orders-value"]'


def test_console_shows_records_and_schemas_after_authentication(cluster):
    console = cluster.pods["quipu-console-0"]
    headers = {"Host": "localhost:9080", "Origin": "https://localhost:9080"}
    response, page = console.request(9080, "/topics", "HTTPS", headers=headers)
    assert response.status == 401

    token = re.search(r'name="token" value="(.*?)"', page)[1]
    form = {"token": token, "user": "alice", "password": cluster.secrets["quipu-users"]["alice"], "mechanism": "SCRAM-SHA-512"}
    posted = headers | {"Content-Type": "application/x-www-form-urlencoded"}
    response, _ = console.request(9080, "/login", "HTTPS", urllib.parse.urlencode(form), posted)
    headers["Cookie"] = response.headers["Set-Cookie"].split(";")[0]

    assert "order-7" in console.request(9080, "/records?topic=orders", "HTTPS", headers=headers)[1]
    assert "orders-value" in console.request(9080, "/schemas", "HTTPS", headers=headers)[1]


def test_metrics_have_the_restore_point_of_the_bucket(cluster, s3):
    def has_restore_point():
        pages = [cluster.broker(ordinal).request(9404, "/metrics")[1] for ordinal in range(3)]
        return any("\nquipu_restore_point_age_seconds " in page for page in pages)

    until(cluster, "the bucket has a restore point", has_restore_point)
    assert "Credential=key-of-the-test/" in s3.requests[0].headers["Authorization"]


def test_renewed_certificates_need_no_restart(cluster, keys):
    commands = chart.example(chart.GUIDE, "secret generic quipu-tls") + chart.example(chart.GUIDE, "secret generic quipu-web-tls")
    renewals = re.findall(r"^openssl req -newkey.*?>>\S+$", commands, re.M | re.S)
    subprocess.run(["bash", "-euc", "\n".join(renewals)], cwd=keys, capture_output=True, check=True)

    cluster.secrets["quipu-tls"]["tls-combined.pem"] = (keys / "broker.pem").read_text()
    cluster.secrets["quipu-web-tls"]["tls-combined.pem"] = (keys / "web.pem").read_text()
    cluster.update_volumes()

    def is_renewed(pod, port, file):
        return ssl.get_server_certificate((cluster.pods[pod].address, port)) in (keys / file).read_text()

    until(cluster, "the broker has the new certificate", lambda: is_renewed("quipu-0", 9092, "broker.pem"))
    until(cluster, "the console has the new certificate", lambda: is_renewed("quipu-console-0", 9080, "web.pem"))
    until(cluster, "the registry has the new certificate", lambda: is_renewed("quipu-registry-0", 8081, "web.pem"))


def test_fourth_pod_joins_and_restarts_no_other(cluster, values):
    before = process_ids(cluster)
    cluster.upgrade(values | {"replicas": 4})

    until(cluster, "broker 3 has replicas", lambda: any(3 in replicas for replicas in replicas_of_orders(cluster)))
    assert before.items() <= process_ids(cluster).items()


def test_scale_down_is_refused_while_the_broker_is_a_member(cluster, values):
    with pytest.raises(Refused, match="replicas=4.*\n  kubectl exec -n kafka quipu-0 -- quipu cluster decommission 3\n"):
        cluster.guard(values)


def test_scale_down_is_refused_while_the_broker_is_down(cluster, values):
    template = cluster.objects["StatefulSet/quipu"]["spec"]["template"]
    cluster.stop("quipu-3")

    with pytest.raises(Refused, match="decommission 3"):
        cluster.guard(values)
    cluster.start("quipu-3", template).wait_until_ready()


def test_guard_finds_a_broker_that_kubectl_scale_has_added(cluster, values, monkeypatch):
    monkeypatch.setitem(cluster.config_maps["quipu"], "replicas", "3")

    with pytest.raises(Refused, match="decommission 3"):
        cluster.guard(values)


def test_scale_down_passes_after_the_decommission(cluster, values):
    cluster.broker().exec("quipu cluster decommission 3")
    cluster.upgrade(values)

    assert "quipu-3" not in cluster.pods
    assert stored_records(cluster) == sorted(RECORDS)


def test_broker_on_a_decommissioned_volume_gets_replicas_after_a_cancel(cluster, values):
    cluster.upgrade(values | {"replicas": 4})
    assert "--cancel" in cluster.broker().run("quipu cluster health".split()).stdout

    cluster.broker().exec("quipu cluster decommission 3 --cancel")

    until(cluster, "broker 3 has replicas", lambda: any(3 in replicas for replicas in replicas_of_orders(cluster)))


def test_upgrade_restarts_the_brokers_and_adds_a_user(cluster, values):
    before = process_ids(cluster)
    cluster.secrets["quipu-users"]["bob"] = "with, a comma and a line end\n"
    cluster.upgrade(merged(values, {"replicas": 4, "config": {"num.partitions": 2}}))

    assert all(before[f"quipu-{ordinal}"] != cluster.broker(ordinal).process.pid for ordinal in range(4))
    as_user(cluster, "bob", "topic list")


def test_password_of_admin_changes_first_in_the_cluster(cluster):
    cluster.broker().exec("quipu user set admin", "the-new-password")
    with pytest.raises(Refused, match="(?i)password|authenticat"):
        cluster.run_hooks(cluster.objects, "post-upgrade")

    cluster.secrets["quipu-users"]["admin"] = "the-new-password"
    cluster.update_volumes()
    cluster.run_hooks(cluster.objects, "post-upgrade")


def test_installing_again_with_fewer_brokers_is_refused(cluster, values):
    cluster.uninstall()

    with pytest.raises(Refused, match="cannot be asked.*Set replicas=4"):
        cluster.upgrade(values)


def test_installing_again_brings_the_records_back(cluster, values):
    cluster.upgrade(values | {"replicas": 4})

    assert stored_records(cluster) == sorted(RECORDS)
    assert "orders-value" in cluster.broker().exec(chart.example(chart.GUIDE, "schema list").split(" -- ")[1])


def test_lost_cluster_is_restored_from_the_bucket(cluster, values, tmp_path, root):
    bucket = values["remoteStorage"]
    _, job = chart.parse(chart.example(chart.REFERENCE, "quipu-restore").replace("s3://my-bucket/quipu", bucket["url"]))
    job["spec"]["template"]["spec"]["containers"][0]["env"].append({"name": "AWS_ENDPOINT_URL", "value": bucket["endpoint"]})
    cluster.uninstall()

    with Namespace(tmp_path, root) as restored:
        restored.secrets = cluster.secrets
        restored.run_job(job)
        restored.upgrade(merged(chart.PRODUCTION, {"remoteStorage": bucket, "config": BRISK}))
        assert stored_records(restored) == sorted(RECORDS)

        def voters():
            return [replica for replica in quipu(restored, "cluster info")["quorum"]["replicas"] if replica["role"] != "observer"]

        until(restored, "three brokers vote", lambda: len(voters()) == 3)
        until(restored, "records have three replicas", lambda: all(len(one) == 3 for one in replicas_of_orders(restored)))
