"""What the console refuses, and how it works behind a proxy."""

import http.client
import http.server
import re
import subprocess
import threading
import urllib.parse

import fixtures
from playwright.sync_api import expect
from visitor import SharedClusterTest

PREFIX = "/ops/kafka"


def send(url, method, path, body=None, **headers):
    """Sends a request exactly as it is given. Returns the response and its body."""
    connection = http.client.HTTPConnection(urllib.parse.urlsplit(url).netloc, timeout=fixtures.PATIENCE_S)
    connection.request(method, path, body, headers)
    response = connection.getresponse()

    content = response.read()
    connection.close()
    return response, content


def token_in(page):
    return re.search(rb'name="token" value="([^"]+)"', page)[1].decode()


class Proxy(http.server.BaseHTTPRequestHandler):
    """Serves a console below a prefix, under the console's own Host, as nginx does by default."""

    def do_GET(self):
        if not self.path.startswith(PREFIX):
            return self.send_error(404)

        path = (self.path.removeprefix(PREFIX) or "/") if self.server.strips else self.path
        headers = {name: value for name, value in self.headers.items() if name != "Host"}
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        response, content = send(self.server.console, self.command, path, body, **headers)

        self.send_response_only(response.status)
        for name, value in response.getheaders():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(content)

    do_POST = do_GET

    def log_message(self, *_):
        pass


class Guards(SharedClusterTest):
    def exists(self, topic):
        return topic in self.cluster.metadata().topics

    def test_other_sites_can_neither_read_nor_change(self):
        url = self.cluster.url
        origin = url.rstrip("/")
        token = token_in(send(url, "GET", "/create-topic")[1])

        response, content = send(url, "GET", "/topics", Host="rebound.example:9080")
        self.assertEqual(response.status, 403)
        self.assertIn(b"quipu.console.url", content)

        for path, body, headers in [
            ("/create-topic", f"name=forged&token={token}", {}),
            ("/create-topic", f"name=forged&token={token}", {"Origin": "http://127.0.0.1:1"}),
            ("/create-topic", "name=forged&token=guessed", {"Origin": origin}),
            (f"/create-topic?token={token}", "name=forged", {"Origin": origin}),
        ]:
            self.assertEqual(send(url, "POST", path, body, **headers)[0].status, 403, (path, body, headers))
        self.assertEqual(send(url, "GET", f"/create-topic?name=forged&token={token}")[0].status, 200)

        self.assertEqual(send(url, "POST", "/create-topic", f"name=honest&token={token}", Origin=origin)[0].status, 303)
        fixtures.until("the honest one exists", lambda: self.exists("honest"))
        self.assertFalse(self.exists("forged"))

    def test_every_response_forbids_scripts_frames_and_guessing(self):
        topic = self.cluster.topic()
        self.cluster.produce(topic, ["<script>alert(1)</script>"])
        download = f"/download?topic={topic}&partition=0&offset=0&part=value"

        for path, status in ("/topics", 200), (download, 200), ("/console.js", 200), ("/../Cargo.toml", 404), ("/%2e%2e/", 404):
            response, _ = send(self.cluster.url, "GET", path)
            self.assertEqual((response.status, response.headers["X-Content-Type-Options"]), (status, "nosniff"))
            self.assertRegex(response.headers["Content-Security-Policy"], "^default-src 'self';.*frame-ancestors 'none'")

        headers = send(self.cluster.url, "GET", download)[0].headers
        self.assertEqual((headers["Content-Type"], headers.get_content_disposition()), ("application/octet-stream", "attachment"))

    def test_read_only_console_refuses_every_form(self):
        topic = self.cluster.topic()
        url = fixtures.console(self.cluster.bootstrap, "--read-only").url
        visitor = self.visit(url)
        visitor.open("topic", topic=topic)
        expect(visitor.page.locator(".page-head .links a")).to_have_text(["Browse records"])

        body = f"topic={topic}&confirm={topic}&token={token_in(send(url, 'GET', '/replicas')[1])}"
        response, content = send(url, "POST", "/delete-topic", body, Origin=url.rstrip("/"))
        self.assertEqual(response.status, 403)
        self.assertIn(b"This console is read-only", content)
        self.assertTrue(self.exists(topic))

    def test_start_refuses_what_would_be_open_or_without_effect(self):
        serve = ["serve", "--listen=127.0.0.1:0", "--data-dir", fixtures.directory()]
        for words, expected in [
            (["console", "--listen=0.0.0.0:0"], "--allow-anonymous"),
            ([*serve, "--console=:0"], "quipu.console.allow.anonymous=true"),
            ([*serve, "--read-only"], "turn it on with --console"),
            ([*serve, "--console=127.0.0.1:0", "--set=quipu.console.tls=true"], "ssl.keystore.location"),
            ([*serve, "--console=127.0.0.1:0", "--set=quipu.console.listener=OTHER"], "no listener OTHER"),
            ([*serve, f"--console={urllib.parse.urlsplit(self.cluster.url).netloc}"], "choose another address"),
            (["console", "--schema-registry=http://user:secret@127.0.0.1:1"], "basic.auth.user.info"),
        ]:
            done = subprocess.run([fixtures.BINARY, *words], capture_output=True, text=True, timeout=fixtures.PATIENCE_S)
            self.assertEqual(done.returncode, 1, words)
            self.assertIn(expected, done.stderr)

    def test_console_works_below_a_prefix_of_a_proxy(self):
        proxy = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Proxy))
        public = f"http://localhost:{proxy.server_port}{PREFIX}"
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        self.addCleanup(proxy.shutdown)

        broker = ["serve", "--listen=127.0.0.1:0", "--data-dir", fixtures.directory(), "--console=127.0.0.1:0"]
        proxy.console = fixtures.Quipu(*broker, f"--set=quipu.console.url={public}").url

        for proxy.strips in True, False:
            visitor = self.visit(public)
            visitor.open("")
            visitor.sees("Healthy: 1 broker")
            expect(visitor.page.locator(".top")).to_have_css("position", "sticky")

            visitor.follow("Topics")
            visitor.follow("Create topic")
            visitor.submit("Create", {"Name": f"strips-{proxy.strips}"})
            self.assertTrue(visitor.page.url.startswith(f"{public}/topic?topic=strips-"), visitor.page.url)
