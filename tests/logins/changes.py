"""Changes of a listener's stores through IncrementalAlterConfigs, with the answer and the state afterwards."""

import pathlib
from dataclasses import dataclass, field

from cases import admitted, refused, store
from configs import ALL_BROKERS, THIS_BROKER
from stores import KEY_PASSWORD

ACCEPTED = 0
INVALID_CONFIG = 40
INVALID_REQUEST = 42

OLD_CLIENTS = admitted("of-ca") | refused("of-other")
NEW_CLIENTS = admitted("of-other") | refused("of-ca")


@dataclass
class Change:
    # Without the listener's prefix. A path stands for the text of its file, and None deletes a config.
    settings: dict[str, str | pathlib.Path | None]
    error: int = ACCEPTED
    users: dict[str, str | None] = field(default_factory=OLD_CLIENTS.copy)
    # The certificate of the broker.
    shown: str = "of-ca"
    broker: str = THIS_BROKER
    has_prefix: bool = True


@dataclass
class ChangingListener:
    settings: dict[str, str]
    changes: list[Change]
    protocol: str = "SSL"
    name: str = ""


TRUSTSTORES = [
    Change(store("truststore", "other.crt"), INVALID_REQUEST, has_prefix=False),
    Change(store("truststore", "other.crt"), INVALID_REQUEST, broker=ALL_BROKERS),
    Change(store("truststore", "missing.crt"), INVALID_REQUEST),
    Change(store("truststore", "mixed.p12", password="wrong"), INVALID_REQUEST),
    Change(store("truststore", "other.crt"), users=NEW_CLIENTS),
    Change(store("truststore", "rsa.jks")),
    Change(store("truststore", "mixed.p12"), users=NEW_CLIENTS),
    Change(dict.fromkeys(store("truststore", "mixed.p12"))),
]

KEYSTORES = [
    Change(store("keystore", "missing.pem"), INVALID_REQUEST),
    Change(store("keystore", "ca.crt"), INVALID_REQUEST),
    Change(store("keystore", "of-team.pem"), INVALID_REQUEST),
    Change(store("keystore", "renewed.pem"), shown="renewed"),
    Change(store("keystore", "locked.pem") | {"ssl.key.password": "wrong"}, INVALID_REQUEST, shown="renewed"),
    Change(store("keystore", "locked.pem") | {"ssl.key.password": KEY_PASSWORD}),
    Change(store("keystore", "two-hosts.pem") | {"ssl.key.password": None}, shown="two-hosts"),
    Change(store("keystore", "renewed.pem"), INVALID_REQUEST, shown="two-hosts"),
]

AS_TEXT = {"ssl.keystore.key": pathlib.Path("renewed.key"), "ssl.keystore.certificate.chain": pathlib.Path("renewed.chain")}

CHANGING_LISTENERS = [
    ChangingListener({}, TRUSTSTORES),
    ChangingListener({}, KEYSTORES),
    ChangingListener({}, [Change(AS_TEXT, INVALID_REQUEST)]),
    ChangingListener({}, [Change({"ssl.truststore.certificates": pathlib.Path("other.crt")}, INVALID_REQUEST)]),
    ChangingListener({"ssl.allow.dn.changes": "true"}, [Change(store("keystore", "chain.p12"), shown="of-team")]),
    ChangingListener(
        store("keystore", "two-hosts.pem") | {"ssl.allow.san.changes": "true"},
        [
            Change(store("keystore", "of-team.pem"), INVALID_REQUEST, shown="two-hosts"),
            Change(store("keystore", "renewed.pem"), shown="renewed"),
        ],
    ),
]
