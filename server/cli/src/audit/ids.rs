//! Finds the id of a record.

use clap::Args;
use quipu_protocol::record::Record;
use serde_json::Value;

/// The magic byte and the schema id before a value of a schema registry's serializer.
const REGISTRY_PREFIX_BYTES: usize = 5;
/// The size up to which a float holds every integer.
const EXACT_FLOATS: f64 = (1_u64 << 53) as f64;

// No doc comment: clap would show it as the description of the command.
#[derive(Args, Debug)]
#[group(required = true, multiple = false)]
pub(super) struct IdSource {
    /// The id is in the last header of this name
    #[arg(long, value_name = "NAME")]
    id_header: Option<String>,
    /// The id is the key
    #[arg(long)]
    id_key: bool,
    /// The id is this field of a value in JSON, as in id or order.id
    #[arg(long, value_name = "FIELD")]
    id_field: Option<String>,
    /// The id is the whole value
    #[arg(long)]
    id_value: bool,
}

impl IdSource {
    pub(super) fn of(&self, record: &Record) -> Option<String> {
        if let Some(path) = &self.id_field {
            return field(record.value.as_ref()?, path);
        }

        let bytes = match &self.id_header {
            Some(name) => {
                &record.headers.iter().rfind(|header| header.key == name.as_bytes())?.value
            }
            None if self.id_key => &record.key,
            None => &record.value,
        };
        bytes.as_deref().map(text)
    }
}

/// Returns text as it is, the integers of Kafka's serializers in decimal, and other bytes in hex.
fn text(bytes: &[u8]) -> String {
    let is_plain = |text: &&str| !text.contains(|c: char| c.is_control() && !c.is_whitespace());

    if let Some(text) = std::str::from_utf8(bytes).ok().filter(is_plain) {
        text.to_owned()
    } else if let Ok(long) = bytes.try_into() {
        i64::from_be_bytes(long).to_string()
    } else if let Ok(int) = bytes.try_into() {
        i32::from_be_bytes(int).to_string()
    } else {
        // The quote keeps the last digits from counting as a number.
        format!("x'{}'", bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>())
    }
}

fn field(value: &[u8], path: &str) -> Option<String> {
    let json = match value {
        [0, ..] => value.get(REGISTRY_PREFIX_BYTES..)?,
        _ => value,
    };
    let document: Value = serde_json::from_str(&quipu_text::decode(json).ok()?).ok()?;

    // A name may have a dot itself.
    let nested = || document.pointer(&format!("/{}", path.replace('.', "/")));
    match document.get(path).or_else(nested)? {
        Value::Null => None,
        // Different numbers beyond 64 bits would be rounded to the same id.
        Value::Number(number) if number.is_f64() && number.as_f64()?.abs() > EXACT_FLOATS => None,
        Value::String(text) => Some(text.clone()),
        other => Some(other.to_string()),
    }
}

#[test]
fn ids_are_text_integers_or_fields() {
    assert_eq!(
        [text(b"a-17"), text(&17_i64.to_be_bytes()), text(&[1, 2, 3])],
        ["a-17", "17", "x'010203'"]
    );

    let id = |value: &[u8], path| field(value, path).unwrap_or("none".into());
    assert_eq!(id(br#"{"order": {"id": 9007199254740993}}"#, "order.id"), "9007199254740993");
    assert_eq!(id(b"\0\0\0\0\x07{\"a.b\": \"x\"}", "a.b"), "x");
    assert_eq!(id(br#"{"id": 123456789012345678901234567890}"#, "id"), "none");
    assert_eq!([id(br#"{"id": null}"#, "id"), id(b"{", "id")], ["none", "none"]);
}
