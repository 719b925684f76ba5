"""The cluster with its bucket, and the operator's command line."""

import json
import pathlib
import subprocess

import security
from cloud import build_delays
from node import Node
from s3_server import BUCKET, S3Server
from timeline import say, wait_for

RACKS = ["rack-a", "rack-b", "rack-c"]
BROKERS = 5
VOTERS = 3

# These brokers, of which one votes, are never stopped after the upgrade, so that a leak adds up in them.
STEADY = [1, 4]

HEALTH_S = 180
COMMAND_S = 600

SETTINGS = [
    "auto.create.topics.enable=false",
    "quipu.peer.tls=require",
    "quipu.http.tls=true",
    "sasl.enabled.mechanisms=SCRAM-SHA-512",
    f"quipu.scram.initial.users=SCRAM-SHA-512=[name={security.ADMIN},password={security.password_of(security.ADMIN)}]",
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    f"super.users=User:{security.ADMIN}",
    f"quipu.remote.storage.url=s3://{BUCKET}/soak",
    # Periodic work is more frequent than by default, so that it coincides with the faults.
    "quipu.remote.upload.interval.ms=15000",
    "remote.log.manager.task.interval.ms=5000",
    "log.retention.check.interval.ms=5000",
    "quipu.balancer.interval.ms=5000",
    "leader.imbalance.check.interval.seconds=25",
    # Each move of a coordinator begins the sessions anew. As by default, they are shorter than the imbalance check.
    "group.streams.min.session.timeout.ms=15000",
    "group.streams.session.timeout.ms=15000",
    # The internal topics are small enough to be rolled and compacted during a run.
    "offsets.topic.num.partitions=6",
    "offsets.topic.segment.bytes=1048576",
    "transaction.state.log.num.partitions=6",
    "transaction.state.log.segment.bytes=1048576",
    "share.coordinator.state.topic.num.partitions=6",
    "share.coordinator.state.topic.segment.bytes=1048576",
    # At these low rates, caches of the default sizes would grow for the whole run, like a leak.
    "quipu.hot.tail.bytes=1048576",
    "quipu.remote.read.memory.bytes=4194304",
    # The scrubber is at work throughout a run.
    "quipu.scrub.interval.ms=30000",
    "quipu.scrub.bytes.per.second=33554432",
]


class Deployment:
    def __init__(self, work: pathlib.Path, binary: str, old_binary: str | None):
        self.work = work
        self.new_binary = binary
        self.binary = old_binary or binary

        build_delays(work)
        security.create_certificates(work)
        security.write_java_settings(work, security.ADMIN)
        self.bucket = S3Server(work / "minio")

        self.nodes: dict[int, Node] = {}
        self.last_id = 0
        first = [self.add_node() for _ in range(BROKERS)]

        self.voters = ",".join(f"{node.id}@{node.peer_address}" for node in first[:VOTERS])

    @property
    def bootstrap(self) -> str:
        return ",".join(f"127.0.0.1:{node.port}" for node in self.nodes.values())

    def start(self) -> None:
        self.bucket.start()
        for node in self.nodes.values():
            self.start_node(node)

        wait_for("the first start", self.health_problems, HEALTH_S)

    def add_node(self) -> Node:
        """Prepares a broker in the rack that has the fewest."""
        racks = [node.rack for node in self.nodes.values()]

        self.last_id += 1
        self.nodes[self.last_id] = Node(self.work, self.last_id, min(RACKS, key=racks.count))
        return self.nodes[self.last_id]

    def start_node(self, node: Node) -> None:
        settings = [*SETTINGS, *self.bucket.settings()]
        settings += [f"ssl.keystore.location={self.work}/broker.pem", f"ssl.truststore.location={self.work}/ca.crt"]

        if node.id <= VOTERS:
            settings += [f"quipu.voters={self.voters}"]
        else:
            members = [other.peer_address for other in self.nodes.values() if other is not node]
            settings += [f"quipu.join={','.join(members[:2])}", f"quipu.peer.advertised={node.peer_address}"]

        node.configure(settings)
        node.start(self.binary)

    def upgrade(self) -> None:
        """Follows docs/guides/upgrading.md, and waits until the feature level rises."""
        self.binary = self.new_binary
        raised_before = self.raised_levels()

        for node in self.nodes.values():
            say(f"upgrade: {node.name} restarts with the new release")
            node.stop()
            self.start_node(node)
            wait_for(f"health after the upgrade of {node.name}", self.health_problems, HEALTH_S)

        wait_for("a new feature level", lambda: [] if self.raised_levels() > raised_before else ["no controller logs one"], 60)

    def raised_levels(self) -> int:
        return sum(node.log().count("every broker supports feature level") for node in self.nodes.values())

    def remove(self) -> None:
        for node in self.nodes.values():
            node.remove()

        if self.bucket.process:
            self.bucket.kill()

    def attempt(self, *words: object, user: str = security.ADMIN, stdin: str = "") -> subprocess.CompletedProcess[str]:
        """Runs a `quipu` command, and appends its output to commands.log."""
        # The old release is not optimized. On a busy machine, its SCRAM logins take longer than it waits for them.
        command = [self.new_binary, *map(str, words)]
        connection = ["--bootstrap", self.bootstrap, "--command-config", f"{self.work}/users/{user}.properties"]
        done = subprocess.run(command + connection, input=stdin, capture_output=True, text=True, timeout=COMMAND_S, check=False)

        with open(self.work / "commands.log", "a") as log:
            print("$ quipu", *words, f"\n{done.stdout}{done.stderr}", file=log)
        return done

    def quipu(self, *words: object, stdin: str = "") -> str:
        """Returns the output of a command that must succeed."""
        done = self.attempt(*words, stdin=stdin)
        if done.returncode != 0:
            raise RuntimeError(f"`quipu {' '.join(map(str, words))}` ended with {done.returncode}: {done.stderr.strip()}")
        return done.stdout

    def health_problems(self) -> list[str]:
        """Returns the output of `quipu cluster health` unless it passes. Raises an error if a broker has ended by itself."""
        for node in self.nodes.values():
            if node.process and not node.process.is_running():
                raise RuntimeError(f"{node.name} ended with {node.process.returncode}:\n{node.process.last_lines()}")

        done = self.attempt("cluster", "health")
        return [(done.stdout + done.stderr).strip()] if done.returncode != 0 else []

    def info(self) -> dict:
        return json.loads(self.quipu("cluster", "info", "--format=json"))

    def controller(self) -> Node:
        return self.nodes[self.info()["active_controller"]]

    def replica_count(self, node: Node) -> int:
        return len(json.loads(self.quipu("cluster", "reassign", "--broker", node.id, "--list", "--format=json")))
