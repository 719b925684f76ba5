"""The refusals of the guard that need no running cluster. test_production.py has the others."""

import pytest
from chart import EVERYTHING, PRODUCTION, Refused, merged
from namespace import Namespace

NEEDED_KEYS = [
    ("quipu-tls", "ca.crt"),
    ("quipu-tls", "tls-combined.pem"),
    ("quipu-users", "admin"),
    ("quipu-users", "registry"),
    ("quipu-web-tls", "tls-combined.pem"),
    ("quipu-bucket", "AWS_SECRET_ACCESS_KEY"),
]

REFUSED_CHANGES = [
    ({"voters": 5, "replicas": 5}, "began with 3 voters"),
    ({"replicas": 1}, "installs a trial.*Set replicas=4"),
    ({"security": {"enabled": False}}, "Set it to true"),
    ({"config": {"log.retention.hours": 24}}, "log.retention.hours=720.*allowChanging"),
    ({"config": {"log.retention.hours": 7200}, "allowChanging": ["log.retention"]}, "log.retention.hours=720"),
    ({"remoteStorage": {"enabled": False}}, "quipu.remote.storage.url=s3://my-bucket/quipu"),
]


@pytest.fixture
def empty(tmp_path, root, read_secrets):
    namespace = Namespace(tmp_path, root)
    namespace.secrets = read_secrets()
    return namespace


@pytest.fixture
def stopped(empty):
    """A namespace with the ConfigMap of a cluster whose brokers are down."""
    empty.config_maps["quipu"] = empty.render(PRODUCTION)["ConfigMap/quipu"]["data"]
    return empty


def test_guard_runs_before_every_change(empty):
    hooks = empty.render(PRODUCTION)["Job/quipu-guard"]["metadata"]["annotations"]["helm.sh/hook"]

    assert hooks == "pre-install,pre-upgrade,pre-rollback"


def test_missing_secrets_are_all_named(empty):
    empty.secrets = {}

    with pytest.raises(Refused) as refusal:
        empty.guard(EVERYTHING)
    for secret, key in NEEDED_KEYS:
        assert f"the Secret {secret} in the namespace kafka is missing, or has no value for the key {key}." in str(refusal.value)


def test_missing_key_is_named(empty):
    del empty.secrets["quipu-tls"]["ca.crt"]

    with pytest.raises(Refused, match=r"^refused: the Secret quipu-tls .* the key ca.crt.\s*$"):
        empty.guard(PRODUCTION)


@pytest.mark.parametrize("password", ["sesame\n", "sesame\r\n", "open,sesame"])
def test_unusable_password_of_admin_is_refused_and_not_shown(empty, password):
    empty.secrets["quipu-users"]["admin"] = password

    with pytest.raises(Refused, match="the password of admin") as refusal:
        empty.guard(PRODUCTION)
    assert "sesame" not in str(refusal.value)


@pytest.mark.parametrize(("changes", "message"), REFUSED_CHANGES, ids=str)
def test_dangerous_change_is_refused(stopped, changes, message):
    with pytest.raises(Refused, match=message):
        stopped.guard(merged(PRODUCTION, changes))


def test_forgotten_retention_is_refused(stopped):
    with pytest.raises(Refused, match="log.retention.hours=720"):
        stopped.guard(PRODUCTION | {"config": {}})


def test_allowed_change_passes_while_the_cluster_is_down(stopped):
    output = stopped.guard(PRODUCTION | {"config": {}, "allowChanging": ["log.retention.hours"]})

    assert "keep its 4 brokers" in output
