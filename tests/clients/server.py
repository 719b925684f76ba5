"""Starts and ends a server of our own: a free port, a data directory of its own, everything else its defaults."""
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

import tokens

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "launcher"))
from launcher import Process, accepts, free_port, serve  # noqa: E402


class Server:
    """`quipu serve`; `log_path` holds what it prints."""

    def __init__(self, binary, configs=(), directory=None):
        self.binary, self.configs = os.path.abspath(binary), list(configs)
        self.own = directory is None
        self.directory = directory or tempfile.mkdtemp(prefix="quipu-clients-")
        self.data = os.path.join(self.directory, "data")
        self.log_path = os.path.join(self.directory, "server.log")
        self.bootstrap = f"127.0.0.1:{free_port()}"
        self.process = None

    def start(self, seconds=20):
        """Starts it and waits until it accepts connections."""
        self.begin()
        self.wait(seconds)

    def begin(self):
        """Starts it."""
        settings = [f"listeners=PLAINTEXT://{self.bootstrap}", f"log.dirs={self.data}", *self.configs]
        self.process = Process(serve(self.binary, settings), self.log_path)

    def wait(self, seconds=20):
        """Waits until it accepts connections."""
        port = int(self.bootstrap.rsplit(":", 1)[1])
        self.process.wait_until("it accepts connections", lambda: accepts(port), seconds)

    def stop(self, seconds=20):
        """Ends it as an operator would; an error when it does not end well."""
        code = self.process.stop(seconds)
        if code != 0:
            raise RuntimeError(f"the server ended with {code}:\n{self.log()}")

    def kill(self):
        """kill -9."""
        if self.process:
            self.process.end()

    def log(self):
        """The end of what it printed."""
        return self.process.last_lines() if self.process else ""

    def clean(self):
        """Ends it if need be and removes the directory this object made."""
        self.kill()
        if self.own:
            shutil.rmtree(self.directory, ignore_errors=True)


class MonitoredServer(Server):
    """A server with an HTTP endpoint. Clients get the URL of its metrics and the path of its log in `environment`."""

    def __init__(self, binary, configs=()):
        address = f"127.0.0.1:{free_port()}"
        super().__init__(binary, [*configs, f"quipu.http.listen={address}"])
        self.environment = {"METRICS": f"http://{address}/metrics", "LOG": self.log_path}


def make_certificates(parent):
    """Runs make-certificates, and returns its directory."""
    script = os.path.join(os.path.dirname(os.path.abspath(__file__)), "make-certificates")
    subprocess.run([script, f"{parent}/tls", "127.0.0.1"], check=True, capture_output=True)
    return f"{parent}/tls"


class SecuredServer(Server):
    """A server with SASL_SSL, client certificates, short sessions and the authorizer. Clients get its `environment`.

    Each mechanism has a topic and a group of its name. The user alice may read and write only those, and not the topic `denied`.
    """

    MECHANISMS = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"]
    PLAIN = "sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required"
    SESSION_MS = 3000

    def __init__(self, binary, configs=()):
        super().__init__(binary, configs)
        home = make_certificates(self.directory)
        key = tokens.Key(home, "provider")
        tokens.publish(f"{home}/keys.json", [key])
        self.environment = {"CERTIFICATES": home, "SESSION_MS": str(self.SESSION_MS), "PASSWORD": "alices-secret", "TOKEN": key.token(),
                            "WRONG_PASSWORD": "wrong", "WRONG_TOKEN": tokens.Key(home, "stranger").token(kid=key.name)}
        self.configs += [
            f"listeners=SASL_SSL://{self.bootstrap}", f"ssl.keystore.location={home}/broker.pem", f"ssl.truststore.location={home}/ca.crt",
            "listener.name.sasl_ssl.ssl.client.auth=required", f"sasl.enabled.mechanisms={','.join(self.MECHANISMS)}",
            f'listener.name.sasl_ssl.plain.{self.PLAIN} user_alice="alices-secret" user_admin="admins-secret";',
            "quipu.scram.initial.users=" + ";".join(f"SCRAM-SHA-{bits}=[name=alice,password=alices-secret]" for bits in (256, 512)),
            f"sasl.oauthbearer.jwks.endpoint.url=file://{home}/keys.json", *tokens.EXPECTED,
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:admin",
            f"connections.max.reauth.ms={self.SESSION_MS}", "delegation.token.secret.key=tokens-secret",
            "quota.window.num=1", "controller.quota.window.num=1"]
        self.admin = f"{home}/admin.properties"
        with open(self.admin, "w") as file:
            print("security.protocol=SASL_SSL", "sasl.mechanism=PLAIN", f'{self.PLAIN} username="admin" password="admins-secret";',
                  "ssl.truststore.type=PEM", f"ssl.truststore.location={home}/ca.crt",
                  "ssl.keystore.type=PEM", f"ssl.keystore.location={home}/alice.pem", sep="\n", file=file)

    def start(self, seconds=20):
        super().start(seconds)
        for topic in [*self.MECHANISMS, "denied"]:
            self.quipu("topic", "create", topic)
        for kind, operations in ("topic", "Read,Write"), ("group", "Read"):
            self.quipu("acl", "add", "--allow=alice", f"--operation={operations}", *(f"--{kind}={name}" for name in self.MECHANISMS))

    def quipu(self, *words):
        """Runs a command as the super user."""
        subprocess.run([self.binary, *words, "-b", self.bootstrap, "--command-config", self.admin], check=True, stdout=subprocess.DEVNULL)


class Cluster:
    """Three servers that vote, with the ids 1 to 3."""

    def __init__(self, binary, configs=()):
        self.directory = tempfile.mkdtemp(prefix="quipu-clients-")
        peers = {node: f"127.0.0.1:{free_port()}" for node in (1, 2, 3)}
        voters = ",".join(f"{node}@{address}" for node, address in peers.items())
        self.servers = []
        for node, address in peers.items():
            own = [f"node.id={node}", f"quipu.voters={voters}", f"quipu.peer.listen={address}", *configs]
            directory = os.path.join(self.directory, str(node))
            os.mkdir(directory)
            self.servers.append(Server(binary, own, directory))
        self.bootstrap = ",".join(server.bootstrap for server in self.servers)

    def start(self, seconds=30):
        """Starts all of them and waits until they accept connections."""
        for server in self.servers:
            server.begin()
        for server in self.servers:
            server.wait(seconds)

    def log(self):
        """The end of what each printed."""
        return "".join(f"-- broker {at + 1}\n{server.log()}" for at, server in enumerate(self.servers))

    def clean(self):
        """Ends them, kill -9, and removes their directories."""
        for server in self.servers:
            server.kill()
        shutil.rmtree(self.directory, ignore_errors=True)
