"""A row for each security config, and further rows where a value or a listener changes what a config does."""

import os
import re
from functools import partial

from stores import KEY_PASSWORD, PASSWORD

from protection import bases, probes
from protection.files import SECRET, text
from protection.probes import TLS_12, TLS_13
from protection.rows import Effective, Harmless, Refused
from protection.bases import ACLS, MUTUAL_TLS, OAUTH, OPEN, PEM_TEXT, SASL, SASL_TLS, SCRAM, TLS, TOKENS, VOTER_BESIDE_MOCK
from protection.sources import LISTENER, NONE, PREFIXES

# A config whose name matches this needs a row.
SECURITY_CONFIG = re.compile(
    r"ssl|tls|sasl|scram|secur|auth|acl|principal|token|password|secret|users|policy\.class|callback"
    r"|^(max\.)?connections?\b|^(controller|inter\.broker|early\.start)\.listener"
)

CLASS = "com.example.Custom"
NEW_KEY, NEW_CHAIN = text("renewed.key"), text("renewed.crt")

# The certificates that a listener admits.
ANYONE = "nobody of-ca of-other revoked"
OF_CA = "of-ca revoked"

of_broker = partial(Effective, prefixes=(NONE,))
of_mechanism = partial(Effective, prefixes=PREFIXES)
of_http = partial(Effective, listener="http")


def keystore(name, value, base=MUTUAL_TLS, **options):
    return Effective(name, value, base, probes.own_certificate, "broker", "renewed", is_dynamic=True, **options)


def truststore(name, value, base=MUTUAL_TLS, **options):
    return Effective(name, value, base, probes.admitted_certificates, OF_CA, "of-other", is_dynamic=True, **options)


def oauth(name, value, after, probe=probes.admitted_tokens, before="usual", base=OAUTH, **options):
    return of_mechanism(f"sasl.oauthbearer.{name}", value, base, probe, before, after, mechanism="oauthbearer", **options)


def secures_nodes(name, value):
    return of_broker(name, value, bases.ONLY_VOTER, probes.admitted_nodes, "", "broker")


def harmless(reason, settings, base=SASL_TLS, prefix="", **options):
    return [Harmless(prefix + name, value, base, reason, **options) for name, value in settings.items()]


harmless_for_oauth = partial(harmless, base=OAUTH, prefix="sasl.oauthbearer.", mechanism="oauthbearer")

