"""Fetches Kafka's jars with Maven, compiles the adapter, and lists the tests. All of it is kept under target/."""

import dataclasses
import hashlib
import os
import pathlib
import shutil
import subprocess
import zipfile
from collections.abc import Sequence

HERE = pathlib.Path(__file__).resolve().parent
KAFKA = "4.3.1"
CACHE = HERE.parent.parent / "target" / f"kafka-suites-{KAFKA}"

# The optimising compiler and a parallel collector cost more than they give in such short runs.
JAVA = ["java", "-Xmx1500m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData"]

# The Kerberos server of the tests reloads the JVM's own settings.
JAVA += ["--add-exports=java.security.jgss/sun.security.krb5=ALL-UNNAMED"]


@dataclasses.dataclass(frozen=True)
class Suite:
    """The tests in one of Kafka's test jars."""

    name: str
    artifact: str
    # The libraries that only this suite needs.
    libraries: tuple[str, ...] = ()

    def jar_name(self) -> str:
        return f"{self.artifact}-{KAFKA}-test.jar"


# The servers that tests start in their JVM.
KERBEROS_SERVER = "org.apache.directory.server:apacheds-all:2.0.0-M24"
OAUTH_SERVER = "no.nav.security:mock-oauth2-server:2.2.1"

CONNECT = Suite("connect", "connect-runtime")
SUITES = [
    Suite("clients", "kafka-clients-integration-tests"),
    Suite("core", "kafka_2.13", libraries=(KERBEROS_SERVER, OAUTH_SERVER)),
    Suite("server", "kafka-server"),
    Suite("tools", "kafka-tools", libraries=(KERBEROS_SERVER,)),
    Suite("streams", "kafka-streams-integration-tests"),
    CONNECT,
]

KAFKA_JARS = [
    "kafka_2.13",
    "kafka-tools",
    "kafka-streams",
    "kafka-streams-scala_2.13",
    "kafka-streams-test-utils",
    "connect-runtime",
    "kafka-test-common-runtime",
    "kafka-test-common-internal-api",
    "kafka-test-common-util",
]

# The suites use classes from the tests of these.
KAFKA_TEST_JARS = [
    "kafka-clients",
    "kafka-group-coordinator",
    "kafka-metadata",
    "kafka-raft",
    "kafka-server-common",
    "kafka-storage",
    "kafka-storage-api",
    "kafka-streams",
]

# Kafka's POMs do not name the dependencies of its tests.
LIBRARIES = [
    "org.apache.logging.log4j:log4j-slf4j-impl:2.25.4",
    "org.bouncycastle:bcpkix-jdk18on:1.80",
    "org.hamcrest:hamcrest:3.0",
    "org.mockito:mockito-junit-jupiter:5.20.0",
]


def dependency(coordinates: str) -> str:
    """Returns the element of a POM for GROUP:ARTIFACT:VERSION, which :CLASSIFIER may follow."""
    parts = zip(("groupId", "artifactId", "version", "classifier"), coordinates.split(":"), strict=False)
    return "<dependency>" + "".join(f"<{tag}>{value}</{tag}>" for tag, value in parts) + "</dependency>"


def digest(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()[:12]


def fetch(artifacts: Sequence[str]) -> list[pathlib.Path]:
    """Returns the jars of some artifacts and of their dependencies. Maven runs once for each list."""
    project = "<modelVersion>4.0.0</modelVersion><groupId>quipu</groupId><artifactId>suites</artifactId><version>1</version>"
    pom = f"<project>{project}<dependencies>{''.join(map(dependency, artifacts))}</dependencies></project>"
    directory = CACHE / f"jars-{digest(pom.encode())}"

    if artifacts and not (directory / "done").exists():
        directory.mkdir(parents=True, exist_ok=True)
        (directory / "pom.xml").write_text(pom)
        copy = ["dependency:copy-dependencies", "-DincludeScope=runtime", f"-DoutputDirectory={directory}"]
        subprocess.run(["mvn", "-q", "-B", "-f", str(directory / "pom.xml"), *copy], check=True)
        (directory / "done").touch()

    return sorted(directory.glob("*.jar"))


def shared_artifacts() -> list[str]:
    test_jars = KAFKA_TEST_JARS + [suite.artifact for suite in SUITES]
    kafka = [f"{artifact}:{KAFKA}" for artifact in KAFKA_JARS] + [f"{artifact}:{KAFKA}:test" for artifact in test_jars]
    return [f"org.apache.kafka:{artifact}" for artifact in kafka] + LIBRARIES


class Adapter:
    """The compiled adapter. Its directory is named after its sources, so a change never affects a run that is under way."""

    def __init__(self, suites: list[Suite]):
        self.jars = fetch(shared_artifacts())
        self.libraries = {suite: fetch(suite.libraries) for suite in suites}

        files = sorted(file for file in (HERE / "adapter").rglob("*") if file.is_file())
        self.classes = CACHE / ("adapter-" + digest(b"".join(file.read_bytes() for file in [HERE / "jars.py", *files])))

        if not self.classes.exists():
            unfinished = self.classes.with_suffix(f".{os.getpid()}")
            shutil.copytree(HERE / "adapter", unfinished, ignore=shutil.ignore_patterns("*.java"))

            # Kafka's jars name files and annotations that they do not come with.
            options = ["-Xlint:all,-path,-classfile", "-proc:none", "-d", unfinished, "-cp", os.pathsep.join(map(str, self.jars))]
            subprocess.run(["javac", *map(str, options), *(file for file in files if file.suffix == ".java")], check=True)

            # Connect's tests compile plug-ins from these sources, and cannot read them in a jar.
            with zipfile.ZipFile(self.jar(CONNECT)) as jar:
                jar.extractall(unfinished, [name for name in jar.namelist() if name.startswith("test-plugins/")])
            unfinished.rename(self.classes)

    def java(self, suite: Suite) -> list[str]:
        """Returns the command of a JVM in which the adapter's classes come before Kafka's."""
        class_path = [self.classes, self.jar(suite), *self.jars, *self.libraries[suite]]
        return [*JAVA, "-cp", os.pathsep.join(map(str, dict.fromkeys(class_path)))]

    def jar(self, suite: Suite) -> pathlib.Path:
        return next(jar for jar in self.jars if jar.name == suite.jar_name())

    def tests(self, suite: Suite) -> dict[str, list[str]]:
        """Returns the test methods of each class of a suite."""
        listing = self.classes / f"{suite.name}.txt"
        if not listing.exists():
            listing.write_bytes(subprocess.check_output([*self.java(suite), "quipu.suites.Discovery", self.jar(suite)]))

        methods: dict[str, list[str]] = {}
        for line in listing.read_text().splitlines():
            test_class, method = line.split(" ", 1)
            methods.setdefault(test_class, []).append(method)
        return methods
