//! Chooses how a key or a value is shown, and keeps the schemas for that.

use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::rc::Rc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use quipu_base::topic_names::is_internal;
use quipu_protocol::record::Record;

use crate::formats::avro_schema::AvroSchema;
use crate::formats::protobuf::ProtobufSchema;
use crate::formats::{avro, internal_topics, json, numbers, protobuf, registry};
use crate::options::SchemaRegistry;
use crate::view::text::shown;

/// The most schemas that are kept.
const SCHEMAS: usize = 256;
/// The most schemas that are requested at once.
const LOADS_AT_ONCE: usize = 16;
/// How long the registry is not asked again for a schema that it has not sent.
const FAILURE_LIFE: Duration = Duration::from_secs(15);
/// The size limit of what is decoded with a schema.
const ENCODED_BYTES: usize = 2 << 20;
/// The bytes before a value with a schema: a zero, and the id of the schema.
const FRAME_BYTES: usize = 5;
/// Registries count their ids from 1, and rarely get this far.
const LIKELY_IDS: u32 = 1 << 24;
/// The most bytes that are shown in hexadecimal.
const HEX_BYTES: usize = 16 << 10;

/// The formats that a visitor can choose.
pub(crate) const FORMATS: [(&str, Format); 6] = [
    ("auto", Format::Auto),
    ("text", Format::Text),
    ("JSON", Format::Json),
    ("integer", Format::Integer),
    ("float", Format::Float),
    ("hex", Format::Hex),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    /// With its schema if it has one, and otherwise as the first of the others that fits.
    Auto,
    Text,
    Json,
    Integer,
    Float,
    Hex,
}

/// A key or a value as text.
pub(crate) struct Decoded<'a> {
    pub(crate) text: Cow<'a, str>,
    /// What the text is. Never `Auto`.
    pub(crate) format: Format,
    /// How it was decoded, such as `Avro, schema 7`.
    pub(crate) decoder: String,
    /// The name of its record or message in its schema.
    pub(crate) type_name: Option<String>,
    /// Why it is not shown as it should be.
    pub(crate) problem: Option<String>,
}

/// The schemas that records have named.
pub(crate) struct Decoder {
    registry: Option<SchemaRegistry>,
    schemas: RefCell<BTreeMap<u32, Known>>,
}

struct Known {
    schema: Result<Rc<Schema>, String>,
    at: Instant,
}

enum Schema {
    Avro(AvroSchema),
    Protobuf(ProtobufSchema),
    Json,
}

impl Decoder {
    pub(crate) fn new(registry: Option<SchemaRegistry>) -> Decoder {
        Decoder { registry, schemas: RefCell::default() }
    }

    /// Returns whether these bytes name a schema that has yet to be requested.
    pub(crate) fn lacks_schema(&self, bytes: &[u8]) -> bool {
        let Some(id) = schema_id(bytes).filter(|_| self.registry.is_some()) else { return false };
        let is_stale = |known: &Known| known.schema.is_err() && known.at.elapsed() > FAILURE_LIFE;

        self.schemas.borrow().get(&id).is_none_or(is_stale)
    }

