//! The records of the topic, in the format of Confluent's registry: keys and values are JSON.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::languages::SchemaType;
use crate::schema::Reference;

/// The subject of the record with the highest id. Its type is NOOP, which other registries skip.
const HIGHEST_ID: &str = "quipu.highest.id";

/// A key and a value, or a tombstone.
pub(crate) type NewRecord = (Bytes, Option<Bytes>);

/// Fields of a value that this registry keeps as they are.
pub(crate) type Fields = Map<String, Value>;

/// What a record is about. A setting without a subject is the global one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    Schema {
        subject: String,
        version: i32,
    },
    Config(Option<String>),
    Mode(Option<String>),
    /// The versions of a subject up to the one in the value are soft-deleted.
    DeleteSubject(String),
    /// The soft-deleted versions of a subject are gone.
    ClearSubject(Option<String>),
    /// No id up to the one in the value may be given out, although its schema is gone.
    HighestId,
}

/// The fields of a key, in the order in which all registries write them. Compaction compares bytes.
#[derive(Serialize, Deserialize)]
struct KeyFields {
    keytype: String,
    subject: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<i32>,
    #[serde(default)]
    magic: i32,
}

/// The value of a version of a subject.
#[derive(Serialize, Deserialize)]
pub(crate) struct SchemaValue {
    #[serde(default)]
    pub(crate) subject: String,
    #[serde(default)]
    pub(crate) version: i32,
    pub(crate) id: i32,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) guid: Option<String>,
    /// `None` is Avro.
    #[serde(rename = "schemaType", skip_serializing_if = "Option::is_none")]
    pub(crate) kind: Option<SchemaType>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) references: Option<Vec<Reference>>,
    pub(crate) schema: String,
    #[serde(default)]
    pub(crate) deleted: bool,
    #[serde(flatten)]
    pub(crate) others: Fields,
}

impl Key {
    /// Returns the key, or `None` if its record does not concern this registry.
    pub(crate) fn decode(bytes: &[u8]) -> Result<Option<Key>, serde_json::Error> {
        let KeyFields { keytype, subject, version, .. } = serde_json::from_slice(bytes)?;

        // Each context has ids of its own.
        if subject.as_deref().is_some_and(is_in_context) {
            return Ok(None);
        }

        Ok(match (keytype.as_str(), subject, version) {
            ("SCHEMA", Some(subject), Some(version)) => Some(Key::Schema { subject, version }),
            ("CONFIG", subject, _) => Some(Key::Config(subject)),
            ("MODE", subject, _) => Some(Key::Mode(subject)),
            ("DELETE_SUBJECT", Some(subject), _) => Some(Key::DeleteSubject(subject)),
            ("CLEAR_SUBJECT", subject, _) => Some(Key::ClearSubject(subject)),
            ("NOOP", Some(subject), _) if subject == HIGHEST_ID => Some(Key::HighestId),
            _ => None,
        })
    }

    pub(crate) fn encode(&self) -> Bytes {
        let (keytype, subject, version) = match self.clone() {
            Key::Schema { subject, version } => ("SCHEMA", Some(subject), Some(version)),
            Key::Config(subject) => ("CONFIG", subject, None),
            Key::Mode(subject) => ("MODE", subject, None),
            Key::DeleteSubject(subject) => ("DELETE_SUBJECT", Some(subject), None),
            Key::ClearSubject(subject) => ("CLEAR_SUBJECT", subject, None),
            Key::HighestId => ("NOOP", Some(HIGHEST_ID.into()), None),
        };

        let magic = i32::from(version.is_some());
        to_json(&KeyFields { keytype: keytype.into(), subject, version, magic })
    }

    /// Returns the record with this key and a value.
    pub(crate) fn with(&self, value: &impl Serialize) -> NewRecord {
        (self.encode(), Some(to_json(value)))
    }
}

/// Returns whether a subject names a context, as `:.staging:orders` does.
pub(crate) fn is_in_context(subject: &str) -> bool {
    subject.starts_with(":.")
}

fn to_json(value: &impl Serialize) -> Bytes {
    serde_json::to_vec(value).expect("plain values always encode").into()
}

#[test]
fn keys_have_the_bytes_that_other_registries_write() {
    let all = [
        (
            Key::Schema { subject: "a".into(), version: 2 },
            r#"{"keytype":"SCHEMA","subject":"a","version":2,"magic":1}"#,
        ),
        (Key::Config(None), r#"{"keytype":"CONFIG","subject":null,"magic":0}"#),
        (Key::Mode(Some("a".into())), r#"{"keytype":"MODE","subject":"a","magic":0}"#),
        (Key::DeleteSubject("a".into()), r#"{"keytype":"DELETE_SUBJECT","subject":"a","magic":0}"#),
        (Key::HighestId, r#"{"keytype":"NOOP","subject":"quipu.highest.id","magic":0}"#),
    ];

    for (key, bytes) in all {
        assert_eq!(key.encode(), bytes);
        assert_eq!(Key::decode(bytes.as_bytes()).unwrap(), Some(key));
    }
}
