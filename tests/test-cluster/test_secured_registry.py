"""A schema registry with TLS, beside a broker with client certificates, SASL and ACLs."""

import pathlib

import pytest
import requests
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient, SchemaRegistryError
from launcher import Process
from server import SecuredServer
from tools import BINARY, attempt, sh, until

ALICE = ("alice", "alices-secret")
ADMIN = ("admin", "admins-secret")
# alice may read and write this topic.
SUBJECT = "PLAIN-value"


class Secured:
    def __init__(self, broker, url):
        self.broker = broker
        self.url = url
        self.authority = f"{broker.environment['CERTIFICATES']}/ca.crt"

    def ask(self, line, login=None, body=None, token=None):
        method, path = line.split()
        headers = {"Authorization": f"Bearer {token}"} if token else {}
        url = self.url + path
        return requests.request(method, url, auth=login, json=body, headers=headers, verify=self.authority, timeout=60)


@pytest.fixture(scope="module")
def secured():
    broker = SecuredServer(BINARY)
    home = broker.environment["CERTIFICATES"]
    command = [BINARY, "schema-registry", "-b", broker.bootstrap, "--command-config", broker.admin]
    command += ["--listen=127.0.0.1:0", f"--tls-certificate={home}/broker.pem"]

    broker.start(60)
    process = Process(command, f"{home}/registry.log")
    try:
        registry = Secured(broker, process.printed("registry"))
        for subject, schema in (SUBJECT, '"int"'), ("denied-value", '"long"'):
            assert registry.ask(f"POST /subjects/{subject}/versions", ADMIN, {"schema": schema}).status_code == 200
        yield registry
    finally:
        process.end()
        broker.clean()


def test_only_health_needs_no_login(secured):
    wrong_token = secured.broker.environment["WRONG_TOKEN"]

    assert secured.ask("GET /health/ready").status_code == 200
    assert secured.ask("GET /subjects").headers["WWW-Authenticate"].startswith("Basic")
    assert secured.ask("GET /schemas/ids/1", ("alice", "wrong")).status_code == 401
    assert secured.ask("GET /schemas/ids/1", token=wrong_token).status_code == 401


def test_password_and_token_show_the_subjects_of_their_topics(secured):
    assert secured.ask("GET /subjects", ALICE).json() == [SUBJECT]
    assert secured.ask("GET /subjects", token=secured.broker.environment["TOKEN"]).json() == [SUBJECT]
    assert secured.ask("GET /subjects", ADMIN).json() == [SUBJECT, "denied-value"]

    for denied in "GET /schemas/ids/2", f"DELETE /subjects/{SUBJECT}", "DELETE /config":
        assert secured.ask(denied, ALICE).json()["error_code"] == 40301


def test_confluents_client_follows_a_new_acl(secured):
    login = {"url": secured.url, "basic.auth.user.info": ":".join(ALICE), "ssl.ca.location": secured.authority}
    schema = Schema('"string"', "AVRO")

    with pytest.raises(SchemaRegistryError, match="Write on topic later"):
        SchemaRegistryClient(login).register_schema("later-key", schema)

    # The topic does not exist.
    secured.broker.quipu("acl", "add", "--allow=alice", "--operation=Write,Delete", "--topic=later")
    until(lambda: secured.ask("GET /subjects/later-key/versions", ALICE).status_code == 404)
    assert SchemaRegistryClient(login).register_schema("later-key", schema) == 3
    assert SchemaRegistryClient(login).delete_subject("later-key") == [1]


def test_command_line_takes_the_login_of_the_cluster(secured, tmp_path):
    file = tmp_path / "client.properties"
    own = f"schema.registry.url={secured.url}\nschema.registry.ssl.truststore.location={secured.authority}\n"
    file.write_text(pathlib.Path(secured.broker.admin).read_text() + own)
    assert "SASL_INHERIT" in attempt(BINARY, "schema", "list", "--command-config", file).stderr

    file.write_text(file.read_text() + "basic.auth.credentials.source=SASL_INHERIT\n")
    assert "denied-value" in sh(BINARY, "schema", "list", "--command-config", file)
