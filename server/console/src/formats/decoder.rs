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
use quipu_registry_client::options::SchemaRegistry;
use quipu_registry_client::requests::RegistryClient;
use quipu_schemas::codec::{Codec, DecodedJson};
use quipu_schemas::framing::{Framed, ID_HEADERS, SchemaId};
use quipu_schemas::json_text;

use crate::formats::{internal_topics, numbers};
use crate::view::text::shown;

/// The most schemas that are kept.
const SCHEMAS: usize = 256;
/// The most schemas that are requested at once.
const LOADS_AT_ONCE: usize = 16;
/// How long the registry is not asked again for a schema that it has not sent.
const FAILURE_LIFE: Duration = Duration::from_secs(15);
/// The size limit of what is decoded with a schema.
const ENCODED_BYTES: usize = 2 << 20;
/// The time limit of a request to the registry, and of a schema with all that it refers to.
const REGISTRY_TIMEOUT: Duration = Duration::from_secs(3);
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
    pub(crate) registry: Option<RegistryClient>,
    schemas: RefCell<BTreeMap<SchemaId, Known>>,
}

struct Known {
    codec: Result<Rc<Codec>, String>,
    at: Instant,
}

/// The bytes of a key or a value, and the header that names its schema.
type Content<'a> = (&'a [u8], Option<&'a [u8]>);

impl Decoder {
    pub(crate) fn new(registry: Option<SchemaRegistry>) -> Decoder {
        let client = |registry| RegistryClient { registry, timeout: REGISTRY_TIMEOUT };

        Decoder { registry: registry.map(client), schemas: RefCell::default() }
    }

    /// Returns the schemas that a record names, and that have yet to be requested.
    pub(crate) fn missing_schemas(&self, record: &Record) -> impl Iterator<Item = SchemaId> {
        let is_stale = |known: &Known| known.codec.is_err() && known.at.elapsed() > FAILURE_LIFE;
        let named = contents(record).into_iter().flatten().filter(|_| self.registry.is_some());

        named
            .filter_map(|(bytes, header)| Some(Framed::of(bytes, header)?.id))
            .filter(move |id| self.schemas.borrow().get(id).is_none_or(is_stale))
    }

    /// Requests the schemas that these records name, or the first of many.
    pub(crate) async fn load_schemas<'a>(&self, records: impl IntoIterator<Item = &'a Record>) {
        let Some(registry) = &self.registry else { return };
        let ids = BTreeSet::from_iter(records.into_iter().flat_map(|it| self.missing_schemas(it)));

        let loads = ids.into_iter().take(LOADS_AT_ONCE).map(|id| async move {
            let codec =
                registry.codec_of(id).await.map(Rc::new).map_err(|why| match why.status() {
                    Some(404) => "the schema registry does not have it".into(),
                    _ => why.to_string(),
                });
            (id, Known { codec, at: Instant::now() })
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
            return contents(record).map(|content| Some(self.decode_content(content?, format)));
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
        let may_differ = |(bytes, header): &Content<'_>| {
            header.is_some() || bytes.len() <= size_of::<i64>() || bytes[0] == 0
        };

        if is_internal(topic) {
            return self.decode_record(topic, record, format);
        }
        contents(record).map(|content| {
            let decoded = self.decode_content(content.filter(may_differ)?, format);
            Some(decoded).filter(|it| it.format != Format::Hex || it.problem.is_some())
        })
    }

    pub(crate) fn decode<'a>(&self, bytes: &'a [u8], format: Format) -> Decoded<'a> {
        self.decode_content((bytes, None), format)
    }

    fn decode_content<'a>(&self, content: Content<'a>, format: Format) -> Decoded<'a> {
        let (bytes, header) = content;

        match (format, std::str::from_utf8(bytes)) {
            (Format::Auto, _) => match self.with_schema(bytes, header) {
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
            (Format::Json, Ok(text)) => match json_text::check(text) {
                Ok(()) => Decoded::new(text, Format::Json),
                Err(why) => Decoded::new(text, Format::Text).despite(format!("not JSON: {why}")),
            },
            (_, Err(_)) => Decoded::new(String::from_utf8_lossy(bytes), Format::Text)
                .despite("not UTF-8; choose hex to see all bytes".into()),
        }
    }

    /// Decodes bytes with their schema. Returns `None` if they name none.
    fn with_schema(
        &self,
        bytes: &[u8],
        header: Option<&[u8]>,
    ) -> Option<Result<Decoded<'static>, String>> {
        let Framed { id, payload } = Framed::of(bytes, header)?;
        let known = self.schemas.borrow().get(&id).map(|known| known.codec.clone());

        // Other binary formats often begin with a zero, too.
        let is_unlikely = || id >= SchemaId::Id(LIKELY_IDS) || numbers::guess(bytes).is_some();

        let decoded = match known {
            None if self.registry.is_none() && header.is_none() && is_unlikely() => return None,
            None if self.registry.is_none() => {
                Err("no schema registry was named at the start".into())
            }
            None => Err("it is not loaded yet; load the page again".into()),
            Some(_) if bytes.len() > ENCODED_BYTES => Err("too large to be decoded".into()),
            Some(codec) => codec.and_then(|codec| decode_with(&codec, &payload, id)),
        };
        Some(decoded.map_err(|why| format!("not decoded with schema {id}: {why}")))
    }
}

fn decode_with(codec: &Codec, payload: &[u8], id: SchemaId) -> Result<Decoded<'static>, String> {
    let language = codec.language();
    let decoded = codec.decode(payload).map_err(|why| format!("{language}: {why}"))?;
    let DecodedJson { json, type_name } = decoded;

    let of_type = type_name.as_deref().map(|it| format!(", {}", shown(it))).unwrap_or_default();
    let decoder = format!("{language}, schema {id}{of_type}");
    Ok(Decoded { decoder, type_name, ..Decoded::new(json, Format::Json) })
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

/// Returns the key and the value of a record, if it has them.
fn contents(record: &Record) -> [Option<Content<'_>>; 2] {
    let [of_key, of_value] = ID_HEADERS
        .map(|name| record.headers.iter().rfind(|header| header.key == name)?.value.as_deref());

    [
        record.key.as_deref().map(|key| (key, of_key)),
        record.value.as_deref().map(|value| (value, of_value)),
    ]
}

fn guessed(bytes: &[u8]) -> Decoded<'_> {
    let is_binary = |c: char| c.is_ascii_control() && !matches!(c, '\n' | '\r' | '\t' | '\x1b');
    match std::str::from_utf8(bytes) {
        Ok(text) if text.trim_start().starts_with(['{', '[']) && json_text::check(text).is_ok() => {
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
