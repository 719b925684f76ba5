//! The subject of a certificate as text: as Kafka spells it, and as earlier releases of Quipu did.

use x509_cert::der::{Decode, Encode};
use x509_cert::name::Name;
use x509_parser::asn1_rs::{Class, FromDer, Tag, ToDer};
use x509_parser::x509::{AttributeTypeAndValue, X509Name};

/// The attributes that have a keyword in RFC 2253. All others are written as numbers, with their
/// encoded values.
const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

/// The types of values that Java writes as text.
const TEXTS: [Tag; 5] =
    [Tag::Utf8String, Tag::PrintableString, Tag::Ia5String, Tag::T61String, Tag::BmpString];

const ESCAPED: &str = ",=+<>#;\"\\";
/// The characters that are escaped only at either end of a value.
const BLANKS: [char; 2] = [' ', '\r'];

/// The subject of a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subject {
    spelling: String,
    former_spelling: String,
    /// Whether a value contains something like `CN=`. In the former spelling, a pattern takes it
    /// for an attribute.
    pub(crate) imitates_attribute: bool,
}

/// The error for bytes that are not a certificate.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a certificate cannot be read")]
pub struct UnreadableCertificate;

impl Subject {
    /// Returns the subject of a certificate in DER.
    pub fn of(certificate: &[u8]) -> Result<Subject, UnreadableCertificate> {
        let read = x509_parser::parse_x509_certificate(certificate).ok();

        read.and_then(|(_, read)| Subject::of_name(read.subject())).ok_or(UnreadableCertificate)
    }

    /// Reads a subject in either spelling.
    pub fn parse(text: &str) -> Option<Subject> {
        let encoded = text.parse::<Name>().ok()?.to_der().ok()?;

        Subject::of_name(&X509Name::from_der(&encoded).ok()?.1)
    }

    /// Returns whether it has no attribute.
    pub fn is_empty(&self) -> bool {
        self.spelling.is_empty()
    }

    /// Returns Kafka's spelling, which is that of `X500Principal.getName` in Java 17.
    pub fn spelling(&self) -> &str {
        &self.spelling
    }

    /// Returns the spelling of earlier releases. It has keywords such as `EMAIL`, and does not
    /// escape `=`.
    pub fn former_spelling(&self) -> &str {
        &self.former_spelling
    }

    fn of_name(name: &X509Name<'_>) -> Option<Subject> {
        let mut parts = Vec::new();
        for part in name.iter() {
            parts.push(part.iter().map(spell).collect::<Option<Vec<_>>>()?.join("+"));
        }
        parts.reverse();
        let spelling = parts.join(",");

        // Earlier releases refused the subjects that this crate cannot decode.
        let former_spelling =
            Name::from_der(name.as_raw()).map_or(spelling.clone(), |name| name.to_string());

        Some(Subject {
            spelling,
            former_spelling,
            imitates_attribute: name.iter_attributes().any(imitates_attribute),
        })
    }
}

fn spell(attribute: &AttributeTypeAndValue<'_>) -> Option<String> {
    let number = attribute.attr_type().to_id_string();
    let keyword = KEYWORDS.iter().find(|(known, _)| *known == number).map(|(_, keyword)| *keyword);
    let value = attribute.attr_value();

    Some(match keyword {
        // Java 17 reads all of these types as UTF-8.
        Some(keyword) if value.class() == Class::Universal && TEXTS.contains(&value.tag()) => {
            format!("{keyword}={}", escape(&String::from_utf8_lossy(value.data)))
        }
        _ => {
            let hex: String =
                value.to_der_vec().ok()?.iter().map(|byte| format!("{byte:02x}")).collect();
            format!("{}=#{hex}", keyword.unwrap_or(&number))
        }
    })
}

fn imitates_attribute(attribute: &AttributeTypeAndValue<'_>) -> bool {
    let is_keyword = |text: &str| {
        text.ends_with(|last: char| last.is_ascii_uppercase())
            || ["cn", "ou", "dc", "uid", "email"]
                .iter()
                .any(|keyword| text.to_lowercase().ends_with(keyword))
    };

    String::from_utf8_lossy(attribute.as_slice()).rsplit('=').skip(1).any(is_keyword)
}

fn escape(value: &str) -> String {
    let inside =
        value.len() - value.trim_start_matches(BLANKS).len()..value.trim_end_matches(BLANKS).len();
    let mut out = String::new();

    for (at, character) in value.char_indices() {
        if character == '\0' {
            out += r"\00";
        } else if ESCAPED.contains(character) || !inside.contains(&at) {
            out.extend(['\\', character]);
        } else {
            out.push(character);
        }
    }

    out
}

#[test]
fn subject_has_both_spellings() {
    for (kafkas, former) in [
        ("CN=a,O=b", "CN=a,O=b"),
        (r"CN=svc\#1,OU=env\=prod", "CN=svc#1,OU=env=prod"),
        (r"CN=\ \ a b\ ,O=x\, Inc.", r"CN=\  a b\ ,O=x\, Inc."),
        ("1.2.840.113549.1.9.1=#1603614062,CN=a", "EMAIL=a@b,CN=a"),
        ("CN=a+2.5.4.5=#1303313233", "CN=a+SERIALNUMBER=123"),
    ] {
        let subject = Subject::parse(kafkas).unwrap();

        assert_eq!((subject.spelling(), subject.former_spelling()), (kafkas, former));
    }
}
