//! Reads kcat's JSON envelope of a record, as `consume` and the console write it.

use base64ct::{Base64, Encoding};
use bytes::Bytes;
use quipu_client::NewRecord;
use quipu_protocol::record::RecordHeader;
use quipu_protocol::time::Timestamp;
use serde_json::{Map, Value};

use crate::error::LineError;

/// The fields that kcat and `quipu consume` write.
const FIELDS: [&str; 10] = [
    "topic",
    "partition",
    "offset",
    "tstype",
    "ts",
    "broker",
    "leader_epoch",
    "headers",
    "key",
    "payload",
];

/// Reads an envelope. The record has its key, value, headers, timestamp and partition, and no
/// topic. `unknown` gets the name of each field that no envelope has.
pub(crate) fn read(line: &[u8], unknown: impl Fn(&str)) -> Result<NewRecord, LineError> {
    let object: Map<String, Value> = serde_json::from_slice(line)
        .map_err(|error| LineError::NotJson { reason: error.to_string() })?;
    let is_known = |name: &&String| FIELDS.contains(&name.strip_suffix("_base64").unwrap_or(name));
    object.keys().filter(|name| !is_known(name)).for_each(|name| unknown(name));

    let bytes_of = |name| Field::find(&object, name).map(|field| field.bytes(field.value));

    Ok(NewRecord {
        topic: String::new(),
        partition: number(&object, "partition")?,
        key: bytes_of("key").transpose()?.flatten(),
        // A mistyped name must not become a tombstone.
        value: bytes_of("payload").ok_or(LineError::MissingPayload)??,
        headers: Field::find(&object, "headers").map_or(Ok(Vec::new()), Field::headers)?,
        timestamp: number(&object, "ts")?.filter(|ms| *ms >= 0).map(Timestamp),
    })
}

fn number<T: TryFrom<i64>>(
    object: &Map<String, Value>,
    name: &str,
) -> Result<Option<T>, LineError> {
    let Some(value) = object.get(name).filter(|value| !value.is_null()) else { return Ok(None) };
    match value.as_i64().map(T::try_from) {
        Some(Ok(number)) => Ok(Some(number)),
        _ => Err(LineError::InvalidField { field: name.into(), expected: "a whole number" }),
    }
}

/// A field of an envelope that holds bytes.
#[derive(Clone, Copy)]
struct Field<'a> {
    name: &'a str,
    value: &'a Value,
    is_base64: bool,
}

impl<'a> Field<'a> {
    /// Returns the field in base64 if there is one, and otherwise the one with text.
    fn find(object: &'a Map<String, Value>, name: &str) -> Option<Field<'a>> {
        let exact = object.get_key_value(&format!("{name}_base64"));
        let (name, value) = exact.or_else(|| object.get_key_value(name))?;
        Some(Field { name, value, is_base64: exact.is_some() })
    }

    /// Decodes the value of the field, or a part of it.
    fn bytes(self, value: &Value) -> Result<Option<Bytes>, LineError> {
        match value {
            Value::Null => Ok(None),
            Value::String(text) if self.is_base64 => match Base64::decode_vec(text) {
                Ok(bytes) => Ok(Some(bytes.into())),
                Err(_) => Err(self.invalid("base64")),
            },
            Value::String(text) => Ok(Some(text.clone().into())),
            _ => Err(self.invalid("a string or null")),
        }
    }

    fn headers(self) -> Result<Vec<RecordHeader>, LineError> {
        let invalid = || self.invalid("a list of names, each followed by its value");
        let header = |pair: &[Value]| match pair {
            [name, value] => {
                let key = self.bytes(name)?.ok_or_else(invalid)?;
                Ok(RecordHeader { key, value: self.bytes(value)? })
            }
            _ => Err(invalid()),
        };

        match self.value {
            Value::Null => Ok(Vec::new()),
            Value::Array(parts) => parts.chunks(2).map(header).collect(),
            _ => Err(invalid()),
        }
    }

    fn invalid(self, expected: &'static str) -> LineError {
        LineError::InvalidField { field: self.name.into(), expected }
    }
}
