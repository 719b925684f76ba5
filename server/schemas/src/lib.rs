//! The three languages of schemas, and records in them. No schema makes this package read a file or a URL.
//!
//! The parsers recurse, within bounds. They need a thread with a stack of [`STACK_BYTES`].

mod avro;
pub mod codec;
pub mod differences;
pub mod framing;
mod json;
pub mod json_text;
mod protobuf;

use std::panic::{AssertUnwindSafe, catch_unwind};

use quipu_registry::languages::{Languages, Resolved, SchemaType};

/// The stack that the deepest schema needs, with room to spare.
pub const STACK_BYTES: usize = 64 << 20;

/// The most characters of an error or a reason. They may quote a schema.
const MESSAGE_CHARS: usize = 500;

/// Avro, Protobuf and JSON Schema.
#[derive(Clone, Copy, Debug)]
pub struct AllLanguages;

impl Languages for AllLanguages {
    fn validate(&self, schema: &Resolved<'_>) -> Result<String, String> {
        guarded(|| match schema.kind {
            SchemaType::Avro => avro::validate(schema),
            SchemaType::Json => json::validate(schema),
            SchemaType::Protobuf => protobuf::validate(schema),
        })
    }

    fn normalize(&self, schema: &Resolved<'_>) -> Result<String, String> {
        guarded(|| match schema.kind {
            SchemaType::Avro => avro::normalize(schema),
            SchemaType::Json => json::normalize(schema),
            SchemaType::Protobuf => protobuf::normalize(schema),
        })
    }

    fn incompatibilities(
        &self,
        reader: &Resolved<'_>,
        writer: &Resolved<'_>,
    ) -> Result<Vec<String>, String> {
        let reasons = guarded(|| match reader.kind {
            SchemaType::Avro => avro::incompatibilities(reader, writer),
            SchemaType::Json => json::incompatibilities(reader, writer),
            SchemaType::Protobuf => protobuf::incompatibilities(reader, writer),
        })?;

        Ok(reasons.iter().map(|reason| shortened(reason)).collect())
    }

    fn serialize(&self, schema: &Resolved<'_>) -> Result<String, String> {
        guarded(|| match schema.kind {
            SchemaType::Protobuf => protobuf::serialize(schema),
            SchemaType::Avro | SchemaType::Json => Ok(schema.text.into()),
        })
    }
}

/// The registry may run inside a broker, so a parser that fails on an odd schema only refuses it.
pub(crate) fn guarded<T>(work: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    let failed = |_| Err("the parser has failed on it; the log says where".into());

    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(failed).map_err(|why| shortened(&why))
}

fn shortened(text: &str) -> String {
    let printable = text.chars().map(|it| if it.is_control() { ' ' } else { it });

    printable.take(MESSAGE_CHARS).collect()
}
