"""The encoding of requests and responses, in the versions without tagged fields."""

import io
import socket
import struct

PATIENCE_S = 60


def connect(port):
    connection = socket.create_connection(("127.0.0.1", port), PATIENCE_S)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    return connection


def request(connection, key, body, version=1):
    """Sends a request, and returns the body of the response."""
    connection.sendall(sized(struct.pack(">hhih", key, version, 0, 0) + body))

    with connection.makefile("rb") as stream:
        if not (length := stream.read(4)):
            raise ConnectionError
        return Response(stream.read(int.from_bytes(length, "big"))[4:])


def sized(data):
    return len(data).to_bytes(4, "big") + data


def string(text):
    return len(text.encode()).to_bytes(2, "big") + text.encode()


def array(items):
    return len(items).to_bytes(4, "big") + b"".join(items)


class Response(io.BytesIO):
    def number(self, size):
        return int.from_bytes(self.read(size), "big", signed=True)

    def string(self):
        length = self.number(2)

        return None if length < 0 else self.read(length).decode()
