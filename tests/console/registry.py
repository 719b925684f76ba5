"""A stand-in for a schema registry: the requests of Confluent's serializers, and those of the console."""

import base64
import http.server
import json
import threading
import urllib.parse


class Registry(http.server.ThreadingHTTPServer):
    """Keeps schemas as they were sent. With a `login`, it refuses requests without that."""

    def __init__(self, login=None):
        super().__init__(("127.0.0.1", 0), Requests)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.authorization = login and "Basic " + base64.b64encode(login.encode()).decode()
        self.schemas = []
        self.subjects = {}
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def register(self, subject, schema):
        if schema not in self.schemas:
            self.schemas.append(schema)

        versions = self.subjects.setdefault(subject, [])
        if schema not in versions:
            versions.append(schema)
        return self.version(subject, versions.index(schema) + 1)

    def version(self, subject, number):
        schema = self.subjects[subject][number - 1]
        return schema | {"subject": subject, "version": number, "id": self.schemas.index(schema) + 1}


class Requests(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        try:
            match self.parts():
                case ["schemas", "ids", number]:
                    self.answer(200, self.server.schemas[int(number) - 1])
                case ["subjects", subject, "versions", number]:
                    self.answer(200, self.server.version(subject, int(number)))
                case _:
                    raise LookupError
        except LookupError:
            self.answer(404, {"error_code": 40403, "message": "not found"})

    def do_POST(self):
        schema = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.answer(200, self.server.register(self.parts()[1], schema))

    def parts(self):
        return [urllib.parse.unquote(part) for part in urllib.parse.urlsplit(self.path).path.split("/")[1:]]

    def answer(self, status, content):
        if self.server.authorization not in (None, self.headers["Authorization"]):
            status, content = 401, {}

        body = json.dumps(content).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/vnd.schemaregistry.v1+json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass
