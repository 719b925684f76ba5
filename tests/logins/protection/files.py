"""Makes the certificates, stores and tokens in the working directory, and serves the keys of an OAuth provider."""

import contextlib
import functools
import http.server
import pathlib
import threading
import time

import tokens
from stores import AUTHORITY, HOST, KEY_PASSWORD, PASSWORD, export, issue, sh

SECRET = "open-sesame"


def make_all():
    make_certificates()
    make_tokens()


def make_certificates():
    for authority in "ca", "other":
        issue(authority, by=None, extensions=AUTHORITY)
        issue(f"of-{authority}", by=authority)
    sh("cat ca.crt other.crt >both.crt")

    issue("broker", extensions=f"{HOST},IP:127.0.0.1")
    issue("renewed", subject="/CN=broker", extensions=f"{HOST},IP:127.0.0.1")
    issue("renamed", extensions=f"{HOST},IP:127.0.0.1")
    issue("fewer-hosts", subject="/CN=broker")

    export("renewed.p12", "-in renewed.pem")
    export("other.p12", "-nokeys -in other.crt")
    sh(f"openssl pkcs8 -topk8 -passout pass:{KEY_PASSWORD} -in renewed.key | cat - renewed.crt >locked.pem")

    issue("revoked")
    pathlib.Path("index").touch()
    pathlib.Path("ca.cnf").write_text("[ca]\ndefault_ca=own\n[own]\ndatabase=index\ndefault_md=sha256\n")
    authority = "openssl ca -config ca.cnf -cert ca.crt -keyfile ca.key"
    sh(f"{authority} -revoke revoked.crt && {authority} -gencrl -crldays 2 -out revoked.crl")


def make_tokens():
    key, new_key = tokens.Key(".", "usual"), tokens.Key(".", "new")
    tokens.publish("keys.json", [key])
    tokens.publish("new-keys.json", [new_key])

    signed = {
        "usual": key.token(email="ann@acme.test"),
        "new-key": new_key.token(),
        "other-issuer": key.token(iss="other"),
        "other-audience": key.token(aud="other"),
        "expired": key.token(exp=int(time.time()) - 3600),
    }
    for name, token in signed.items():
        pathlib.Path(f"{name}.jwt").write_text(token)


@functools.cache
def text(file):
    return pathlib.Path(file).read_text()


def secrets_in(output):
    """Returns the passwords, and the parts of keys and tokens, that a text contains."""
    keys = [text(f"{name}.key").splitlines()[2] for name in ("broker", "renewed")]
    signature = text("usual.jwt").split(".")[2]

    return [secret for secret in (SECRET, PASSWORD, KEY_PASSWORD, *keys, signature) if secret in output]


class Provider(http.server.BaseHTTPRequestHandler):
    """Answers the first request for each path with the usual key, and later ones with the new key."""

    asked = set()

    def do_GET(self):
        keys = text("new-keys.json" if self.path in self.asked else "keys.json")
        self.asked.add(self.path)

        with contextlib.suppress(ConnectionError):
            self.wfile.write(f"HTTP/1.0 200 OK\r\n\r\n{keys}".encode())


def start_provider():
    """Returns its port."""
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Provider)
    threading.Thread(target=server.serve_forever, daemon=True).start()

    return server.server_port
