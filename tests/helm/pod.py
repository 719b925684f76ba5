"""Runs the containers of a pod as a kubelet would: each in the image's root, as its user, with its variables and volumes."""

import http.client
import os
import re
import shlex
import socket
import ssl
import subprocess
import time

import image
from launcher import PATIENCE_S, Process

# An attempt may start a process or a TLS handshake.
RETRY_PAUSE_S = 0.1


class Pod:
    """`fields` has the values of the downward API by their path. All pods share one network, each with a loopback address."""

    def __init__(self, namespace, spec, fields):
        self.namespace = namespace
        self.spec = spec
        self.fields = fields
        self.name = fields["metadata.name"]
        self.address = namespace.address_of(self.name)
        self.home = namespace.new_directory(self.name)
        self.process = None
        (self.container,) = spec["containers"]

        self.volumes = {"data": namespace.claim(f"data-{self.name}")}
        for volume in spec.get("volumes", []):
            claim = volume.get("persistentVolumeClaim")
            self.volumes[volume["name"]] = namespace.claim(claim["claimName"]) if claim else self.home / volume["name"]
        self.update_volumes()

    def start(self):
        for container in self.spec.get("initContainers", []):
            self.initialize(container)

        self.process = Process(self.command(self.container), self.home / "log")
        return self

    def initialize(self, container):
        process = Process(self.command(container), self.home / "init-log")

        # The container waits for the brokers, so the log of one that has failed says more than its own.
        self.namespace.broker().wait_until(f"{self.name} is initialized", lambda: not process.is_running())
        assert process.returncode == 0, process.last_lines()

    def run(self, words=None, text=""):
        """Runs the container to its end, or other words in its place, as `kubectl exec` does."""
        command = self.command(self.container, words)
        output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        return subprocess.run(command, input=text, text=True, timeout=PATIENCE_S, check=False, **output)

    def exec(self, line, text=""):
        done = self.run(words=["sh", "-c", line], text=text)
        assert done.returncode == 0, done.stdout
        return done.stdout

    def wait_until_ready(self):
        self.wait_until(f"{self.name} is ready", lambda: self.passes("readinessProbe"))

    def wait_until(self, what, attempt):
        """Fails if this pod's process ends first."""
        self.process.wait_until(what, lambda: attempt() or time.sleep(RETRY_PAUSE_S))

    def passes(self, probe):
        action = self.container[probe].get("httpGet") or self.container[probe]["tcpSocket"]
        (port,) = [port["containerPort"] for port in self.container["ports"] if port["name"] == action["port"]]

        try:
            if "path" not in action:
                socket.create_connection((self.address, port), 1).close()
                return True
            return 200 <= self.request(port, action["path"], action.get("scheme", "HTTP"))[0].status < 400
        except OSError:
            return False

    def request(self, port, path, scheme="HTTP", body=None, headers=None):
        """Returns the response and its text. Like a kubelet, it checks no certificate."""
        if scheme == "HTTPS":
            connection = http.client.HTTPSConnection(self.address, port, timeout=30, context=ssl._create_unverified_context())
        else:
            connection = http.client.HTTPConnection(self.address, port, timeout=30)

        try:
            connection.request("POST" if body else "GET", path, body, headers or {})
            response = connection.getresponse()
            return response, response.read().decode()
        finally:
            connection.close()

    def update_volumes(self):
        for volume in self.spec.get("volumes", []):
            if "persistentVolumeClaim" not in volume:
                project(self.volumes[volume["name"]], self.files_of(volume))

    def files_of(self, volume):
        if source := volume.get("secret"):
            data = self.namespace.secrets.get(source["secretName"])
        else:
            source = volume["configMap"]
            data = self.namespace.config_maps.get(source["name"])

        assert data is not None or source.get("optional"), f"{self.name} would wait for {source}"
        if "items" in source:
            return {item["path"]: data[item["key"]] for item in source["items"]}
        return data or {}

    def variables(self, container):
        variables = {}
        for variable in container.get("env", []):
            source = variable.get("valueFrom", {})
            if field := source.get("fieldRef"):
                value = self.fields[field["fieldPath"]]
            elif key := source.get("secretKeyRef"):
                value = self.namespace.secrets[key["name"]][key["key"]]
            else:
                value = expand(variable["value"], variables)
            variables[variable["name"]] = value
        return variables

    def command(self, container, words=None):
        """Returns the command that runs a container on this machine. Its mounts end with its process."""
        variables = self.variables(container)
        words = words or [expand(word, variables) for word in container["command"]]
        assignments = [f"{name}={value}" for name, value in (image.ENVIRONMENT | variables).items()]

        mounts = {"/proc": "/proc", "/dev/null": "/dev/null", "/dev/urandom": "/dev/urandom", "/etc/hosts": self.namespace.hosts}
        mounts |= {mount["mountPath"]: self.volumes[mount["name"]] for mount in container["volumeMounts"]}
        root = self.root_of(container, mounts)

        steps = [shlex.join(["mount", "--bind", str(source), f"{root}{target}"]) for target, source in mounts.items()]
        script = " && ".join([*steps, 'exec "$@"'])
        inside = ["/usr/bin/env", "-i", *(self.at_own_address(word) for word in [*assignments, *words])]
        return ["unshare", "--mount", "sh", "-c", script, "sh", "chroot", f"--userspec={image.USER}", root, *inside]

    def root_of(self, container, mounts):
        """Returns a copy of the image with the mount points. It belongs to root, so the container cannot write to it."""
        root = self.home / f"root-of-{container['name']}"

        if not root.exists():
            subprocess.run(["cp", "--archive", "--link", self.namespace.image, root], check=True)
            for target, source in mounts.items():
                point = root / target.lstrip("/")
                point.parent.mkdir(parents=True, exist_ok=True)
                (point.mkdir if os.path.isdir(source) else point.touch)()
        return root

    def at_own_address(self, word):
        """Replaces an address for all interfaces, such as `:9092`, with the pod's own."""
        if not self.namespace.shares_ports:
            return word
        return re.sub(r"(=|://)(:\d+)$", rf"\g<1>{self.address}\2", word)


def expand(text, variables):
    """Replaces `$(NAME)` as Kubernetes does: an unknown name stays, and `$$` is a dollar sign."""
    return re.sub(r"\$\$|\$\(([^)]*)\)", lambda found: "$" if found[0] == "$$" else variables.get(found[1], found[0]), text)


def project(directory, files):
    """Writes the files as a kubelet does: as links into a directory that one rename replaces."""
    directory.mkdir(exist_ok=True)
    version = directory / f"..{len(list(directory.iterdir()))}"
    version.mkdir()
    for name, text in files.items():
        (version / name).write_text(text)

    (directory / "..next").symlink_to(version.name)
    (directory / "..next").rename(directory / "..data")

    for name in files:
        if not (directory / name).is_symlink():
            (directory / name).symlink_to(f"..data/{name}")
