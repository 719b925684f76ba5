"""An S3 server in memory, which records its requests and fails on demand. It checks no signatures."""

from __future__ import annotations

import dataclasses
import email.message
import http.server
import re
import threading
import urllib.parse
from collections.abc import Callable

from s3_server import BUCKET, settings_for

PAGE_KEYS = 1000


@dataclasses.dataclass
class Request:
    """`kind` is LIST, or the method."""

    kind: str
    key: str
    query: dict[str, str]
    headers: email.message.Message
    size: int


@dataclasses.dataclass
class Response:
    status: int
    body: bytes = b""
    headers: dict[str, str] = dataclasses.field(default_factory=dict)


# A fault may wait, change the request, or return a response that replaces the usual one.
Fault = Callable[[Request], "Response | None"]


def error(status: int, code: str, message: str = "") -> Response:
    return Response(status, f"<Error><Code>{code}</Code><Message>{message or code}</Message></Error>".encode())


def no_fault(_: Request) -> None:
    return None


class MockS3(http.server.ThreadingHTTPServer):
    """A server with one bucket. The fault `before` keeps a request from taking effect, and `after` does not."""

    request_queue_size = 256

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.objects: dict[str, bytes] = {}
        self.requests: list[Request] = []
        self.before: Fault = no_fault
        self.after: Fault = no_fault
        self.mutex = threading.Lock()
        self.closed = threading.Event()

    def __enter__(self) -> MockS3:
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.closed.set()
        self.shutdown()
        self.server_close()

    def settings(self) -> list[str]:
        return settings_for(self.server_port)

    def segments(self) -> list[str]:
        """Returns the keys of the objects with records."""
        with self.mutex:
            return sorted(key for key in self.objects if "/segments/" in key)

    def hang(self) -> Response:
        """Keeps a request without a response for as long as the server runs."""
        self.closed.wait()
        return error(503, "ServiceUnavailable")

    def respond(self, request: Request, body: bytes) -> Response:
        self.requests.append(request)
        if refusal := self.before(request):
            return refusal

        with self.mutex:
            response = self.apply(request, body)
        return self.after(request) or response

    def apply(self, request: Request, body: bytes) -> Response:
        if request.kind == "LIST":
            return self.page(request.query)
        if request.kind in ("GET", "HEAD"):
            return self.read(request)
        if request.kind == "DELETE":
            self.objects.pop(request.key, None)
            return Response(204)
        if request.kind == "POST":
            return self.delete_many(re.findall("<Key>([^<]*)</Key>", body.decode()))

        if "If-None-Match" in request.headers and request.key in self.objects:
            return error(412, "PreconditionFailed")
        self.objects[request.key] = body
        return Response(200)

    def page(self, query: dict[str, str]) -> Response:
        start = query.get("continuation-token", query.get("start-after", ""))
        keys = sorted(key for key in self.objects if key > start and key.startswith(query.get("prefix", "")))
        count = min(PAGE_KEYS, int(query.get("max-keys", PAGE_KEYS)))

        entry = "<Contents><Key>{}</Key><Size>{}</Size><LastModified>2020-01-01T00:00:00Z</LastModified></Contents>"
        text = "".join(entry.format(key, len(self.objects[key])) for key in keys[:count])
        if len(keys) > count:
            text += f"<NextContinuationToken>{keys[count - 1]}</NextContinuationToken>"
        return Response(200, f"<ListBucketResult>{text}</ListBucketResult>".encode())

    def read(self, request: Request) -> Response:
        contents = self.objects.get(request.key)
        if contents is None:
            return error(404, "NoSuchKey")
        if "Range" not in request.headers:
            return Response(200, contents)

        first, last = request.headers["Range"].removeprefix("bytes=").split("-")
        wanted = slice(int(first), int(last) + 1 if last else None) if first else slice(-int(last), None)
        start, end, _ = wanted.indices(len(contents))
        if start >= end:
            return error(416, "InvalidRange")
        return Response(206, contents[wanted], {"Content-Range": f"bytes {start}-{end - 1}/{len(contents)}"})

    def delete_many(self, keys: list[str]) -> Response:
        for key in keys:
            self.objects.pop(key, None)

        text = "".join(f"<Deleted><Key>{key}</Key></Deleted>" for key in keys)
        return Response(200, f"<DeleteResult>{text}</DeleteResult>".encode())


class Handler(http.server.BaseHTTPRequestHandler):
    server: MockS3
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self) -> None:
        try:
            super().handle()
        except ConnectionError:
            # The client was killed, or has timed out.
            return

    def do_GET(self) -> None:
        size = int(self.headers.get("Content-Length", 0))
        body = self.rfile.read(size)
        if len(body) < size:
            raise ConnectionResetError

        path, _, query_text = self.path.partition("?")
        query = dict(urllib.parse.parse_qsl(query_text))
        key = urllib.parse.unquote(path).removeprefix(f"/{BUCKET}").removeprefix("/")
        kind = "LIST" if "list-type" in query else self.command
        self.send(self.server.respond(Request(kind, key, query, self.headers, size), body))

    do_HEAD = do_PUT = do_POST = do_DELETE = do_GET

    def send(self, response: Response) -> None:
        usual = {"Content-Length": str(len(response.body)), "ETag": '"0"', "Last-Modified": self.date_time_string(0)}

        self.send_response_only(response.status)
        for name, text in (usual | response.headers).items():
            self.send_header(name, text)
        self.end_headers()

        if self.command != "HEAD":
            self.wfile.write(response.body)