OF_TLS = [
    keystore("ssl.keystore.location", "renewed.pem"),
    keystore("ssl.keystore.password", PASSWORD, needed_by={"ssl.keystore.location": "renewed.p12"}),
    keystore("ssl.key.password", KEY_PASSWORD, needed_by={"ssl.keystore.location": "locked.pem"}),
    keystore("ssl.keystore.key", NEW_KEY, PEM_TEXT, needed_by={"ssl.keystore.certificate.chain": NEW_CHAIN}),
    keystore("ssl.keystore.certificate.chain", NEW_CHAIN, PEM_TEXT, needed_by={"ssl.keystore.key": NEW_KEY}),
    truststore("ssl.truststore.location", "other.crt"),
    truststore("ssl.truststore.password", PASSWORD, needed_by={"ssl.truststore.location": "other.p12"}),
    truststore("ssl.truststore.certificates", text("other.crt"), PEM_TEXT),
    # The contents of a file decide its format, but this type asks for a store in hardware.
    Refused("ssl.keystore.type", "PKCS11", MUTUAL_TLS),
    Refused("ssl.truststore.type", "PKCS11", MUTUAL_TLS),
    Effective("ssl.client.auth", "required", TLS, probes.admitted_certificates, ANYONE, OF_CA),
    Effective("ssl.client.auth", "required", SASL_TLS, probes.admitted_certificates, ANYONE, OF_CA, prefixes=(LISTENER,)),
    Refused("ssl.client.auth", "true", TLS),
    Effective("quipu.ssl.crl.location", "revoked.crl", MUTUAL_TLS, probes.admitted_certificates, OF_CA, "of-ca"),
    Effective("ssl.principal.mapping.rules", "RULE:^CN=(.*)$/$1/U", MUTUAL_TLS, probes.user_of_certificate, "CN=of-ca", "OF-CA"),
    Effective("ssl.enabled.protocols", "TLSv1.3", TLS, probes.versions, [TLS_12, TLS_13], [TLS_13]),
    Effective("ssl.cipher.suites", "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", TLS, probes.key_sizes, [128, 256], [256]),
    Effective("ssl.allow.dn.changes", "true", TLS, probes.accepts_keystore("renamed.pem"), False, True),
    Effective("ssl.allow.san.changes", "true", TLS, probes.accepts_keystore("fewer-hosts.pem"), False, True),
    of_broker("quipu.ssl.dynamic.enable", "false", TLS, probes.accepts_keystore("renewed.pem"), True, False),
    of_broker(
        "listener.security.protocol.map", bases.protocols("SSL"), bases.OPEN_WITH_STORES, probes.transports, "plain", "TLS"
    ),
    Refused("ssl.engine.factory.class", CLASS, TLS),
    Refused("ssl.provider", "BCJSSE", TLS),
    Refused("ssl.trustmanager.algorithm", "Spiffe", TLS),
    Refused("security.providers", CLASS, TLS),
    Refused("principal.builder.class", CLASS, TLS),
    Refused("principal.builder.class", CLASS, OPEN),
    *harmless("ssl.enabled.protocols decides the versions", {"ssl.protocol": "TLSv1.2"}),
    *harmless("it only chooses among the broker's own keys", {"ssl.keymanager.algorithm": "PKIX"}),
    *harmless("the system's generator is always used", {"ssl.secure.random.implementation": "NativePRNG"}),
    *harmless("with SASL, the certificate does not name the user", {"ssl.principal.mapping.rules": "RULE:^.*$/guest/"}),
    *harmless(
        "no listener has that name",
        {"ssl.client.auth": "required", "ssl.truststore.location": "other.crt"},
        listener="misspelt",
        except_with=(NONE,),
    ),
    *harmless("no config has that name", {"ssl.truststore.locaton": "other.crt"}, except_with=(NONE,)),
    *harmless("no listener has TLS", {"ssl.client.auth": "required", "ssl.truststore.location": "other.crt"}, SASL),
    *harmless("no listener has TLS", {"ssl.client.auth": "required", "quipu.ssl.crl.location": "revoked.crl"}, OPEN),
]

