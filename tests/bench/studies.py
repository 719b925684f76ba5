"""Measurements that compare no brokers: the limits of the disk and the client, and Quipu's starts and many partitions."""
import concurrent.futures, contextlib, os, socket, statistics, sys, time, urllib.request

import bucket_cost
import console
import ephemeral
import machine
import moves
import schema_registry
import tiering
from brokers import ROOT, Quipu, free_port
from failed_logins import FailedLogins
from loads import GB, Loads, partitions_of, sh


class Studies:
    """Each study yields pairs of a title and its figures."""

    def __init__(self, args, work):
        self.args, self.work = args, work

    def broker(self, *settings):
        return Quipu(self.args.binary, self.work / "data", 1, True, settings)

    def floor(self):
        """What the disk does with the same bytes and no broker."""
        size = self.args.megabytes << 20
        for copies in (1, 3):
            paths = [self.work / f"copy-{n}" for n in range(copies)]
            with machine.recycling(self.work, copies * self.args.megabytes), concurrent.futures.ThreadPoolExecutor(copies) as pool:
                begin, cpu = time.perf_counter(), time.process_time()
                list(pool.map(lambda path: machine.write(path, self.args.megabytes, sync=True), paths))
                figures = {"MB/s": size / 1e6 / (time.perf_counter() - begin), "CPU s/GB": (time.process_time() - cpu) / size * GB}
            yield f"no broker: write to {copies} file(s), then sync", figures
            if copies == 1:
                yield "no broker: read a cached file and send it, unchecked", {"CPU s/GB": send(paths[0]) / size * GB}
            for path in paths:
                path.unlink()
        machine.write(self.work / "synced", 2, sync=True)
        waits = []
        with open(self.work / "synced", "r+b", buffering=0) as f:
            for _ in range(500):
                begin = time.perf_counter()
                f.write(bytes(4096))
                os.fdatasync(f.fileno())
                waits.append((time.perf_counter() - begin) * 1000)
        waits.sort()
        yield "no broker: write and sync 4 KiB", {"p50 ms": waits[250], "p99 ms": waits[495]}

    def ceiling(self):
        """What the client sends to a broker that keeps nothing."""
        count = self.args.megabytes * 1000000 // 1024
        for partitions in (1, 16):
            out = sh(self.work / "perf", "produce", f"mock:{partitions}", "t", 0 if partitions == 1 else -1, 1024, count, "all").split()
            yield f"no broker: the client's own mock, {partitions_of(partitions)}", {"MB/s": float(out[2]) / 1e6 / float(out[0])}

    def recovery(self):
        with self.broker() as broker:
            loads = Loads(self.args, self.work, broker)
            with loads.topic(1) as topic:
                loads.write(topic, 1, 1024, self.args.megabytes)
                broker.stop(kill=True)
                broker.start()
                yield f"start after kill -9, {self.args.megabytes} MB", {"ready ms": broker.ready_ms}

    def partitions(self):
        with self.broker() as broker:
            fill(Loads(self.args, self.work, broker), 10)
            for kill, title in ((False, "start with 10,000 partitions"), (True, "the same after kill -9")):
                broker.stop(kill)
                broker.start()
                time.sleep(1)
                yield title, {"ready ms": broker.ready_ms, "MiB": sum(broker.memory_mib()), "descriptors": broker.descriptors()}

            begin = time.perf_counter()
            sh("find", broker.home, "-name", "*.log", "-size", "+0", "-exec", "head", "-qc", "1", "{}", "+", errors="ignore")
            yield "no broker: list their files, and read each segment", {"ms": (time.perf_counter() - begin) * 1000}

    def threads(self):
        """How evenly eight lanes and eight network threads share the work of eight producers, and of small requests."""
        with self.broker("quipu.disk.lanes=8", "quipu.network.threads=8") as broker, concurrent.futures.ThreadPoolExecutor(8) as pool:
            loads = Loads(self.args, self.work, broker)
            count = self.args.megabytes * 1000000 // 1024 // 8
            with loads.topic(16) as topic:
                def large():
                    list(pool.map(lambda n: loads.perf("produce", topic, n, 1024, count, "all"), range(8)))

                with machine.recycling(self.work, self.args.megabytes):
                    figures = busiest_thread(broker, large)
                yield "8 lanes, 8 network threads: large batches", figures
                yield "8 lanes, 8 network threads: one-record requests", busiest_thread(
                    broker, lambda: loads.requests(topic, 16, 64, self.args.seconds))

    def neighbours(self):
        """What other partitions cost one producer. Checkpoints are frequent, so that each measurement has some."""
        with self.broker("log.flush.offset.checkpoint.interval.ms=4000") as broker:
            loads = Loads(self.args, self.work, broker)
            with loads.topic(1) as topic:
                yield "one producer alone", loads.requests(topic, 1, 1, self.args.seconds)
                fill(loads, 20)
                for state in ("just written to", "at rest"):
                    yield f"next to 20,000 partitions {state}", loads.requests(topic, 1, 1, self.args.seconds)

    def metrics(self):
        """What /metrics costs with 10,000 partitions and a group that has read them all, if it is scraped as often as it is made."""
        address = f"127.0.0.1:{free_port()}"
        with self.broker(f"quipu.http.listen={address}") as broker, concurrent.futures.ThreadPoolExecutor(1) as pool:
            loads = Loads(self.args, self.work, broker)
            fill(loads, 10)
            for n in range(10):
                loads.quipu("kafka", "kafka-consumer-groups", "--group=g", f"--topic=many-{n}", "--reset-offsets", "--to-latest", "--execute")
            with loads.topic(1) as topic:
                os.sync()
                yield "one producer, /metrics not scraped", loads.requests(topic, 1, 1, self.args.seconds)
                producing, took = pool.submit(loads.requests, topic, 1, 1, self.args.seconds), []
                while not producing.done():
                    begin = time.perf_counter()
                    page = urllib.request.urlopen(f"http://{address}/metrics").read()
                    took.append(time.perf_counter() - begin)
                    time.sleep(1.05)
                yield "one producer, /metrics scraped each second", producing.result()
                yield "/metrics with 10,000 partitions", {"ms": statistics.median(took) * 1000, "MB": len(page) / 1e6, "lines": page.count(b"\n")}

    def console(self):
        return console.measure(self.args, self.work, self.broker())

    def ephemeral(self):
        return ephemeral.measure(self.args)

    def registry(self):
        return schema_registry.measure(self.args, self.work, self.broker)

    def moves(self):
        return moves.measure(self.args, self.work)

    def tiering(self):
        return tiering.measure(self.args, self.work)

    def bucket(self):
        return bucket_cost.measure(self.args, self.work)

    @contextlib.contextmanager
    def secured(self, protocol, *settings):
        """Starts a broker with a second listener. Yields loads that use that listener."""
        sh(ROOT / "tests/clients/make-certificates", self.work / "tls", "127.0.0.1")
        broker, address = self.broker(), f"127.0.0.1:{free_port()}"
        broker.settings = [f"listeners=PLAINTEXT://{broker.address},LOADS://{address}", *settings,
                           f"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,LOADS:{protocol}"]
        environment = {}
        if "SSL" in protocol:
            broker.settings += [f"ssl.keystore.location={self.work}/tls/broker.pem"]
            environment["PERF_AUTHORITY"] = f"{self.work}/tls/ca.crt"
        if "SASL" in protocol:
            broker.settings += ["sasl.enabled.mechanisms=PLAIN", "sasl.jaas.config=PlainLoginModule required user_alice=secret;"]
            environment["PERF_SETTINGS"] = f"security.protocol={protocol} sasl.mechanism=PLAIN sasl.username=alice sasl.password=secret"
        with broker:
            yield Loads(self.args, self.work, broker, address, **environment)

    def security(self):
        """The same loads on an open broker, with TLS, and with ACLs but no TLS. The client is no super user."""
        authorizer = ["authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true"]
        for name, protocol, settings in ("open", "PLAINTEXT", []), ("TLS", "SSL", []), ("10,000 ACLs", "PLAINTEXT", authorizer):
            with self.secured(protocol, *settings) as loads:
                if settings:
                    add_acls(loads)
                with loads.topic(1) as topic:
                    yield f"{name}: produce 1 KiB", loads.write(topic, 1, 1024, self.args.megabytes)
                    yield f"{name}: consume 1 KiB", loads.throughput("consume", topic, 1, self.args.megabytes * 1000000 // 1024)
                with loads.topic(16) as topic:
                    yield f"{name}: one-record requests", loads.requests(topic, 16, 64, self.args.seconds / 2)

    def logins(self):
        """A producer alone, and beside logins with a wrong password on its listener."""
        for protocol in ("SASL_PLAINTEXT", "SASL_SSL"):
            with self.secured(protocol) as loads:
                failing = FailedLogins(loads.address, "SSL" in protocol)
                yield f"{protocol}: producer beside failed logins", self.paired(loads, failing.running)

    def quotas(self):
        """The rates of a client with quotas of 20 MB/s, and a producer without a quota beside it."""
        rate = 20_000_000
        with self.broker("quota.window.num=1") as broker, concurrent.futures.ThreadPoolExecutor(1) as pool:
            loads, limited = (Loads(self.args, self.work, broker, PERF_SETTINGS=f"client.id={name}") for name in ("free", "limited"))
            loads.quipu("quota", "set", "--client=limited", f"producer_byte_rate={rate}", f"consumer_byte_rate={rate}")
            count = 5 * rate // 1024

            @contextlib.contextmanager
            def running(*words):
                figures, client = {}, pool.submit(limited.perf, *words)
                # The client first uses the quota of one second at full speed. That part is left out of all figures.
                time.sleep(0.5)
                yield figures
                if client.done():
                    print("bench: the limited client ended before its neighbour; lower --megabytes", file=sys.stderr)
                (seconds, _, size, *_), _ = client.result()
                figures["limited MB/s"] = (size - rate) / 1e6 / seconds

            with loads.topic(1) as topic:
                for words in ("produce", topic, 0, 1024, count, "all"), ("consume", topic, 1, count):
                    yield f"producer beside a {words[0]}r limited to 20 MB/s", self.paired(loads, lambda: running(*words))

    def paired(self, loads, other):
        """Measures a producer alone, twice within the context `other`, and alone again. Adds the figures that `other` yields."""
        megabytes = self.args.megabytes // 2

        def measure(context):
            with loads.topic(1) as topic:
                with machine.recycling(self.work, megabytes), context as figures:
                    own = loads.throughput("produce", topic, 0, 1024, megabytes * 1000000 // 1024, "all")
                return {"MB/s": own["MB/s"]} | (figures or {})

        first, *beside, last = (measure(context()) for context in (contextlib.nullcontext, other, other, contextlib.nullcontext))
        alone = (first["MB/s"] + last["MB/s"]) / 2
        means = {name: statistics.mean(figures[name] for figures in beside) for name in beside[0]}
        return {"kept %": 100 * means["MB/s"] / alone, "alone MB/s": alone} | means


def busiest_thread(broker, load):
    """Returns the largest share that one thread has of the broker's CPU time during a load."""
    def seconds():
        return {thread.name: int((thread / "schedstat").read_text().split()[0]) / 1e9 for thread in broker.files("task")[0].iterdir()}

    before, cpu = seconds(), broker.cpu()
    load()
    longest = max(after - before.get(thread, 0) for thread, after in seconds().items())
    return {"busiest %": 100 * longest / (broker.cpu() - cpu)}


def add_acls(loads):
    """Adds 10,000 ACLs of 100 other users, and one that allows the loads. The prefix `t` applies to all topics of the loads."""
    users = [f"--allow=user-{n}" for n in range(100)]
    topics = ["--topic=t", *(f"--topic=t{n}-other" for n in range(49))]
    for pattern in ("literal", "prefixed"):
        loads.quipu("acl", "add", f"--pattern={pattern}", *users, *topics)
    loads.quipu("acl", "add", "--pattern=prefixed", "--allow=ANONYMOUS", "--topic=t")


def send(path):
    """Copies a file to a socket of this machine. Returns the CPU seconds of the sender."""
    def drain(listener):
        with listener.accept()[0] as connection:
            buffer = bytearray(1 << 20)
            while connection.recv_into(buffer):
                pass

    with socket.create_server(("127.0.0.1", 0)) as listener, concurrent.futures.ThreadPoolExecutor(1) as pool:
        pool.submit(drain, listener)
        with socket.create_connection(listener.getsockname()) as connection, open(path, "rb", buffering=0) as f:
            buffer, begin = bytearray(1 << 20), time.thread_time()
            while f.readinto(buffer):
                connection.sendall(buffer)
            return time.thread_time() - begin


def fill(loads, thousands):
    """Creates partitions with one record each. An empty partition has no files."""
    for n in range(thousands):
        loads.quipu("topic", "create", f"many-{n}", "--partitions", 1000)
        loads.quipu("produce", f"many-{n}", "--round-robin", input="x\n" * 1000)


STUDIES = ["floor", "ceiling", "recovery", "partitions", "threads", "neighbours", "metrics", "console", "ephemeral", "registry", "moves", "tiering", "bucket", "security", "logins", "quotas"]
