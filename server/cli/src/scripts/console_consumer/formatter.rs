//! Formats records as Kafka's `DefaultMessageFormatter` does, with its deserializers for text and
//! numbers.

use quipu_client::Fetched;
use quipu_protocol::record::RecordHeader;

use crate::error::{ArgumentError, DeserializeError};
use crate::scripts::error::ScriptError;
use crate::scripts::properties::Properties;

/// The fields of a line in their order, each with the property that turns it on.
const FIELDS: [(&str, Field); 6] = [
    ("print.timestamp", Field::Timestamp),
    ("print.partition", Field::Partition),
    ("print.offset", Field::Offset),
    ("print.headers", Field::Headers),
    ("print.key", Field::Key),
    ("print.value", Field::Value),
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Field {
    Timestamp,
    Partition,
    Offset,
    Headers,
    Key,
    Value,
}

#[derive(Clone, Copy, Default)]
enum Deserializer {
    #[default]
    Raw,
    String,
    Integer,
    Long,
    Double,
}

/// The format of a record.
pub(super) struct Formatter {
    fields: Vec<Field>,
    field_separator: String,
    line_separator: String,
    headers_separator: String,
    null_literal: String,
    key: Deserializer,
    value: Deserializer,
    headers: Deserializer,
}

impl Formatter {
    pub(super) fn new(mut properties: Properties) -> Result<Formatter, ScriptError> {
        let mut fields = Vec::new();
        for (name, field) in FIELDS {
            fields.extend(properties.flag(name, field == Field::Value)?.then_some(field));
        }

        let formatter = Formatter {
            fields,
            field_separator: properties.text_or("key.separator", "\t"),
            line_separator: properties.text_or("line.separator", "\n"),
            headers_separator: properties.text_or("headers.separator", ","),
            null_literal: properties.text_or("null.literal", "null"),
            key: properties.parsed("key.deserializer", deserializer)?.unwrap_or_default(),
            value: properties.parsed("value.deserializer", deserializer)?.unwrap_or_default(),
            headers: properties.parsed("headers.deserializer", deserializer)?.unwrap_or_default(),
        };

        // Tutorials copy this one from the producer's command line. It means nothing to Kafka's
        // formatter either.
        properties.discard(|name| name == "parse.key");
        properties.finish().map(|()| formatter)
    }

    pub(super) fn write(
        &self,
        out: &mut Vec<u8>,
        partition: i32,
        fetched: &Fetched,
    ) -> Result<(), DeserializeError> {
        let cells = self.fields.iter().map(|field| self.cell(*field, partition, fetched));
        let cells = cells.collect::<Result<Vec<_>, _>>()?;
        if !cells.is_empty() {
            out.extend(cells.join(self.field_separator.as_bytes()));
            out.extend(self.line_separator.as_bytes());
        }
        Ok(())
    }

    fn cell(
        &self,
        field: Field,
        partition: i32,
        fetched: &Fetched,
    ) -> Result<Vec<u8>, DeserializeError> {
        let record = &fetched.record;
        Ok(match field {
            Field::Timestamp if fetched.append_time => {
                format!("LogAppendTime:{}", record.timestamp.0).into()
            }
            Field::Timestamp => format!("CreateTime:{}", record.timestamp.0).into(),
            Field::Partition => format!("Partition:{partition}").into(),
            Field::Offset => format!("Offset:{}", record.offset).into(),
            Field::Headers if record.headers.is_empty() => "NO_HEADERS".into(),
            Field::Headers => {
                let headers = record.headers.iter().map(|header| self.header(header));
                headers.collect::<Result<Vec<_>, _>>()?.join(self.headers_separator.as_bytes())
            }
            Field::Key => self.decoded(self.key, record.key.as_deref())?,
            Field::Value => self.decoded(self.value, record.value.as_deref())?,
        })
    }

    fn header(&self, header: &RecordHeader) -> Result<Vec<u8>, DeserializeError> {
        Ok([&header.key[..], b":", &self.decoded(self.headers, header.value.as_deref())?].concat())
    }

    fn decoded(
        &self,
        deserializer: Deserializer,
        bytes: Option<&[u8]>,
    ) -> Result<Vec<u8>, DeserializeError> {
        let Some(bytes) = bytes else { return Ok(self.null_literal.clone().into()) };
        Ok(match deserializer {
            Deserializer::Raw => bytes.into(),
            Deserializer::String => String::from_utf8_lossy(bytes).into_owned().into(),
            Deserializer::Integer => i32::from_be_bytes(exactly(bytes)?).to_string().into(),
            Deserializer::Long => i64::from_be_bytes(exactly(bytes)?).to_string().into(),
            Deserializer::Double => java_double(f64::from_be_bytes(exactly(bytes)?)).into(),
        })
    }
}

fn deserializer(class: &str) -> Result<Deserializer, ArgumentError> {
    match class.strip_prefix("org.apache.kafka.common.serialization.") {
        Some("StringDeserializer") => Ok(Deserializer::String),
        Some("IntegerDeserializer") => Ok(Deserializer::Integer),
        Some("LongDeserializer") => Ok(Deserializer::Long),
        Some("DoubleDeserializer") => Ok(Deserializer::Double),
        _ => Err(ArgumentError::UnsupportedDeserializer),
    }
}

fn exactly<const N: usize>(bytes: &[u8]) -> Result<[u8; N], DeserializeError> {
    bytes.try_into().map_err(|_| DeserializeError::WrongLength { expected: N, actual: bytes.len() })
}

/// Formats a number as Java's `Double.toString` does.
pub(in crate::scripts) fn java_double(number: f64) -> String {
    if !number.is_finite() || number == 0.0 || (1e-3..1e7).contains(&number.abs()) {
        return format!("{number:?}").replace("inf", "Infinity");
    }
    let text = format!("{number:E}");
    if text.contains('.') { text } else { text.replace('E', ".0E") }
}
