"""The brokers that the benchmark measures: Quipu and Apache Kafka, alone or three on this machine, and floor.c."""
import os, pathlib, shutil, socket, struct, subprocess, sys, time

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent
sys.path.insert(0, str(HERE.parent / "clients"))
sys.path.append(str(HERE.parent / "launcher"))
from launcher import Layout, Process, free_port  # noqa: E402

KAFKA = "4.4.0"
LOG4J = "2.25.4"
HEAP = "1g"

PROPERTIES = """process.roles=broker,controller
node.id={id}
controller.quorum.voters={voters}
listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{peer}
advertised.listeners=PLAINTEXT://127.0.0.1:{port}
inter.broker.listener.name=PLAINTEXT
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
log.dirs={data}
log.segment.delete.delay.ms=0
log.initial.task.delay.ms=0
offsets.topic.replication.factor={copies}
transaction.state.log.replication.factor={copies}
transaction.state.log.min.isr={least}
min.insync.replicas={least}
group.initial.rebalance.delay.ms=0
message.max.bytes=16777216
{more}
"""

POM = """<project><modelVersion>4.0.0</modelVersion><groupId>bench</groupId><artifactId>kafka</artifactId><version>1</version>
<dependencies>{}</dependencies></project>"""


class Brokers(Layout):
    """Running brokers of one cluster. Subclasses say how each is started."""
    is_floor = False

    def __init__(self, home, count, durable):
        shutil.rmtree(home, ignore_errors=True)
        home.mkdir(parents=True)
        super().__init__(home, count)
        self.durable, self.processes = durable, []
        # Further variables of all brokers, and further lines in the properties of Kafka's, by index.
        self.environment, self.overrides = {}, {}

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.stop(kill=True)
            raise
        return self

    def __exit__(self, *_):
        self.stop(kill=True)
        shutil.rmtree(self.home)

    def start(self):
        """Starts all brokers, and notes how long it took until each answered."""
        commands = [self.command(n) for n in range(self.count)]
        begin = time.perf_counter()
        self.processes = [Process(command, self.home / "output", os.environ | self.environment) for command in commands]
        for n in range(self.count):
            self.await_answer(n)
        self.ready_ms = (time.perf_counter() - begin) * 1000

        library = pathlib.Path(self.environment.get("LD_PRELOAD", "")).name
        if any(library not in maps.read_text() for maps in self.files("maps")):
            sys.exit("bench: a static binary ignores the slow disk; use `cargo build --profile packaging -p quipu`")

    def restart(self, n):
        """Shuts one broker down with SIGTERM, starts it again, and waits until it answers."""
        self.processes[n].stop(60)
        self.processes[n] = self.processes[n].again()
        self.await_answer(n)

    def await_answer(self, n):
        self.processes[n].wait_until("it answers", lambda: answers(self.ports[n]))

    def stop(self, kill=False):
        for process in self.processes:
            process.kill() if kill else process.terminate()
        for process in self.processes:
            process.wait(timeout=60)
        self.processes = []

    def files(self, name):
        return [pathlib.Path(f"/proc/{process.pid}/{name}") for process in self.processes]

    def cpu(self):
        """Returns the CPU seconds of all brokers. The clock ids are those of clock_getcpuclockid(3)."""
        return sum(time.clock_gettime(~process.pid << 3 | 2) for process in self.processes)

    def memory_mib(self, field="VmRSS"):
        """Returns the resident memory of each broker; with VmHWM, its peak."""
        return [int(file.read_text().split(f"{field}:")[1].split()[0]) / 1024 for file in self.files("status")]

    def forget_peak(self):
        for file in self.files("clear_refs"):
            file.write_text("5")

    def disk_operations(self):
        """Returns the operations of the slow disk so far, or None if they are not counted."""
        counter = self.environment.get("DISK_COUNTER")
        return counter and struct.unpack("d", pathlib.Path(counter).read_bytes())[0]

    def descriptors(self):
        return sum(len(os.listdir(directory)) for directory in self.files("fd"))


def answers(port):
    """Returns whether an ApiVersions request is answered."""
    try:
        with socket.create_connection(("127.0.0.1", port), 1) as s:
            s.sendall(bytes.fromhex("0000000a" "0012" "0000" "00000001" "ffff"))
            return bool(s.recv(4))
    except OSError:
        return False


class Quipu(Brokers):
    is_jvm = False

    def __init__(self, binary, home, count, durable, settings=()):
        super().__init__(home, count, durable)
        self.binary, self.settings = binary, settings

    def command(self, n):
        settings = ["quipu.durability=" + ("synced" if self.durable else "none"), "message.max.bytes=16777216",
                    "max.connections.per.ip=10000", *self.settings]
        return self.serve(self.binary, n + 1, settings)


class Floor(Brokers):
    is_jvm = False
    is_floor = True

    def command(self, n):
        return [str(self.home.parent / "floor"), str(self.ports[n]), str(self.home / "records.log")]


class Kafka(Brokers):
    is_jvm = True

    def command(self, n):
        properties = self.home / f"{n + 1}.properties"
        properties.write_text(PROPERTIES.format(
            id=n + 1, voters=self.voters, port=self.ports[n], peer=self.peers[n], data=self.home / str(n + 1), copies=self.count,
            least=max(1, self.count - 1), more="log.flush.interval.messages=1" if self.durable else "") + self.overrides.get(n, ""))
        subprocess.run(java("kafka.tools.StorageTool", "format", "-g", "-t", "a2Fma2Eta2Fma2Eta2Fma2", "-c", str(properties)),
                       check=True, capture_output=True)
        return java("kafka.Kafka", str(properties))


def java(*args):
    return ["java", f"-Xms{HEAP}", f"-Xmx{HEAP}", "-XX:+UseG1GC", "-cp", classpath(), *args]


def classpath():
    """Fetches Kafka's jars with Maven, once."""
    libs = ROOT / "target" / f"kafka-and-tools-{KAFKA}"
    if not (libs / "done").exists():
        wanted = [("org.apache.kafka", "kafka_2.13", KAFKA), ("org.apache.kafka", "kafka-tools", KAFKA),
                  ("org.apache.logging.log4j", "log4j-core", LOG4J), ("org.apache.logging.log4j", "log4j-slf4j-impl", LOG4J)]
        libs.mkdir(parents=True, exist_ok=True)
        (libs / "pom.xml").write_text(POM.format("".join(
            f"<dependency><groupId>{g}</groupId><artifactId>{a}</artifactId><version>{v}</version></dependency>" for g, a, v in wanted)))
        subprocess.run(["mvn", "-q", "-f", str(libs / "pom.xml"), "dependency:copy-dependencies", "-DincludeScope=runtime",
                        f"-DoutputDirectory={libs}"], check=True)
        (libs / "done").touch()
    return f"{libs}/*"
