//! A schema, its references, and its GUID.

use std::fmt;

use md5::{Digest, Md5};
use serde::{Deserialize, Serialize};

use crate::languages::SchemaType;

/// What has an id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Schema {
    pub(crate) kind: SchemaType,
    pub(crate) text: Box<str>,
    pub(crate) references: Box<[Reference]>,
}

/// A version of a subject, under the name by which a schema uses it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Reference {
    pub(crate) name: String,
    pub(crate) subject: String,
    pub(crate) version: i32,
}

/// The id of a schema that is the same in every registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Guid(pub u128);

impl Schema {
    /// Returns the MD5 of its text and its references. The second GUID also covers the language,
    /// for a text that is registered in two of them.
    pub(crate) fn guids(&self) -> [Guid; 2] {
        let mut digest = Md5::new_with_prefix(self.text.as_bytes());

        for reference in &self.references {
            digest.update(&reference.name);
            digest.update(&reference.subject);
            digest.update(reference.version.to_be_bytes());
        }

        [digest.clone(), digest.chain_update(self.kind.name())].map(Guid::of_digest)
    }
}

impl Guid {
    pub(crate) fn of_text(text: &str) -> Guid {
        Guid::of_digest(Md5::new_with_prefix(text))
    }

    fn of_digest(digest: Md5) -> Guid {
        Guid(u128::from_be_bytes(digest.finalize().into()))
    }

    /// Reads a UUID.
    pub(crate) fn parse(text: &str) -> Option<Guid> {
        let guid = Guid(u128::from_str_radix(&text.replace('-', ""), 16).ok()?);

        guid.to_string().eq_ignore_ascii_case(text).then_some(guid)
    }
}

impl fmt::Display for Guid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hex = format!("{:032x}", self.0);

        write!(f, "{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..])
    }
}

#[test]
fn guid_is_the_md5_of_the_text() {
    let schema = Schema { kind: SchemaType::Avro, text: "abc".into(), references: [].into() };
    let [guid, other] = schema.guids();

    assert_eq!(guid.to_string(), "90015098-3cd2-4fb0-d696-3f7d28e17f72");
    assert_eq!(Guid::parse(&other.to_string()), Some(other));
    assert_eq!(Guid::parse("900150983cd24fb0d6963f7d28e17f72"), None);
}
