"""Logs in with a certificate or a password, and finds out which user the broker has made of it."""

import contextlib
import socket
import ssl
import struct

PATIENCE_S = 60

SASL_HANDSHAKE = 17
SASL_AUTHENTICATE = 36
CREATE_DELEGATION_TOKEN = 38


def user_of(port, client):
    """Returns the user, or None if the client is refused. Fails if the broker's own certificate is wrong."""
    with socket.create_connection(("127.0.0.1", port), PATIENCE_S) as connection:
        if ":" in client:
            return token_owner(connection) if accepts_password(connection, *client.split(":")) else None

        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations("ca.crt")
        context.load_cert_chain(f"{client}.pem")

        with contextlib.suppress(ssl.SSLError, ConnectionError):
            try:
                with context.wrap_socket(connection, server_hostname="localhost") as secured:
                    return token_owner(secured)
            except ssl.SSLCertVerificationError as error:
                raise AssertionError(error) from error
    return None


def accepts_password(connection, user, password):
    request(connection, SASL_HANDSHAKE, b"\0\5PLAIN")

    return request(connection, SASL_AUTHENTICATE, sized(f"\0{user}\0{password}".encode())).startswith(b"\0\0")


def token_owner(connection):
    response = request(connection, CREATE_DELEGATION_TOKEN, struct.pack(">iq", 0, -1))
    assert response.startswith(b"\0\0\0\4User"), response

    return response[10 : 10 + int.from_bytes(response[8:10], "big")].decode()


def request(connection, key, body):
    """Sends a request in version 1, and returns the body of the response."""
    connection.sendall(sized(struct.pack(">hhih", key, 1, 0, 0) + body))

    with connection.makefile("rb") as stream:
        if not (length := stream.read(4)):
            raise ConnectionError
        return stream.read(int.from_bytes(length, "big"))[4:]


def sized(data):
    return len(data).to_bytes(4, "big") + data