OF_SASL = [
    Effective("sasl.enabled.mechanisms", "SCRAM-SHA-256", SCRAM, probes.mechanisms, "plain scram", "scram"),
    of_mechanism("sasl.jaas.config", bases.users("bob"), SASL, probes.plain_users, "alice", "bob"),
    of_broker(
        "quipu.scram.initial.users", f"SCRAM-SHA-256=[name=bob,password={SECRET}]", SCRAM, probes.scram_users, "alice", "bob"
    ),
    of_mechanism("connections.max.reauth.ms", "50", SCRAM, probes.ends_session, False, True, mechanism="scram-sha-256"),
    Effective("connection.failed.authentication.delay.ms", "29000", SASL, probes.answers_wrong_password, True, False),
    Effective("sasl.server.max.receive.size", "1024", SASL, probes.reads_long_login, True, False),
    Refused("sasl.server.callback.handler.class", CLASS, SASL, prefixes=PREFIXES),
    of_broker("delegation.token.secret.key", SECRET, SASL, probes.token_hours, None, [24, 168]),
    of_broker("delegation.token.expiry.time.ms", "3600000", TOKENS, probes.token_hours, [24, 168], [1, 168]),
    of_broker("delegation.token.max.lifetime.ms", "7200000", TOKENS, probes.token_hours, [24, 168], [2, 2]),
    *harmless("each login checks the expiry of its token", {"delegation.token.expiry.check.interval.ms": "1000"}),
    *harmless("no listener has SASL", {"sasl.enabled.mechanisms": "PLAIN", "connections.max.reauth.ms": "50"}, TLS),
    *harmless(
        "GSSAPI is refused",
        {
            "kinit.cmd": "kinit",
            "principal.to.local.rules": "RULE:[1:$1]",
            "service.name": "kafka",
            "ticket.renew.jitter": "0.1",
            "ticket.renew.window.factor": "0.5",
        },
        prefix="sasl.kerberos.",
    ),
    *harmless("GSSAPI is refused", {"sasl.kerberos.min.time.before.relogin": "1000"}, is_alterable=True),
    Refused("sasl.enabled.mechanisms", "PLAIN,GSSAPI", SASL),
    *harmless(
        "a broker never logs in with SASL",
        {
            "client.callback.handler.class": CLASS,
            "login.callback.handler.class": CLASS,
            "login.class": CLASS,
            "login.connect.timeout.ms": "1000",
            "login.read.timeout.ms": "1000",
            "login.refresh.buffer.seconds": "10",
            "login.refresh.min.period.seconds": "10",
            "login.refresh.window.factor": "0.5",
            "login.refresh.window.jitter": "0.1",
            "login.retry.backoff.max.ms": "1000",
            "login.retry.backoff.ms": "10",
            "mechanism.controller.protocol": "PLAIN",
            "mechanism.inter.broker.protocol": "PLAIN",
        },
        prefix="sasl.",
    ),
]

OF_OAUTH = [
    oauth("jwks.endpoint.url", f"file:{os.path.abspath('new-keys.json')}", "new-key"),
    oauth("jwks.endpoint.refresh.ms", "100", True, probes.withdraws_key, before=False, base=bases.OAUTH_PROVIDER),
    oauth("expected.issuer", "other", "other-issuer"),
    oauth("expected.audience", "other", "other-audience"),
    oauth("allow.unverified.issuer", "true", "usual other-issuer", needed_by={"sasl.oauthbearer.expected.issuer": ""}),
    oauth("allow.unverified.audience", "true", "usual other-audience", needed_by={"sasl.oauthbearer.expected.audience": ""}),
    oauth("clock.skew.seconds", "86400", "usual expired"),
    oauth("sub.claim.name", "email", "ann@acme.test", probes.user_of_token, before="alice"),
    Refused("sasl.oauthbearer.jwt.validator.class", CLASS, OAUTH, prefixes=PREFIXES, mechanism="oauthbearer"),
    *harmless_for_oauth("ACLs do not look at scopes", {"scope.claim.name": "scp"}),
    *harmless_for_oauth(
        "it only paces the retries", {"jwks.endpoint.retry.backoff.max.ms": "1000", "jwks.endpoint.retry.backoff.ms": "10"}
    ),
    *harmless_for_oauth(
        "a broker never asks for a token",
        {
            "assertion.algorithm": "ES256",
            "assertion.claim.aud": "provider",
            "assertion.claim.exp.seconds": "10",
            "assertion.claim.iss": "broker",
            "assertion.claim.jti.include": "true",
            "assertion.claim.nbf.seconds": "10",
            "assertion.claim.sub": "broker",
            "assertion.file": "usual.jwt",
            "assertion.private.key.file": "broker.key",
            "assertion.private.key.passphrase": SECRET,
            "assertion.template.file": "template.json",
            "client.credentials.client.id": "broker",
            "client.credentials.client.secret": SECRET,
            "header.urlencode": "true",
            "jwt.retriever.class": CLASS,
            "scope": "brokers",
            "token.endpoint.url": "file:usual.jwt",
        },
    ),
]

