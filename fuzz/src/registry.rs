//! Fuzzes what the schema registry and its codec take from outside: requests, schemas and records.
//! A stored schema is found again and reads itself, and what is decoded is JSON.

use quipu_registry::languages::{Languages, Resolved, SchemaType};
use quipu_registry::request::Request;
use quipu_schemas::codec::Codec;
use quipu_schemas::{AllLanguages, json_text};

/// What stands between the parts of an input. No UTF-8 has it.
pub const SEPARATOR: u8 = 0xfe;

/// Runs one input: a byte for the language, then a schema, another one, JSON and a record.
pub fn run(data: &[u8]) {
    let Some((language, rest)) = data.split_first() else { return };
    let mut parts = rest.splitn(4, |byte| *byte == SEPARATOR);
    let [first, second, json] =
        [(); 3].map(|()| String::from_utf8_lossy(parts.next().unwrap_or_default()));

    let Some(&kind) = SchemaType::ALL.get(usize::from(*language % 4)) else {
        let (method, target) = first.split_once(' ').unwrap_or_default();
        return drop(Request::parse(method, target, &second, json.as_bytes()));
    };
    let schema = |text| Resolved { kind, text, references: Vec::new() };

    let Ok(stored) = AllLanguages.validate(&schema(&first)) else { return };
    let normal =
        AllLanguages.normalize(&schema(&stored)).expect("a stored schema has a normal form");
    assert_eq!(AllLanguages.normalize(&schema(&normal)).as_ref(), Ok(&normal));

    // A comparison may be too large.
    let own = AllLanguages.incompatibilities(&schema(&stored), &schema(&stored));
    assert_eq!(own.unwrap_or_default(), [""; 0]);
    drop(AllLanguages.incompatibilities(&schema(&stored), &schema(&second)));

    let codec = Codec::new(&schema(&stored)).expect("a stored schema has a codec");
    if let Ok(decoded) = codec.decode(parts.next().unwrap_or_default()) {
        json_text::check(&decoded.json).expect("what is decoded is JSON");
    }
    if let Ok(encoded) = codec.encode(&json, None) {
        let refusal = codec.decode(&encoded).err();
        assert!(refusal.as_ref().is_none_or(|why| why.contains("to be shown")), "{refusal:?}");
    }
}