    /// Requests the schemas that these keys and values name, or the first of many.
    pub(crate) async fn load_schemas<'a>(&self, encoded: impl Iterator<Item = &'a [u8]>) {
        let Some(registry) = &self.registry else { return };
        let ids: BTreeSet<u32> =
            encoded.filter(|bytes| self.lacks_schema(bytes)).filter_map(schema_id).collect();

        let loads = ids.into_iter().take(LOADS_AT_ONCE).map(|id| async move {
            (id, Known { schema: load(registry, id).await.map(Rc::new), at: Instant::now() })
        });
        let loaded = join_all(loads).await;

        let mut schemas = self.schemas.borrow_mut();
        if schemas.len() + loaded.len() > SCHEMAS {
            schemas.clear();
        }
        schemas.extend(loaded);
    }

    /// Decodes the key and the value of a record, if it has them.
    pub(crate) fn decode_record<'a>(
        &self,
        topic: &str,
        record: &'a Record,
        format: Format,
    ) -> [Option<Decoded<'a>>; 2] {
        let [key, value] = [&record.key, &record.value].map(Option::as_deref);
        let internal = key
            .filter(|_| format == Format::Auto)
            .and_then(|key| internal_topics::decode(topic, key, value));

        let Some(internal) = internal else {
            return [key, value].map(|bytes| Some(self.decode(bytes?, format)));
        };
        let named =
            |json| Decoded { decoder: internal.name.into(), ..Decoded::new(json, Format::Json) };
        [
            Some(named(internal.key)),
            internal.value.map(named).or_else(|| Some(self.decode(value?, Format::Hex))),
        ]
    }

    /// Does the same for those whose text is not just their bytes. Most records have none, which is
    /// quick to tell.
    pub(crate) fn decode_for_search<'a>(
        &self,
        topic: &str,
        record: &'a Record,
        format: Format,
    ) -> [Option<Decoded<'a>>; 2] {
        let format =
            if matches!(format, Format::Integer | Format::Float) { format } else { Format::Auto };
        let may_differ = |bytes: &[u8]| bytes.len() <= size_of::<i64>() || bytes[0] == 0;

        if is_internal(topic) {
            return self.decode_record(topic, record, format);
        }
        [&record.key, &record.value].map(|bytes| {
            let decoded = self.decode(bytes.as_deref().filter(|bytes| may_differ(bytes))?, format);
            Some(decoded).filter(|it| it.format != Format::Hex || it.problem.is_some())
        })
    }

    pub(crate) fn decode<'a>(&self, bytes: &'a [u8], format: Format) -> Decoded<'a> {
        match (format, std::str::from_utf8(bytes)) {
            (Format::Auto, _) => match self.with_schema(bytes) {
                Some(Ok(decoded)) => decoded,
                Some(Err(problem)) => Decoded { problem: Some(problem), ..guessed(bytes) },
                None => guessed(bytes),
            },
            (Format::Integer | Format::Float, _) => {
                let number = if format == Format::Float {
                    numbers::float(bytes)
                } else {
                    numbers::integer(bytes)
                };
                number.map_or_else(
                    || guessed(bytes).despite("it has not the size of such a number".into()),
                    Decoded::number,
                )
            }
            (Format::Hex, _) => Decoded::new(hex(bytes), Format::Hex),
            (Format::Text, Ok(text)) => Decoded::new(text, Format::Text),
            (Format::Json, Ok(text)) => match json::check(text) {
                Ok(()) => Decoded::new(text, Format::Json),
                Err(why) => Decoded::new(text, Format::Text).despite(format!("not JSON: {why}")),
            },
            (_, Err(_)) => Decoded::new(String::from_utf8_lossy(bytes), Format::Text)
                .despite("not UTF-8; choose hex to see all bytes".into()),
        }
    }

    /// Decodes bytes with their schema. Returns `None` if they name none.
    fn with_schema(&self, bytes: &[u8]) -> Option<Result<Decoded<'static>, String>> {
        let id = schema_id(bytes)?;
        let known = self.schemas.borrow().get(&id).map(|known| known.schema.clone());

        let decoded = match known {
            // Other binary formats often begin with a zero, too.
            None if self.registry.is_none()
                && (id >= LIKELY_IDS || numbers::guess(bytes).is_some()) =>
            {
                return None;
            }
            None if self.registry.is_none() => {
                Err("no schema registry was named at the start".into())
            }
            None => Err("it is not loaded yet; load the page again".into()),
            Some(_) if bytes.len() > ENCODED_BYTES => Err("too large to be decoded".into()),
            Some(schema) => schema.and_then(|schema| schema.decode(&bytes[FRAME_BYTES..], id)),
        };
        Some(decoded.map_err(|why| format!("not decoded with schema {id}: {why}")))
    }
}

impl Schema {
    fn decode(&self, bytes: &[u8], id: u32) -> Result<Decoded<'static>, String> {
        let (name, type_name, text) = match self {
            Schema::Avro(schema) => (
                "Avro",
                schema.root.name().map(str::to_owned),
                avro::decode(schema, bytes).map_err(to_text),
            ),
            Schema::Protobuf(schema) => {
                let message = protobuf::message_name(schema, bytes);
                ("Protobuf", message, protobuf::decode(schema, bytes).map_err(to_text))
            }
            Schema::Json => {
                let text = String::from_utf8(bytes.to_vec()).map_err(to_text)?;
                ("JSON Schema", None, json::check(&text).map(|()| text).map_err(to_text))
            }
        };

