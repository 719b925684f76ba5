"""The listeners, and the user that each client gets there. None means that it is refused."""

from dataclasses import dataclass, field

from stores import KEY_PASSWORD, PASSWORD, PLAIN
from subjects import SUBJECTS


@dataclass
class Listener:
    settings: dict[str, str]
    # By the name of a certificate, or by USER:PASSWORD.
    users: dict[str, str | None]
    # The deliberate differences, which docs/reference/security.md lists.
    in_kafka: dict[str, str | None] = field(default_factory=dict)
    protocol: str = "SSL"
    name: str = ""


def admitted(names):
    return {name: f"CN={name}" for name in names.split()}


def refused(names):
    return dict.fromkeys(names.split())


def store(kind, file, password=PASSWORD):
    form = {"jks": "JKS", "p12": "PKCS12"}.get(file[-3:], "PEM")
    settings = {f"ssl.{kind}.location": file, f"ssl.{kind}.type": form}

    return settings | ({f"ssl.{kind}.password": password} if password and form != "PEM" else {})


def mapping(rules, **users):
    return Listener({"ssl.principal.mapping.rules": rules}, users)


def plain(options, users, name=""):
    settings = {"plain.sasl.jaas.config": f"{PLAIN} {options}"} if options else {}

    return Listener(settings, users, protocol="SASL_PLAINTEXT", name=name)


COMMON = {
    **store("keystore", "of-ca.pem"),
    **store("truststore", "authorities.crt"),
    "ssl.client.auth": "required",
    "sasl.enabled.mechanisms": "PLAIN",
    "sasl.jaas.config": f'{PLAIN} user_unprefixed="pw";',
    "delegation.token.secret.key": "token-secret",
}

KEYS = admitted("of-ca v1 P-384 P-521 ed25519 rsa-2048")
MIXED_STORE = admitted("of-other of-team") | refused("of-ca")

LISTENERS = [
    Listener({}, KEYS | admitted("ca team policy for-clients for-anything")),
    Listener({"ssl.enabled.protocols": "TLSv1.2"}, KEYS | refused("of-other")),
    Listener({}, admitted("of-root-v1 of-root-384 of-root-521 of-root-rsa of-team of-governed within-limit")),
    Listener({}, admitted("sha512-of-ca sha512-of-root-384 sha512-of-root-521 sha512-of-root-rsa")),
    Listener({}, refused("expired unknown for-servers for-encryption of-other namesake of-namesake forged-v1 forged-sha512")),
    Listener({}, refused("of-plain of-v1 of-too-deep of-limited of-unsigning of-root-unsigning of-lapsed")),
    Listener(
        store("truststore", "pinned.crt"),
        admitted("shop unmarked plain v1") | refused("of-shop of-unmarked of-plain of-ca of-v1 expired"),
        in_kafka=admitted("of-v1 expired"),
    ),
    Listener(store("truststore", "team.crt"), admitted("of-team") | refused("of-ca")),
    Listener(store("truststore", "mixed.p12"), MIXED_STORE),
    Listener(store("truststore", "mixed.jks"), MIXED_STORE),
    Listener(store("truststore", "mixed.jks", password=None), MIXED_STORE),
    Listener(store("truststore", "rsa.jks"), admitted("of-ca") | refused("of-other")),
    Listener(store("truststore", "chain.p12"), admitted("of-team") | refused("of-ca")),
    Listener(store("truststore", "unmarked.p12"), admitted("of-ca"), in_kafka=refused("of-ca")),
    Listener(store("keystore", "rsa.jks") | {"ssl.key.password": KEY_PASSWORD}, admitted("of-ca")),
    Listener(store("keystore", "locked.pem") | {"ssl.key.password": KEY_PASSWORD}, admitted("of-ca")),
    *(
        Listener(store("keystore", file), admitted("of-ca"))
        for file in ("broker-v1.pem", "of-team.pem", "chain.p12", "java8.p12", "ec.p12", "two-keys.jks")
    ),
    Listener({}, {name: user for name, (_, user) in SUBJECTS.items()}),
    mapping(r"RULE:^CN=([\w-.]+)(,.*)?$/$1/L", ann="ann.lee-2", umlaut=None),
    mapping(r"RULE:^CN=(?!Ann)(\p{L}+).*$/$1/U", ann=None, umlaut="JÖRG"),
    mapping(r"RULE:^CN=(\p{Alnum}+)\P{Alnum}.*$/$1/,DEFAULT", ann="Ann", umlaut="J", plain="CN=plain"),
    mapping(r"RULE:^CN=(?<name>[^,]++),OU=(.*?),.*$/${name}\@$2\/x\$/", ann="Ann.Lee-2@Sales/x$"),
    mapping(r"RULE:(?i)^cn=\QAnn.Lee\E-(\d).*$/$10-$7/", ann="20-$7", plain=None),
    mapping(r"RULE:^CN=(.*?),OU=(.*?)/$1/", ann="Ann.Lee-2Sales,O=Acme"),
    mapping(r"RULE:.*/guest/", ann="guestguest"),
    plain('/* user_a="pw" */ user_b="/*pw*/" // user_c="pw"\n;', {"b:/*pw*/": "b"} | refused("a:pw c:pw filed:pw")),
    plain(r"""user_a="\$\101\t\\" user_b='"';""", {"a:$A\t\\": "a", 'b:"': "b"}),
    plain("", {"filed:pw": "filed", "expanded:from-option": "expanded"} | refused("filed:wrong former:pw own:pw")),
    plain("", refused("unprefixed:pw scram:pw client:pw")),
    plain("", {"own:pw": "own"} | refused("filed:pw"), name="ownsection"),
]