OF_AUTHORIZATION = [
    of_broker("authorizer.class.name", bases.STANDARD_AUTHORIZER, SASL, probes.is_authorized, True, False),
    of_broker("super.users", "User:ANONYMOUS;User:alice", ACLS, probes.is_authorized, False, True),
    of_broker("allow.everyone.if.no.acl.found", "true", ACLS, probes.is_authorized, False, True),
    of_broker("quipu.acl.max.staleness.ms", "1000", bases.OBSERVER, probes.denies_without_controller, False, True),
    *(
        Refused(name, CLASS, SASL, prefixes=(NONE,))
        for name in (
            "authorizer.class.name",
            "alter.config.policy.class.name",
            "create.topic.policy.class.name",
            "client.quota.callback.class",
        )
    ),
    *harmless("there is no authorizer", {"super.users": "User:alice"}),
    *harmless("it only lets listeners serve before the ACLs are loaded", {"early.start.listeners": "PLAINTEXT"}),
]

OF_LIMITS = [
    Effective("max.connections", "2", OPEN, probes.served_connections, 4, 2, refused_with=(LISTENER,)),
    of_broker("max.connections.per.ip", "2", OPEN, probes.served_connections, 4, 2),
    of_broker("max.connections.per.ip.overrides", "127.0.0.1:2", OPEN, probes.served_connections, 4, 2),
    Refused("max.connection.creation.rate", "2", OPEN),
    of_broker("connections.max.idle.ms", "50", OPEN, probes.closes_idle_connection, False, True),
    of_broker("socket.request.max.bytes", "2048", OPEN, probes.reads_long_request, True, False),
]

OF_NODES = [
    secures_nodes("quipu.peer.tls", "require"),
    Refused("quipu.peer.tls", "true", bases.ONLY_VOTER, prefixes=(NONE,)),
    secures_nodes("security.inter.broker.protocol", "SSL"),
    secures_nodes("inter.broker.listener.name", "OUTER_NET"),
    secures_nodes("controller.listener.names", "CONTROLLER"),
    Effective("ssl.truststore.location", "both.crt", bases.SECURED_VOTER, probes.admitted_nodes, "broker", "broker of-other"),
    Effective("ssl.endpoint.identification.algorithm", "", VOTER_BESIDE_MOCK, probes.accepts_node_of_other_host, False, True),
]

OF_HTTP = [
    of_http("quipu.http.tls", "true", bases.HTTP, probes.http_clients, "plain", "nobody of-ca", prefixes=(NONE,)),
    of_broker("quipu.console.tls", "true", bases.CONSOLE, probes.console_clients, "plain", "nobody of-ca"),
    of_broker("quipu.schema.registry.tls", "true", bases.REGISTRY, probes.registry_clients, "plain", "nobody of-ca"),
    of_http("ssl.client.auth", "required", bases.HTTPS, probes.http_clients, "nobody of-ca", "of-ca", prefixes=(LISTENER,)),
    of_http("ssl.keystore.location", "renewed.pem", bases.HTTPS, probes.http_certificate, "broker", "renewed"),
]

OF_STORE = [of_broker("quipu.remote.s3.secret.access.key", SECRET, bases.MOCK_AS_STORE, probes.signs_with_secret, False, True)]

REMOVED = harmless(
    "Kafka 4 ignores it too",
    {
        "delegation.token.master.key": SECRET,
        "password.encoder.cipher.algorithm": "AES/GCM/NoPadding",
        "password.encoder.iterations": "8192",
        "password.encoder.key.length": "256",
        "password.encoder.keyfactory.algorithm": "PBKDF2WithHmacSHA512",
        "password.encoder.old.secret": SECRET,
        "password.encoder.secret": SECRET,
    },
)

ROWS = OF_TLS + OF_SASL + OF_OAUTH + OF_AUTHORIZATION + OF_LIMITS + OF_NODES + OF_HTTP + OF_STORE + REMOVED