        let text = text.map_err(|why| format!("{name}: {why}"))?;
        let of_type = type_name.as_deref().map(|it| format!(", {}", shown(it))).unwrap_or_default();
        let decoder = format!("{name}, schema {id}{of_type}");
        Ok(Decoded { decoder, type_name, ..Decoded::new(text, Format::Json) })
    }
}

impl<'a> Decoded<'a> {
    fn new(text: impl Into<Cow<'a, str>>, format: Format) -> Decoded<'a> {
        let name = FORMATS.iter().find(|(_, it)| *it == format).map_or("", |(name, _)| name);
        Decoded { text: text.into(), format, decoder: name.into(), type_name: None, problem: None }
    }

    fn number(number: numbers::Number) -> Decoded<'a> {
        let (text, name) = number;
        let format = if text.parse::<i64>().is_ok() { Format::Integer } else { Format::Float };
        Decoded { decoder: name.into(), ..Decoded::new(text, format) }
    }

    fn despite(self, problem: String) -> Decoded<'a> {
        Decoded { problem: Some(problem), ..self }
    }
}

async fn load(registry: &SchemaRegistry, id: u32) -> Result<Schema, String> {
    let (main, references) = registry::schema(registry, id).await.map_err(to_text)?;
    let references = references.iter().map(|(name, text)| (name.as_str(), text.as_str()));

    match main.kind.as_deref().unwrap_or("AVRO") {
        "AVRO" => {
            let texts = references.map(|(_, text)| text);
            AvroSchema::parse(&main.schema, texts).map(Schema::Avro).map_err(to_text)
        }
        "PROTOBUF" => {
            protobuf::compile(&main.schema, references).map(Schema::Protobuf).map_err(to_text)
        }
        "JSON" => Ok(Schema::Json),
        other => Err(format!("the console cannot read schemas of the type {other}")),
    }
}

fn schema_id(bytes: &[u8]) -> Option<u32> {
    let [0, a, b, c, d, ..] = *bytes else { return None };
    Some(u32::from_be_bytes([a, b, c, d])).filter(|id| (1..=i32::MAX as u32).contains(id))
}

fn guessed(bytes: &[u8]) -> Decoded<'_> {
    let is_binary = |c: char| c.is_ascii_control() && !matches!(c, '\n' | '\r' | '\t' | '\x1b');
    match std::str::from_utf8(bytes) {
        Ok(text) if text.trim_start().starts_with(['{', '[']) && json::check(text).is_ok() => {
            Decoded::new(text, Format::Json)
        }
        Ok(text) if !text.contains(is_binary) => Decoded::new(text, Format::Text),
        _ => match numbers::guess(bytes).map(Decoded::number) {
            Some(number) => Decoded { decoder: format!("probably {}", number.decoder), ..number },
            None => Decoded::new(hex(bytes), Format::Hex),
        },
    }
}

/// Returns the first bytes in hexadecimal, 16 a line.
fn hex(bytes: &[u8]) -> String {
    let mut out = String::new();
    for (at, byte) in bytes.iter().take(HEX_BYTES).enumerate() {
        out.extend((at > 0).then_some(if at % 16 == 0 { '\n' } else { ' ' }));
        write!(out, "{byte:02x}").expect("a string takes any text");
    }

    out
}

fn to_text(error: impl ToString) -> String {
    error.to_string()
}

#[test]
fn format_is_guessed_and_a_misfit_is_named() {
    let decoder = Decoder::new(None);
    let decode = |bytes, format| {
        let decoded = decoder.decode(bytes, format);
        (decoded.text.into_owned(), decoded.decoder, decoded.problem.is_some())
    };

    assert_eq!(decode(b" [1]", Format::Auto), (" [1]".into(), "JSON".into(), false));
    assert_eq!(decode(b"[1", Format::Auto), ("[1".into(), "text".into(), false));
    assert_eq!(decode(b"[1", Format::Json), ("[1".into(), "text".into(), true));
    assert_eq!(decode(b"\xff\x01", Format::Auto), ("ff 01".into(), "hex".into(), false));
    assert_eq!(
        decode(b"\0\0\0\0\x07", Format::Auto),
        ("00 00 00 00 07".into(), "hex".into(), true)
    );
}
