"""Stands in for Helm and the controllers of Kubernetes: runs the hooks, and starts, replaces and stops the pods of a release."""

import itertools
import os

import chart
from pod import Pod

ZONES = ["zone-a", "zone-b", "zone-c"]
ZONE_LABEL = "metadata.labels['topology.kubernetes.io/zone']"

NETWORKS = itertools.count(1)


class Namespace:
    """A namespace with at most one release. Pod N runs on `node-N`, and the nodes take turns in the zones."""

    def __init__(self, home, image, release=chart.RELEASE, name=chart.NAMESPACE):
        self.home = home
        self.image = image
        self.release = release
        self.name = name

        # Whether Kubernetes copies the zone of a node to its pods.
        self.labels_pods = True
        # Whether several pods need one port. If not, each listens on all addresses, exactly as it is rendered.
        self.shares_ports = True

        self.secrets = {}
        self.config_maps = {}
        self.objects = {}
        self.pods = {}

        self.network = next(NETWORKS)
        self.addresses = {}
        self.directories = itertools.count()
        self.hosts = home / "hosts"
        self.hosts.write_text("127.0.0.1 localhost\n")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for pod in self.pods.values():
            pod.process.end()

    def render(self, values):
        return chart.render(values, release=self.release, namespace=self.name)

    def guard(self, values):
        """Returns the output of the hook that precedes a change, or raises `Refused` with it."""
        return self.run_hooks(self.render(values), "pre-upgrade")

    def upgrade(self, values):
        """Does what `helm upgrade --install --wait` does."""
        objects = self.render(values)
        event = "upgrade" if self.objects else "install"

        self.run_hooks(objects, f"pre-{event}")
        self.apply(objects)
        self.wait_until_ready()
        self.run_hooks(objects, f"post-{event}")

    def uninstall(self):
        for one in self.objects.values():
            if one["kind"] == "ConfigMap" and annotation(one, "helm.sh/resource-policy") != "keep":
                del self.config_maps[one["metadata"]["name"]]
        self.apply({})

    def run_hooks(self, objects, event):
        jobs = [one for one in objects.values() if event in annotation(one, "helm.sh/hook").split(",")]
        return "".join(self.run_job(job) for job in jobs)

    def run_job(self, job):
        done = Pod(self, job["spec"]["template"]["spec"], {"metadata.name": job["metadata"]["name"]}).run()
        if done.returncode:
            raise chart.Refused(done.stdout)
        return done.stdout

    def apply(self, objects):
        """Stops the pods that are no longer wanted, starts the new ones, and replaces the changed ones one at a time."""
        before, wanted = pod_templates(self.objects), pod_templates(objects)
        self.objects = objects
        self.config_maps |= {one["metadata"]["name"]: one["data"] for one in objects.values() if one["kind"] == "ConfigMap"}

        for name in before.keys() - wanted.keys():
            self.stop(name)
        for name, template in wanted.items():
            if name not in before:
                self.start(name, template)

        for name, template in reversed(wanted.items()):
            if before.get(name, template) != template:
                self.stop(name)
                self.start(name, template).wait_until_ready()

    def start(self, name, template):
        ordinal = int(name.rsplit("-", 1)[1])
        zone = ZONES[ordinal % len(ZONES)] if self.labels_pods else ""
        fields = {"metadata.name": name, "metadata.namespace": self.name, "spec.nodeName": f"node-{ordinal}", ZONE_LABEL: zone}

        self.publish(name, template["metadata"]["labels"])
        self.pods[name] = Pod(self, template["spec"], fields).start()
        return self.pods[name]

    def stop(self, name):
        process = self.pods.pop(name).process
        if process.is_running():
            assert process.stop() == 0, process.last_lines()

    def publish(self, pod, labels):
        """Gives the pod the names of the Services that select it."""
        for service in self.objects.values():
            if service["kind"] == "Service" and service["spec"]["selector"].items() <= labels.items():
                prefix = f"{pod}." if service["spec"].get("clusterIP") == "None" else ""
                with self.hosts.open("a") as hosts:
                    hosts.write(f"{self.address_of(pod)} {prefix}{service['metadata']['name']}.{self.name}.svc\n")

    def wait_until_ready(self):
        for pod in self.pods.values():
            pod.wait_until_ready()

    def update_volumes(self):
        for pod in self.pods.values():
            pod.update_volumes()

    def broker(self, ordinal=0):
        return self.pods[f"{self.release}-{ordinal}"]

    def address_of(self, pod):
        return self.addresses.setdefault(pod, f"127.{self.network}.0.{len(self.addresses) + 1}")

    def new_directory(self, name):
        directory = self.home / f"{next(self.directories)}-{name}"
        directory.mkdir()
        return directory

    def claim(self, name):
        """Returns the directory of a volume, which outlasts its pod."""
        directory = self.home / name
        if not directory.exists():
            (directory / "lost+found").mkdir(mode=0o700, parents=True)
            os.chown(directory, 1000, 0)
        return directory


def annotation(one, name):
    return one["metadata"].get("annotations", {}).get(name, "")


def pod_templates(objects):
    """Returns the template of each pod by its name, those of brokers first."""
    return {
        f"{one['metadata']['name']}-{ordinal}": one["spec"]["template"]
        for kind in ("StatefulSet", "Deployment")
        for one in objects.values()
        if one["kind"] == kind
        for ordinal in range(one["spec"]["replicas"])
    }
