"""Logs in with a certificate or a password, and finds out which user the broker has made of it."""

import contextlib
import pathlib
import ssl
import struct

from wire import connect, request, sized, string

SASL_HANDSHAKE = 17
SASL_AUTHENTICATE = 36
CREATE_DELEGATION_TOKEN = 38


def user_of(port, client):
    """Returns the user, or None if the client is refused. Fails if the broker's own certificate is wrong."""
    with connect(port) as connection:
        if ":" in client:
            return token_owner(connection) if accepts_password(connection, *client.split(":")) else None

        with contextlib.suppress(ssl.SSLError, ConnectionError):
            try:
                with tls_context(client).wrap_socket(connection, server_hostname="localhost") as secured:
                    return token_owner(secured)
            except ssl.SSLCertVerificationError as error:
                raise AssertionError(error) from error
    return None


def shows(port, certificate):
    """Returns whether the broker's own certificate is this one."""
    with tls_context("of-ca").wrap_socket(connect(port), server_hostname="localhost") as secured:
        return secured.getpeercert(binary_form=True) == ssl.PEM_cert_to_DER_cert(pathlib.Path(f"{certificate}.crt").read_text())


def tls_context(client):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations("ca.crt")
    if client:
        context.load_cert_chain(f"{client}.pem")

    return context


def accepts_password(connection, user, password):
    request(connection, SASL_HANDSHAKE, string("PLAIN"))

    return request(connection, SASL_AUTHENTICATE, sized(f"\0{user}\0{password}".encode())).number(2) == 0


def token_owner(connection):
    response = request(connection, CREATE_DELEGATION_TOKEN, struct.pack(">iq", 0, -1))
    assert (response.number(2), response.string()) == (0, "User"), response.getvalue()

    return response.string()
