"""The settings of the brokers that a row's setting is added to."""

import os

from stores import PLAIN

from protection.files import SECRET, text

# Variables spell an underscore in a name differently from a dot.
LISTENER_NAME = "outer_net"
STANDARD_AUTHORIZER = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"


def protocols(protocol):
    return f"PLAINTEXT:PLAINTEXT,CONTROLLER:SSL,OUTER_NET:{protocol}"


def listener(protocol):
    """Returns a listener for the probes, and an open one for requests about configs."""
    return {
        "listeners": "PLAINTEXT://127.0.0.1:{admin},OUTER_NET://127.0.0.1:{client}",
        "listener.security.protocol.map": protocols(protocol),
        "quipu.durability": "none",
    }


def users(name):
    return f'{PLAIN} user_{name}="{SECRET}";'


def without(base, *names):
    return {name: value for name, value in base.items() if name not in names}


# Bitnami's variables change the default of ssl.client.auth.
STORES = {"ssl.keystore.location": "broker.pem", "ssl.truststore.location": "ca.crt", "ssl.client.auth": "none"}
PASSWORDS = {
    "sasl.enabled.mechanisms": "PLAIN",
    "sasl.jaas.config": users("alice"),
    "connection.failed.authentication.delay.ms": "0",
}
DELEGATION = {"delegation.token.secret.key": SECRET}

OPEN = listener("PLAINTEXT")
OPEN_WITH_STORES = OPEN | STORES
TLS = listener("SSL") | STORES
MUTUAL_TLS = TLS | DELEGATION | {"ssl.client.auth": "required"}
PEM_TEXT = without(MUTUAL_TLS, "ssl.keystore.location", "ssl.truststore.location") | {
    "ssl.keystore.key": text("broker.key"),
    "ssl.keystore.certificate.chain": text("broker.crt"),
    "ssl.truststore.certificates": text("ca.crt"),
}

SASL = listener("SASL_PLAINTEXT") | PASSWORDS
SASL_TLS = listener("SASL_SSL") | STORES | PASSWORDS
SCRAM = SASL | {
    "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256",
    "quipu.scram.initial.users": f"SCRAM-SHA-256=[name=alice,password={SECRET}]",
}
TOKENS = SASL | DELEGATION
OAUTH = TOKENS | {
    "sasl.enabled.mechanisms": "OAUTHBEARER",
    "sasl.oauthbearer.jwks.endpoint.url": f"file:{os.path.abspath('keys.json')}",
    "sasl.oauthbearer.expected.issuer": "tests",
    "sasl.oauthbearer.expected.audience": "quipu",
}
OAUTH_PROVIDER = OAUTH | {"sasl.oauthbearer.jwks.endpoint.url": "http://127.0.0.1:{provider}/{client}"}

ACLS = SASL | {"authorizer.class.name": STANDARD_AUTHORIZER, "super.users": "User:ANONYMOUS"}

HTTP = OPEN_WITH_STORES | {"quipu.http.listen": "127.0.0.1:{http}"}
HTTPS = HTTP | {"quipu.http.tls": "true"}
MOCK_AS_STORE = OPEN | {
    "quipu.remote.storage.url": "s3://bucket",
    "quipu.remote.s3.endpoint": "http://127.0.0.1:{mock}",
    "quipu.remote.s3.access.key.id": "key",
    "quipu.remote.s3.secret.access.key": "another",
}

CONSOLE = OPEN_WITH_STORES | {"quipu.console.listen": "127.0.0.1:{http}"}
REGISTRY = OPEN_WITH_STORES | {"quipu.schema.registry.listen": "127.0.0.1:{http}"}

ONLY_VOTER = TLS | {"quipu.voters": "1@127.0.0.1:{peer}"}
SECURED_VOTER = ONLY_VOTER | {"inter.broker.listener.name": "OUTER_NET"}

# These brokers have no controller, unless a probe starts one.
VOTER_BESIDE_MOCK = SECURED_VOTER | {"quipu.voters": "1@127.0.0.1:{peer},2@127.0.0.1:{mock}"}
CONTROLLER = ACLS | {"node.id": "2", "quipu.voters": "2@127.0.0.1:{controller}", "allow.everyone.if.no.acl.found": "true"}
OBSERVER = CONTROLLER | {"node.id": "1", "quipu.peer.listen": "127.0.0.1:{peer}"}
WITHOUT_CONTROLLER = VOTER_BESIDE_MOCK, OBSERVER
