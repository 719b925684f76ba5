"""The certificates and the client settings of the cluster, as in docs/guides/production.md."""

import pathlib
import subprocess

ADMIN = "admin"

# A level of syslog.
WARNINGS = 4


def password_of(user: str) -> str:
    return f"{user}-secret"


def create_certificates(work: pathlib.Path) -> None:
    """Writes ca.crt and broker.pem. Those of tests/clients expire so soon that they would raise an alert."""

    def openssl(words: str) -> bytes:
        return subprocess.run(["openssl", *words.split()], cwd=work, capture_output=True, check=True, timeout=60).stdout

    new_key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    openssl(f"req -x509 {new_key} -days 3650 -subj /CN=quipu-ca -keyout ca.key -out ca.crt")
    openssl(f"req {new_key} -subj /CN=quipu-broker -addext subjectAltName=IP:127.0.0.1 -keyout broker.key -out broker.csr")

    certificate = openssl("x509 -req -in broker.csr -CA ca.crt -CAkey ca.key -days 365 -copy_extensions copy")
    (work / "broker.pem").write_bytes((work / "broker.key").read_bytes() + certificate)


def write_java_settings(work: pathlib.Path, user: str) -> pathlib.Path:
    """Writes the properties with which the Java client and the `quipu` command log in."""
    module = "org.apache.kafka.common.security.scram.ScramLoginModule"
    lines = [
        "security.protocol=SASL_SSL",
        "ssl.truststore.type=PEM",
        f"ssl.truststore.location={work}/ca.crt",
        "sasl.mechanism=SCRAM-SHA-512",
        f'sasl.jaas.config={module} required username="{user}" password="{password_of(user)}";',
    ]

    path = work / "users" / f"{user}.properties"
    path.parent.mkdir(exist_ok=True)
    path.write_text("\n".join(lines) + "\n")
    return path


def librdkafka_settings(work: pathlib.Path, bootstrap: str, user: str) -> dict[str, object]:
    return {
        "bootstrap.servers": bootstrap,
        "client.id": user,
        "log_level": WARNINGS,
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": f"{work}/ca.crt",
        "sasl.mechanism": "SCRAM-SHA-512",
        "sasl.username": user,
        "sasl.password": password_of(user),
    }
