"""Unusual subjects of certificates, and the user that Kafka makes of each."""

import pathlib
import ssl

from stores import sh

TYPES = {
    "CN": "2.5.4.3",
    "SN": "2.5.4.4",
    "serialNumber": "2.5.4.5",
    "C": "2.5.4.6",
    "L": "2.5.4.7",
    "ST": "2.5.4.8",
    "street": "2.5.4.9",
    "O": "2.5.4.10",
    "OU": "2.5.4.11",
    "title": "2.5.4.12",
    "GN": "2.5.4.42",
    "UID": "0.9.2342.19200300.100.1.1",
    "DC": "0.9.2342.19200300.100.1.25",
    "email": "1.2.840.113549.1.9.1",
    "unknown": "1.3.6.1.4.1.32473.3",
}

# The types of strings in ASN.1, as a tag and an encoding.
UTF8 = 0x0C, "utf-8"
NUMERIC = 0x12, "ascii"
PRINTABLE = 0x13, "ascii"
T61 = 0x14, "latin-1"
T61_WITH_UTF8 = 0x14, "utf-8"
IA5 = 0x16, "ascii"
UNIVERSAL = 0x1C, "utf-32-be"
BMP = 0x1E, "utf-16-be"

INTEGER, BITS, OCTETS, OID, TIME, SEQUENCE, SET = 0x02, 0x03, 0x04, 0x06, 0x17, 0x30, 0x31


def der(tag, *parts):
    body = b"".join(parts)
    size = len(body).to_bytes(1 if len(body) < 256 else 2, "big")

    return bytes([tag]) + (size if len(body) < 128 else bytes([128 + len(size)]) + size) + body


def oid(dotted):
    first, second, *others = map(int, dotted.split("."))
    body = [40 * first + second]

    for number in others:
        body += [number >> shift & 127 | 128 for shift in (28, 21, 14, 7) if number >> shift] + [number & 127]
    return der(OID, bytes(body))


def rdn(string=UTF8, **values):
    """Returns one level of a subject."""
    tag, encoding = string
    attributes = [der(SEQUENCE, oid(TYPES[name]), der(tag, value.encode(encoding))) for name, value in values.items()]

    return der(SET, *sorted(attributes))


# By the name of the certificate: the subject, from the most general level on, and the user.
SUBJECTS = {
    "e-mail": ([rdn(CN="ann"), rdn(IA5, email="a@b")], "1.2.840.113549.1.9.1=#1603614062,CN=ann"),
    "serial": ([rdn(PRINTABLE, serialNumber="123"), rdn(CN="ann")], "CN=ann,2.5.4.5=#1303313233"),
    "person": ([rdn(title="Dr"), rdn(GN="Ann"), rdn(SN="Lee")], "2.5.4.4=#0c034c6565,2.5.4.42=#0c03416e6e,2.5.4.12=#0c024472"),
    "domain": ([rdn(IA5, DC="test"), rdn(IA5, DC="acme"), rdn(UID="ann")], "UID=ann,DC=acme,DC=test"),
    "address": (
        [rdn(PRINTABLE, C="US"), rdn(ST="Ohio"), rdn(L="Lima"), rdn(street="Main 1")],
        "STREET=Main 1,L=Lima,ST=Ohio,C=US",
    ),
    "unknown-type": ([rdn(unknown="x"), rdn(CN="ann")], "CN=ann,1.3.6.1.4.1.32473.3=#0c0178"),
    "multi-valued": (
        [rdn(O="Acme"), rdn(CN="annabel", OU="IT", UID="7", title="Dr")],
        "OU=IT+2.5.4.12=#0c024472+CN=annabel+UID=7,O=Acme",
    ),
    "equals": ([rdn(OU="env=prod"), rdn(CN="#svc#1")], r"CN=\#svc\#1,OU=env\=prod"),
    "separators": ([rdn(O="Acme, Inc."), rdn(CN="a+b;c")], r"CN=a\+b\;c,O=Acme\, Inc."),
    "quotes": ([rdn(CN='"a" <b> c\\d/e')], r"CN=\"a\" \<b\> c\\d/e"),
    "spaces": ([rdn(O="   "), rdn(OU=" a "), rdn(CN="  b  c  ")], r"CN=\ \ b  c\ \ ,OU=\ a\ ,O=\ \ \ "),
    "controls": ([rdn(OU="\ra\r"), rdn(CN="\ta\0b\nc\n")], "CN=\ta\\00b\nc\n,OU=\\\ra\\\r"),
    "utf8": ([rdn(OU="Jo\u0308rg"), rdn(CN="Jörg 李 😀")], "CN=Jörg 李 😀,OU=Jo\u0308rg"),
    "bmp": ([rdn(BMP, CN="Jörg 李")], "CN=\\00J\\00\ufffd\\00r\\00g\\00 gN"),
    "bmp-ascii": ([rdn(BMP, CN="ann")], r"CN=\00a\00n\00n"),
    "t61": ([rdn(T61, CN="Jörg")], "CN=J\ufffdrg"),
    "t61-utf8": ([rdn(T61_WITH_UTF8, CN="Jörg")], "CN=Jörg"),
    "universal": ([rdn(UNIVERSAL, CN="Jö")], "CN=#1c080000004a000000f6"),
    "numeric": ([rdn(NUMERIC, CN="12")], "CN=#12023132"),
    "empty-value": ([rdn(O="Acme"), rdn(CN="")], "CN=,O=Acme"),
    "empty": ([], ""),
}


def make_all():
    """Writes NAME.pem for each subject. The options of openssl cannot choose the type of a string, so this encodes them."""
    sh("openssl pkey -in of-ca.key -pubout -outform DER -out public")
    algorithm = der(SEQUENCE, oid("1.2.840.10045.4.3.2"))
    issuer = der(SEQUENCE, rdn(CN="ca"))
    validity = der(SEQUENCE, der(TIME, b"200101000000Z"), der(TIME, b"491231000000Z"))
    header = der(0xA0, der(INTEGER, b"\2")) + der(INTEGER, b"\1") + algorithm + issuer + validity

    # Java accepts an empty subject only with a critical alternative name.
    host = der(SEQUENCE, oid("2.5.29.17"), b"\1\1\xff", der(OCTETS, der(SEQUENCE, der(0x82, b"localhost"))))
    trailer = pathlib.Path("public").read_bytes() + der(0xA3, der(SEQUENCE, host))

    for name, (levels, _) in SUBJECTS.items():
        unsigned = der(SEQUENCE, header, der(SEQUENCE, *levels), trailer)
        pathlib.Path("unsigned").write_bytes(unsigned)
        sh("openssl dgst -sha256 -sign ca.key -out signature unsigned")

        certificate = der(SEQUENCE, unsigned, algorithm, der(BITS, b"\0", pathlib.Path("signature").read_bytes()))
        pathlib.Path(f"{name}.pem").write_text(pathlib.Path("of-ca.key").read_text() + ssl.DER_cert_to_PEM_cert(certificate))
