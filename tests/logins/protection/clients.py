"""Clients that connect with TLS or log in with SASL."""

import base64
import functools
import hashlib
import hmac
import ssl

from login import SASL_AUTHENTICATE, SASL_HANDSHAKE, tls_context
from wire import connect, request, sized, string

from protection.files import SECRET, text

API_VERSIONS = 18

# How a client notices that the broker refuses it. A timeout is none of them.
REFUSALS = ssl.SSLError, ConnectionError


@functools.cache
def context(certificate, version, cipher):
    made = tls_context(certificate)
    made.set_ciphers(cipher)
    if version:
        made.minimum_version = made.maximum_version = version

    return made


def connect_tls(port, certificate=None, version=None, cipher="DEFAULT"):
    return context(certificate, version, cipher).wrap_socket(connect(port), server_hostname="localhost")


def succeeds(action):
    try:
        action()
    except REFUSALS:
        return False
    return True


def is_served(connection, padding=b""):
    return succeeds(lambda: request(connection, API_VERSIONS, padding))


def is_served_with_tls(port, certificate=None, **options):
    def ask():
        with connect_tls(port, certificate, **options) as connection:
            request(connection, API_VERSIONS, b"")

    return succeeds(ask)


def choose(connection, mechanism):
    return request(connection, SASL_HANDSHAKE, string(mechanism)).number(2) == 0


def authenticate(connection, message):
    """Returns the broker's message, or None if it refuses the client's."""
    try:
        response = request(connection, SASL_AUTHENTICATE, sized(message.encode()))
    except ConnectionError:
        return None

    error, _reason = response.number(2), response.string()
    return None if error else response.read(response.number(4)).decode()


def plain(connection, user="alice"):
    return choose(connection, "PLAIN") and authenticate(connection, f"\0{user}\0{SECRET}") is not None


def bearer(connection, token):
    message = f"n,,\1auth=Bearer {text(f'{token}.jwt')}\1\1"

    # A message from the broker describes an error.
    return choose(connection, "OAUTHBEARER") and authenticate(connection, message) == ""


def scram(connection, user="alice"):
    first = f"n={user},r=nonce"
    challenge = choose(connection, "SCRAM-SHA-256") and authenticate(connection, f"n,,{first}")
    if not challenge:
        return False

    fields = dict(field.split("=", 1) for field in challenge.split(","))
    salted = hashlib.pbkdf2_hmac("sha256", SECRET.encode(), base64.b64decode(fields["s"]), int(fields["i"]))
    key = hmac.digest(salted, b"Client Key", "sha256")

    final = f"c=biws,r={fields['r']}"
    signature = hmac.digest(hashlib.sha256(key).digest(), f"{first},{challenge},{final}".encode(), "sha256")
    proof = bytes(left ^ right for left, right in zip(key, signature, strict=True))

    return authenticate(connection, f"{final},p={base64.b64encode(proof).decode()}") is not None
