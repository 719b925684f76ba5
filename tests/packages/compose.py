"""Runs docs/compose.yaml with podman-compose, with faults under load."""
import os, re, subprocess, tempfile, threading, time

from commands import PATIENCE_S, ROOT, Container, attempt, sh, until

PROJECT = f"quipu{os.getpid()}"
BROKERS = [Container(f"{PROJECT}_kafka-{n}_1") for n in range(3)]
VOLUMES = [f"{PROJECT}_kafka_{n}_data" for n in range(3)]
NETWORK = f"{PROJECT}_default"
INSIDE = ["podman", "run", "--rm", "--interactive", "--no-healthcheck", "--network", NETWORK, "quipu"]
SERVERS = ["--bootstrap-server", "kafka-0:9092,kafka-1:9092,kafka-2:9092"]
KCAT = ["kcat", "-b", "127.0.0.1:9094,127.0.0.1:9095,127.0.0.1:9096"]


def compose(*words):
    return sh("podman-compose", "-p", PROJECT, "-f", ROOT / "docs/compose.yaml", *words)


def up():
    """Starts the brokers. Returns their volumes, also those without a name in the file."""
    compose("up", "-d")
    for broker in BROKERS:
        broker.wait_until_healthy()
    return sh("podman", "inspect", "--format={{range .Mounts}}{{.Name}} {{end}}", *(broker.name for broker in BROKERS)).split()


class Writer(threading.Thread):
    """Feeds numbered lines to a producer. The producer ends with 0 only if all were acknowledged."""

    def __init__(self, topic, *command):
        super().__init__(daemon=True)
        self.topic, self.count, self.goes_on, self.output = topic, 0, True, tempfile.TemporaryFile("w+")
        self.process = subprocess.Popen([*command, topic], text=True, stdin=subprocess.PIPE, stdout=self.output, stderr=self.output)
        self.start()

    def run(self):
        while self.goes_on:
            print(*(f"{n}:{n}" for n in range(self.count, self.count + 40)), sep="\n", file=self.process.stdin, flush=True)
            self.count += 40
            time.sleep(0.02)
        self.process.stdin.close()

    def finish(self):
        self.goes_on = False
        code = self.process.wait(PATIENCE_S)
        self.output.seek(0)
        assert code == 0, self.output.read()[-3000:]

    def wait_for_progress(self):
        def ends():
            # During an election, kcat prints a partition's error after its offset.
            shown = attempt(*KCAT, "-Q", *(f"-t{self.topic}:{n}:-1" for n in range(3))).stdout
            return {partition: int(end) for partition, end in re.findall(r"\[(\d)\] offset (\d+)$", shown, re.MULTILINE)}
        before = {}
        until("all partitions have a leader", lambda: before.update(ends()) or len(before) == 3)
        until(f"each partition of {self.topic} grows", lambda: sum(end > before[at] + 100 for at, end in ends().items()) == 3)

    def check(self):
        for read in (sh(*KCAT, "-C", "-e", "-q", "-t", self.topic),
                     sh(*INSIDE, "kafka-console-consumer.sh", *SERVERS, "--topic", self.topic, "--from-beginning", "--max-messages", self.count)):
            assert sorted(map(int, read.split())) == list(range(self.count)), f"{self.topic}: {len(read.split())} of {self.count} records"


def load_with_faults(writers):
    def progress():
        for writer in writers:
            writer.wait_for_progress()

    progress()
    for broker, fault in ((BROKERS[0], lambda: sh("podman", "kill", BROKERS[0].name)), (BROKERS[1], BROKERS[1].stop)):
        fault()
        progress()
        sh("podman", "start", broker.name)
        broker.wait_until_healthy()
    progress()
    for writer in writers:
        writer.finish()


def swapped_volume_is_found():
    swapped = ["podman", "run", "--rm", "--network=none", "-e", "KAFKA_CFG_NODE_ID=0", "-v", f"{VOLUMES[1]}:/bitnami/kafka", "quipu"]
    for done in attempt(*swapped), attempt(*swapped, "quipu", "doctor", "--local"):
        assert done.returncode == 1 and "swap them back" in done.stdout + done.stderr, done


def compose_file_loses_nothing():
    writers, volumes = [], VOLUMES
    try:
        volumes = up()
        for topic in "outside", "inside":
            BROKERS[0].sh(f"kafka-topics.sh --bootstrap-server localhost:9092 --create --topic {topic} --partitions 3 --replication-factor 3")
        assert "cluster id practicum" in BROKERS[0].sh("quipu doctor")
        writers.append(Writer("outside", *KCAT, "-P", "-E", "-K:", "-Xenable.idempotence=true", "-t"))
        writers.append(Writer("inside", *INSIDE, "kafka-console-producer.sh", *SERVERS, "--property", "parse.key=true",
                              "--property", "key.separator=:", "--topic"))
        load_with_faults(writers)
        compose("down")
        swapped_volume_is_found()
        up()
        for writer in writers:
            writer.check()
        return ", ".join(f"{writer.count} records from {writer.topic}" for writer in writers)
    except Exception:
        print(*(f"--- {broker.name}\n{broker.log()[-4000:]}" for broker in BROKERS), sep="\n")
        raise
    finally:
        for writer in writers:
            writer.goes_on = False
            writer.process.kill()
        attempt("podman", "rm", "--force", "--volumes", "--time=0", *(broker.name for broker in BROKERS))
        attempt("podman", "network", "rm", "--force", NETWORK)
        attempt("podman", "volume", "rm", "--force", *volumes)
