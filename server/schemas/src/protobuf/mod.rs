//! Protocol Buffers. A schema is the text of one file, or its compiled descriptor in base64.

mod compatibility;
mod compiler;
mod custom_options;
mod decoded_size;
mod imports;
pub(crate) mod messages;
mod printer;
#[cfg(test)]
mod tests;

use base64ct::{Base64, Encoding};
use prost_reflect::FileDescriptor;
use quipu_registry::languages::Resolved;

use crate::protobuf::compiler::{CompileError, Options, compile, compile_with};

/// A text keeps its comments. A descriptor is stored as text, which all clients read.
pub(crate) fn validate(schema: &Resolved<'_>) -> Result<String, String> {
    let file = compile_resolved(schema)?;

    Ok(source(schema).map_or_else(|| printer::print(&file, None), str::to_owned))
}

/// A schema with an undefined option keeps its text, since the printer would leave that out.
pub(crate) fn normalize(schema: &Resolved<'_>) -> Result<String, String> {
    match compile_with(Options::All, schema.text, &schema.references) {
        Ok(file) => Ok(printer::print(&file, source(schema))),
        Err(_) => validate(schema),
    }
}

pub(crate) fn incompatibilities(
    reader: &Resolved<'_>,
    writer: &Resolved<'_>,
) -> Result<Vec<String>, String> {
    Ok(compatibility::compare(&compile_resolved(reader)?, &compile_resolved(writer)?))
}

pub(crate) fn serialize(schema: &Resolved<'_>) -> Result<String, String> {
    Ok(Base64::encode_string(&compile_resolved(schema)?.encode_to_vec()))
}

fn compile_resolved(schema: &Resolved<'_>) -> Result<FileDescriptor, String> {
    compile(schema.text, &schema.references).map_err(|error| match error {
        // This form has the line and the column.
        CompileError::Invalid(error) => format!("{error:?}"),
        CompileError::TooLarge => error.to_string(),
    })
}

/// Returns the text, unless the schema came compiled.
fn source<'a>(schema: &Resolved<'a>) -> Option<&'a str> {
    Base64::decode_vec(schema.text).is_err().then_some(schema.text)
}
