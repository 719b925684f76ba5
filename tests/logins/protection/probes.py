"""Probes, which use a broker as a client or another node does, and return what they get."""

import contextlib
import hashlib
import hmac
import http.client
import re
import select
import ssl
import struct
import time

import configs
from login import CREATE_DELEGATION_TOKEN, SASL_AUTHENTICATE, token_owner
from wire import array, connect, request, sized, string

from protection import bases, clients
from protection.clients import connect_tls, is_served, is_served_with_tls, succeeds
from protection.files import SECRET, text
from protection.process import Broker

TLS_12, TLS_13 = ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3

# A slow machine must not change a result. So a probe waits long for an event that must happen, and briefly for one that must
# not. The long wait is shorter than the defaults that would cause the same events.
LONG_WAIT_S, SHORT_WAIT_S = 25, 0.25


def waits(probe):
    """Marks a probe that returns whether an event happens within its second argument, in seconds."""
    probe.waits = True
    return probe


def run(probe, broker, expected):
    if hasattr(probe, "waits"):
        return probe(broker, LONG_WAIT_S if expected else SHORT_WAIT_S)

    return probe(broker)


def eventually(condition, seconds):
    deadline = time.monotonic() + seconds

    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.05)
    return True


def is_readable(connection, seconds):
    return bool(select.select([connection], [], [], seconds)[0])


def client(broker):
    return connect(broker.ports["client"])


# TLS.


def admitted_certificates(broker):
    candidates = {"nobody": None, "of-ca": "of-ca", "of-other": "of-other", "revoked": "revoked"}

    return " ".join(name for name, file in candidates.items() if is_served_with_tls(broker.ports["client"], file))


def own_certificate(broker, port="client"):
    with connect_tls(broker.ports[port], "of-ca") as connection:
        shown = connection.getpeercert(binary_form=True)

    return next(name for name in ("broker", "renewed") if ssl.PEM_cert_to_DER_cert(text(f"{name}.crt")) == shown)


def user_of_certificate(broker):
    with connect_tls(broker.ports["client"], "of-ca") as connection:
        return token_owner(connection)


def versions(broker):
    return [version for version in (TLS_12, TLS_13) if is_served_with_tls(broker.ports["client"], version=version)]


def key_sizes(broker):
    ciphers = {bits: f"ECDHE-ECDSA-AES{bits}-GCM-SHA{digest}" for bits, digest in ((128, 256), (256, 384))}

    return [bits for bits, name in ciphers.items() if is_served_with_tls(broker.ports["client"], version=TLS_12, cipher=name)]


def transports(broker):
    with client(broker) as connection:
        served = {"plain": is_served(connection), "TLS": is_served_with_tls(broker.ports["client"])}

    return " ".join(name for name in served if served[name])


def accepts_keystore(file):
    def probe(broker):
        with connect(broker.ports["admin"]) as admin:
            return configs.alter(admin, {f"listener.name.{bases.LISTENER_NAME}.ssl.keystore.location": file})[0] == 0

    return probe


# SASL.


def logs_in(broker, mechanism, credential):
    with client(broker) as connection:
        return mechanism(connection, credential)


def mechanisms(broker):
    return " ".join(mechanism.__name__ for mechanism in (clients.plain, clients.scram) if logs_in(broker, mechanism, "alice"))


def plain_users(broker):
    return " ".join(user for user in ("alice", "bob") if logs_in(broker, clients.plain, user))


def scram_users(broker):
    return " ".join(user for user in ("alice", "bob") if logs_in(broker, clients.scram, user))


def admitted_tokens(broker):
    candidates = "usual", "new-key", "other-issuer", "other-audience", "expired"

    return " ".join(token for token in candidates if logs_in(broker, clients.bearer, token))


def user_of_token(broker):
    with client(broker) as connection:
        return clients.bearer(connection, "usual") and token_owner(connection)


def reads_long_login(broker):
    """Returns whether a login of 2 KiB gets an answer. Kafka closes the connection if a frame is too large."""
    with client(broker) as connection:
        clients.choose(connection, "PLAIN")

        return succeeds(lambda: request(connection, SASL_AUTHENTICATE, sized(b"\0alice\0" + b"x" * 2048)))


@waits
def withdraws_key(broker, seconds):
    return eventually(lambda: not logs_in(broker, clients.bearer, "usual"), seconds)


@waits
def ends_session(broker, seconds):
    with client(broker) as connection:
        assert clients.scram(connection), "the login is refused"

        return eventually(lambda: not is_served(connection), seconds)


@waits
def answers_wrong_password(broker, seconds):
    with client(broker) as connection:
        clients.choose(connection, "PLAIN")
        connection.settimeout(seconds)

        with contextlib.suppress(TimeoutError):
            return clients.authenticate(connection, "\0alice\0wrong") is None
    return False


