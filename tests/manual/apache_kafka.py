"""Fetches Apache Kafka with MirrorMaker, for the pages that need them."""

import pathlib
import subprocess

ROOT = pathlib.Path(__file__).resolve().parents[2]

KAFKA = "4.3.1"
LOG4J = "2.25.4"
ARTIFACTS = [
    *(("org.apache.kafka", name, KAFKA) for name in ("kafka_2.13", "connect-mirror", "connect-runtime")),
    *(("org.apache.logging.log4j", name, LOG4J) for name in ("log4j-core", "log4j-slf4j-impl")),
]

DEPENDENCY = "<dependency><groupId>{}</groupId><artifactId>{}</artifactId><version>{}</version></dependency>"
POM = """<project><modelVersion>4.0.0</modelVersion><groupId>manual</groupId><artifactId>kafka</artifactId><version>1</version>
<dependencies>{}</dependencies></project>"""


def fetch_jars() -> pathlib.Path:
    """Returns a directory with the jars. Maven fills it once."""
    jars = ROOT / "target" / f"kafka-and-mirror-{KAFKA}"
    if (jars / "done").exists():
        return jars

    jars.mkdir(parents=True, exist_ok=True)
    pom = jars / "pom.xml"
    pom.write_text(POM.format("".join(DEPENDENCY.format(*artifact) for artifact in ARTIFACTS)))

    copy = ["dependency:copy-dependencies", "-DincludeScope=runtime", f"-DoutputDirectory={jars}"]
    subprocess.run(["mvn", "-q", "-f", str(pom), *copy], check=True)
    (jars / "done").touch()
    return jars
