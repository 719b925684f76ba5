"""Makes the certificates, keystores and JAAS file of the cases in the working directory, with openssl and keytool."""

import pathlib
import subprocess

PASSWORD = "store-secret"
KEY_PASSWORD = "key-secret"
PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"

HOST = "subjectAltName=DNS:localhost"
AUTHORITY = "basicConstraints=critical,CA:true"
POLICY = "certificatePolicies=critical,1.3.6.1.4.1.32473.1"
NO_AUTHORITY = "basicConstraints=CA:false"

JAAS = f"""// The users of all listeners.
KafkaServer {{
    org.apache.kafka.common.security.scram.ScramLoginModule required user_scram="pw";
    {PLAIN}
        user_filed="pw"
        // user_former="pw"
        user_expanded="${{test.password}}";
}};
ownsection.KafkaServer {{ {PLAIN} user_own=pw; }};
Client {{ {PLAIN} user_client="pw"; }};
"""


def sh(command):
    done = subprocess.run(command, shell=True, text=True, capture_output=True, stdin=subprocess.DEVNULL, check=False)
    assert done.returncode == 0, done


def keytool(store, arguments):
    kind = "JKS" if store.endswith(".jks") else "PKCS12"
    sh(f"keytool -J-XX:TieredStopAtLevel=1 -noprompt -keystore {store} -storetype {kind} -storepass {PASSWORD} {arguments}")


def export(store, arguments):
    sh(f"openssl pkcs12 -export -passout pass:{PASSWORD} -out {store} {arguments}")


def issue(name, by="ca", extensions=HOST, key="P-256", subject=None, options=""):
    """Writes NAME.crt, and NAME.pem with the key and the whole chain. Without extensions, OpenSSL 3.0 makes version 1."""
    key = f"ec -pkeyopt ec_paramgen_curve:{key}" if key.startswith("P-") else key
    sh(f"openssl req -utf8 -newkey {key} -nodes -subj '{subject or '/CN=' + name}' -keyout {name}.key -out request")

    if extensions:
        pathlib.Path("extensions").write_text(extensions)
        options += " -extfile extensions"
    signer = f"-CA {by}.crt -CAkey {by}.key" if by else f"-key {name}.key"
    sh(f"openssl x509 -req -in request -days 2 {signer} {options} -out {name}.crt")

    sh(f"cat {name}.crt {by + '.chain' if by else ''} | tee {name}.chain | cat {name}.key - >{name}.pem")


def make_all():
    make_authorities()
    make_clients()
    make_keystores()
    make_truststores()
    pathlib.Path("jaas.conf").write_text(JAAS)


def make_authorities():
    """Each of them issues a certificate with the name of-NAME."""
    roots = {
        "ca": {},
        "other": {},
        "namesake": {"subject": "/CN=ca"},
        "root-v1": {"extensions": ""},
        "root-384": {"key": "P-384"},
        "root-521": {"key": "P-521"},
        "root-rsa": {"key": "rsa:2048"},
        "root-unsigning": {"extensions": f"{AUTHORITY}\nkeyUsage=digitalSignature"},
        "shop": {"extensions": NO_AUTHORITY},
        "unmarked": {"extensions": HOST},
    }
    intermediates = {
        "team": {"extensions": f"{AUTHORITY},pathlen:0"},
        "too-deep": {"by": "team"},
        "governed": {"extensions": f"{AUTHORITY}\n{POLICY}"},
        "limited": {"extensions": f"{AUTHORITY}\nnameConstraints=critical,permitted;DNS:shop.test"},
        "unsigning": {"extensions": f"{AUTHORITY}\nkeyUsage=digitalSignature"},
        "lapsed": {"options": "-days -1"},
        "plain": {"extensions": NO_AUTHORITY},
        "v1": {"extensions": ""},
    }

    for by, group in (None, roots), ("ca", intermediates):
        for name, own in group.items():
            issue(name, **{"by": by, "extensions": AUTHORITY} | own)
            issue(f"of-{name}", by=name)


def make_clients():
    issue("expired", options="-days -1")
    issue("policy", extensions=POLICY)
    issue("unknown", extensions="1.3.6.1.4.1.32473.2=critical,DER:0500")
    issue("for-servers", extensions="extendedKeyUsage=serverAuth")
    issue("for-clients", extensions="extendedKeyUsage=clientAuth")
    issue("for-anything", extensions="extendedKeyUsage=anyExtendedKeyUsage")
    issue("for-encryption", extensions="keyUsage=keyEncipherment")
    issue("within-limit", by="limited", extensions="subjectAltName=DNS:a.shop.test")
    issue("forged-v1", by="namesake", extensions="")
    issue("forged-sha512", by="namesake", options="-sha512")
    issue("ann", subject="/O=Acme/OU=Sales/CN=Ann.Lee-2")
    issue("umlaut", subject="/CN=Jörg")

    for key in "P-384", "P-521", "ed25519", "rsa:2048":
        issue(key.replace(":", "-"), key=key)
    for by in "ca", "root-384", "root-521", "root-rsa":
        issue(f"sha512-of-{by}", by=by, options="-sha512")


def make_keystores():
    issue("broker-v1", subject="/CN=localhost", extensions="")
    issue("renewed", subject="/CN=of-ca")
    issue("two-hosts", subject="/CN=of-ca", extensions=f"{HOST},DNS:broker.test")
    export("chain.p12", "-in of-team.pem")
    sh(f"openssl pkcs8 -topk8 -v1 PBE-SHA1-3DES -passout pass:{KEY_PASSWORD} -in of-ca.key | cat - of-ca.crt >locked.pem")
    export("java8.p12", "-legacy -in of-ca.pem")

    # The steps of Kafka's manual: the authority is an entry of its own.
    pathlib.Path("extensions").write_text(HOST)
    for store, algorithm, password in ("rsa.jks", "RSA", KEY_PASSWORD), ("ec.p12", "EC", PASSWORD):
        entry = f"-alias localhost -keypass {password}"
        keytool(store, "-importcert -alias CARoot -file ca.crt")
        keytool(store, f"-genkeypair {entry} -keyalg {algorithm} -dname CN=localhost")
        keytool(store, f"-certreq {entry} -file request")
        sh("openssl x509 -req -in request -CA ca.crt -CAkey ca.key -extfile extensions -out signed.crt")
        keytool(store, f"-importcert {entry} -file signed.crt")

    for source in "chain.p12", "ec.p12":
        keytool("two-keys.jks", f"-importkeystore -srckeystore {source} -srcstorepass {PASSWORD}")


def make_truststores():
    sh("cat ca.crt root-*.crt >authorities.crt; cat shop.crt unmarked.crt plain.crt v1.crt expired.crt >pinned.crt")
    export("unmarked.p12", "-nokeys -in ca.crt")

    export("mixed.p12", "-in of-team.pem")
    keytool("mixed.p12", "-importcert -file other.crt")
    keytool("mixed.jks", f"-importkeystore -srckeystore mixed.p12 -srcstorepass {PASSWORD}")