def token_hours(broker):
    """Returns how long a new delegation token lasts without and with renewals, or None if there are no tokens."""
    with client(broker) as connection:
        clients.plain(connection)
        response = request(connection, CREATE_DELEGATION_TOKEN, struct.pack(">iq", 0, -1))

    if response.number(2):
        return None

    _owner = response.string(), response.string()
    issued, *ends = (response.number(8) for _ in range(3))
    return [(end - issued) / 3_600_000 for end in ends]


# ACLs.


def is_authorized(broker):
    # A broker whose ACLs are too old closes the connection.
    with client(broker) as connection, contextlib.suppress(ConnectionError):
        assert clients.plain(connection), "the login is refused"

        return ask_for_config(connection, "node.id") == 0
    return False


def ask_for_config(connection, name):
    """Returns the error code."""
    resource = configs.BROKER + string(configs.THIS_BROKER) + array([string(name)])
    response = request(connection, configs.DESCRIBE_CONFIGS, array([resource]) + b"\0")
    response.seek(8)

    return response.number(2)


@waits
def denies_without_controller(broker, seconds):
    with Broker(bases.CONTROLLER, ports={"controller": broker.ports["controller"]}):
        assert eventually(lambda: is_authorized(broker), LONG_WAIT_S), "the broker does not join its controller"

    return eventually(lambda: not is_authorized(broker), seconds)


# Limits.


def served_connections(broker):
    with contextlib.ExitStack() as held:
        return sum(is_served(held.enter_context(client(broker))) for _ in range(4))


def reads_long_request(broker):
    with client(broker) as connection:
        return succeeds(lambda: ask_for_config(connection, "x" * 4096))


@waits
def closes_idle_connection(broker, seconds):
    with client(broker) as connection:
        return is_readable(connection, seconds)


# The port for other nodes.


def admitted_nodes(broker):
    """Returns the certificates with which a handshake succeeds. With TLS 1.2, the client sees a refusal at once."""
    candidates = {"nobody": None, "broker": "broker", "of-other": "of-other"}

    def shake_hands(file):
        return succeeds(lambda: connect_tls(broker.ports["peer"], file, TLS_12).close())

    return " ".join(name for name, file in candidates.items() if shake_hands(file))


@waits
def accepts_node_of_other_host(broker, seconds):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("fewer-hosts.pem")

    def shake_hands():
        connection, _ = broker.mock.accept()
        connection.settimeout(LONG_WAIT_S)
        context.wrap_socket(connection, server_side=True).close()

    assert is_readable(broker.mock, LONG_WAIT_S), "the broker does not connect to the other voter"
    return eventually(lambda: is_readable(broker.mock, 0) and succeeds(shake_hands), seconds)


# The remote storage.


def refuse_store_request(broker):
    """Answers the next request to the mock so that it is not repeated. Returns its method, path and headers."""
    connection, _ = broker.mock.accept()
    connection.settimeout(LONG_WAIT_S)

    with connection, connection.makefile("rb") as stream:
        method, path, _ = stream.readline().decode().split()
        headers = http.client.parse_headers(stream)
        connection.sendall(b"HTTP/1.1 403 Forbidden\r\ncontent-length: 0\r\nconnection: close\r\n\r\n")
    return method, path, headers


def signs_with_secret(broker):
    """Returns whether the next request to the mock has the signature (AWS, version 4) that SECRET gives."""
    # Those that wait may have been signed before a change.
    while is_readable(broker.mock, SHORT_WAIT_S):
        refuse_store_request(broker)

    assert is_readable(broker.mock, LONG_WAIT_S), "the broker does not connect to the store"
    method, path, headers = refuse_store_request(broker)

    fields = dict(re.findall(r"(\w+)=([^, ]+)", headers["authorization"]))
    scope = fields["Credential"].split("/")[1:]
    signed = "".join(f"{name}:{headers[name]}\n" for name in fields["SignedHeaders"].split(";"))
    canonical = "\n".join([method, path, "", signed, fields["SignedHeaders"], headers["x-amz-content-sha256"]])
    message = ["AWS4-HMAC-SHA256", headers["x-amz-date"], "/".join(scope), hashlib.sha256(canonical.encode()).hexdigest()]

    key = f"AWS4{SECRET}".encode()
    for part in [*scope, "\n".join(message)]:
        key = hmac.digest(key, part.encode(), "sha256")
    return key.hex() == fields["Signature"]


# The HTTP endpoint.


def http_clients(broker, path="/health/live"):
    port = broker.ports["http"]
    candidates = {
        "plain": lambda: connect(port),
        "nobody": lambda: connect_tls(port),
        "of-ca": lambda: connect_tls(port, "of-ca"),
    }

    return " ".join(name for name, open_connection in candidates.items() if gets(path, open_connection))


def console_clients(broker):
    return http_clients(broker, "/icon.svg")


def registry_clients(broker):
    return http_clients(broker, "/health/live")


def gets(path, open_connection):
    with contextlib.suppress(*clients.REFUSALS), open_connection() as connection:
        connection.sendall(f"GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())

        with connection.makefile("rb") as stream:
            return stream.read(12) == b"HTTP/1.1 200"
    return False


def http_certificate(broker):
    return own_certificate(broker, "http")
