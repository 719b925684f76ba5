"""The loads that any broker can be measured with. Each yields pairs of a title and its figures."""
import contextlib, itertools, os, subprocess, sys, time

import java_client
import machine
import members
import rolling

GB = 1e9
NUMBERS = itertools.count()


def sh(*args, **more):
    done = subprocess.run(list(map(str, args)), text=True, capture_output=True, **more)
    if done.returncode:
        sys.exit(f"bench: {' '.join(done.args)} failed:\n{done.stderr[-2000:]}")
    return done.stdout


def partitions_of(count):
    return "1 partition" if count == 1 else f"{count:,} partitions"


class Loads:
    """Loads on running brokers. Topics are created with the `quipu` command, which works with Kafka too."""

    def __init__(self, args, work, brokers, address=None, **environment):
        """`address` is another listener for the loads. The head of perf.c describes the variables of `environment`."""
        self.args, self.work, self.brokers = args, work, brokers
        self.address, self.environment = address or brokers.address, os.environ | environment
        self.where = "" if brokers.count == 1 else "three brokers: "

    def quipu(self, *words, **more):
        return sh(self.args.binary, *words, "--bootstrap-server", self.brokers.address, **more)

    @contextlib.contextmanager
    def topic(self, partitions, *configs):
        name = f"t{next(NUMBERS)}-{partitions}"
        if self.brokers.is_floor:
            # The floor frees the last topic's file at the first request for this one.
            self.perf("produce", name, 0, 1, 0, "all")
            yield name
            return

        self.quipu("topic", "create", name, "--partitions", partitions, "--replication-factor", self.brokers.count,
                   *(f"--config={config}" for config in configs))
        # Kafka answers before the partitions have leaders, and removes their files in the background.
        pause = 0.5 + partitions / 200 if self.brokers.is_jvm else 0.2
        time.sleep(pause)
        yield name
        self.quipu("topic", "delete", name)
        time.sleep(pause)

    def timed(self, *command):
        """Runs a command. Returns what it printed, and the brokers' CPU seconds meanwhile."""
        self.brokers.forget_peak()
        cpu = self.brokers.cpu()
        out = sh(*command, env=self.environment)
        return out, self.brokers.cpu() - cpu

    def client(self, program, *words):
        """Runs a client. Returns the numbers that it printed, and the brokers' CPU seconds meanwhile."""
        out, cpu = self.timed(self.work / program, *words)
        return list(map(float, out.split())), cpu

    def perf(self, what, *words):
        return self.client("perf", what, self.address, *words)

    def throughput(self, *words):
        (seconds, _, size, *_), cpu = self.perf(*words)
        return {"MB/s": size / 1e6 / seconds, "CPU s/GB": cpu / size * GB, "peak MiB": max(self.brokers.memory_mib("VmHWM"))}

    def write(self, topic, partitions, size, megabytes, *settings):
        with machine.recycling(self.work, self.brokers.count * megabytes):
            return self.throughput("produce", topic, 0 if partitions == 1 else -1, size, megabytes * 1000000 // size, "all", *settings)

    def requests(self, topic, partitions, connections, seconds):
        (count, took, p50, p99, _, longest), cpu = self.client(
            "small", *self.address.split(",")[0].split(":"), topic, partitions, connections, 1, seconds)
        return {"requests/s": count / took, "CPU us": cpu / count * 1e6, "p50 ms": p50 / 1000, "p99 ms": p99 / 1000,
                "longest ms": longest / 1000}

    def warm_up(self):
        """A new JVM is many times slower than one that has compiled its hot code."""
        with self.topic(16) as topic:
            self.perf("produce", topic, -1, 1024, 300000, "all")
            self.perf("consume", topic, 16, 300000)
            if self.brokers.is_jvm and self.brokers.count == 1:
                self.requests(topic, 16, 64, 12)

    def produce(self, partitions=1):
        with self.topic(partitions) as topic:
            yield f"{self.where}produce 1 KiB, {partitions_of(partitions)}", self.write(topic, partitions, 1024, self.args.megabytes)

    def spread(self):
        return self.produce(16)

    def wide(self):
        """Batches of Java's default size."""
        loads = Loads(self.args, self.work, self.brokers, PERF_SETTINGS="batch.size=16384")
        with self.topic(200) as topic:
            yield "produce 1 KiB, batches of 16 KB, 200 partitions", loads.write(topic, 200, 1024, self.args.megabytes // 2)

    def java(self, partitions=1):
        with self.topic(partitions) as topic:
            yield f"Java produces, {partitions_of(partitions)}", java_client.produce(self, topic, partitions, "keyless")
            if not self.brokers.is_floor and not self.brokers.environment:
                yield f"Java consumes, {partitions_of(partitions)}", java_client.consume(self, topic, partitions)

    def java_wide(self):
        return self.java(200)

    def keyed(self, partitions=16):
        with self.topic(partitions) as topic:
            yield f"Java produces with keys, {partitions_of(partitions)}", java_client.produce(self, topic, partitions, "keyed")

    def keyed_wide(self):
        return self.keyed(1000)

    def replicated(self):
        return itertools.chain(self.produce(), self.spread())

    def tiny(self):
        with self.topic(1) as topic:
            yield "produce 100 B, 1 partition", self.write(topic, 1, 100, self.args.megabytes // 2)

    def consume(self):
        count = self.args.megabytes * 1000000 // 1024
        for partitions in (1, 16):
            with self.topic(partitions) as topic:
                self.write(topic, partitions, 1024, self.args.megabytes)
                os.sync()
                title = f"consume 1 KiB, {partitions_of(partitions)}"
                yield title, self.throughput("consume", topic, partitions, count)
                machine.evict(self.brokers.home)
                yield f"{title}, cold", self.throughput("consume", topic, partitions, count)

    def recompress(self):
        """The broker compresses records that look like JSON events."""
        for codec, part in (("gzip", 10), ("snappy", 3), ("lz4", 3), ("zstd", 3)):
            with self.topic(1, f"compression.type={codec}") as topic:
                self.perf("produce", topic, 0, 1024, 20000, "all", "events")
                figures = self.write(topic, 1, 1024, self.args.megabytes // part, "events")
                stored = sum(f.stat().st_size for f in self.brokers.home.rglob("*.log") if f.parent.name.startswith(f"{topic}-"))
                sent = self.args.megabytes // part * 1e6 + 20000 * 1024
                yield f"produce 1 KiB, compression.type={codec}", figures | {"stored %": 100 * stored / sent}

    def latency(self):
        with self.topic(1) as topic:
            (*_, p50, p99, p999), cpu = self.perf("latency", topic, 1024, 1000, self.args.seconds, "all")
            yield "end to end at 1,000 records/s", {"p50 ms": p50 / 1000, "p99 ms": p99 / 1000, "p99.9 ms": p999 / 1000,
                                                    "% of a core": 100 * cpu / self.args.seconds}

    def paced_latency(self, topic, rate):
        """Returns no figures if the brokers do not sustain the rate: they would show the length of a growing queue."""
        (p50, p99, _), _ = self.perf("paced", topic, 1024, rate, self.args.seconds)
        return {"p50 ms": p50 / 1000, "p99 ms": p99 / 1000} if p50 / 1e6 < self.args.seconds / 10 else {}

    def paced(self):
        with self.topic(16) as topic:
            self.perf("produce", topic, -1, 1024, 160, "all")
            yield f"{self.where}acknowledged at 1,000 records/s", self.paced_latency(topic, 1000)

    def small(self, partitions=16):
        with self.topic(partitions) as topic:
            yield f"one-record requests, 64 connections, {partitions} partitions", self.requests(topic, partitions, 64, self.args.seconds)

    def scattered(self):
        return self.small(64)

    def transactions(self):
        for partitions in (1, 10):
            with self.topic(partitions) as topic:
                (p50, p99, _), _ = self.perf("transactions", topic, partitions, 25 * self.args.seconds)
                yield f"{self.where}begin to commit, {partitions_of(partitions)}", {"p50 ms": p50 / 1000, "p99 ms": p99 / 1000}

    def groups(self):
        with self.topic(2000) as topic:
            yield "consumer protocol: 1,000 members, 2,000 partitions", members.measure(self.brokers, topic, 2000, 1000, self.args.seconds)

    def rolling(self):
        """Must be the last load: it leaves the brokers cold and their leaders uneven."""
        with self.topic(rolling.PARTITIONS) as topic:
            yield from rolling.measure(self.brokers, topic)

    def footprint(self):
        """Needs brokers that have just started."""
        time.sleep(1)
        yield f"{self.where}first start", {"ready ms": self.brokers.ready_ms, "idle MiB, all": sum(self.brokers.memory_mib())}
        with self.topic(1) as topic:
            self.perf("latency", topic, 10000, 1000, self.args.seconds, "all")
            yield f"{self.where}10 MB/s in and out", {"MiB, all": sum(self.brokers.memory_mib())}


# Each load with the sizes of the clusters that it runs on.
LOADS = {"footprint": (1, 3), "produce": (1,), "spread": (1,), "wide": (1,), "tiny": (1,), "consume": (1,), "java": (1,),
         "java_wide": (1,), "keyed": (1,), "keyed_wide": (1,), "recompress": (1,), "small": (1,), "scattered": (1,), "latency": (1,),
         "replicated": (3,), "paced": (3,), "transactions": (1, 3), "groups": (1,), "rolling": (3,)}

# The loads that need new brokers for each turn.
FRESH_LOADS = ("footprint", "rolling")
JAVA_LOADS = ("java", "java_wide", "keyed", "keyed_wide")

# The loads that floor.c can serve.
FLOOR_LOADS = ("produce", "spread", "wide", "tiny", "consume", *JAVA_LOADS, "small", "scattered", "latency")
