//! JSON Schema, from draft 4 to 2020-12. A schema that names no draft is read as draft 7.

mod compatibility;
mod documents;
mod limits;
#[cfg(test)]
mod tests;
pub(crate) mod values;

use quipu_registry::languages::Resolved;
use serde_json::Value;

use crate::json::documents::{Documents, parse};

pub(crate) fn validate(schema: &Resolved<'_>) -> Result<String, String> {
    let texts = documents::parse_all(schema)?;

    check_draft(&texts[0].1)?;
    Documents::new(&texts).check_references()?;
    Ok(without_spaces(schema.text))
}

/// Sorts the members of all objects.
pub(crate) fn normalize(schema: &Resolved<'_>) -> Result<String, String> {
    Ok(parse(schema.text)?.to_string())
}

pub(crate) fn incompatibilities(
    reader: &Resolved<'_>,
    writer: &Resolved<'_>,
) -> Result<Vec<String>, String> {
    let reader = documents::parse_all(reader)?;
    let writer = documents::parse_all(writer)?;

    compatibility::compare(&Documents::new(&reader), &Documents::new(&writer))
}

/// Validates a schema with that of its draft, which the binary contains.
fn check_draft(schema: &Value) -> Result<(), String> {
    let draft = schema.get("$schema").and_then(Value::as_str).unwrap_or_default();

    let checked = match ["draft-04", "draft-06", "2019-09", "2020-12"].map(|it| draft.contains(it))
    {
        [true, ..] => jsonschema::draft4::meta::validate(schema),
        [_, true, ..] => jsonschema::draft6::meta::validate(schema),
        [.., true, _] => jsonschema::draft201909::meta::validate(schema),
        [.., true] => jsonschema::draft202012::meta::validate(schema),
        _ => jsonschema::draft7::meta::validate(schema),
    };
    checked.map_err(|why| format!("at #{}, {why}", why.instance_path()))
}

/// Removes the white space from valid JSON, and keeps the order of members and the digits of numbers.
fn without_spaces(json: &str) -> String {
    let mut is_in_string = false;
    let mut is_escaped = false;

    let is_kept = |next: &char| {
        is_in_string ^= *next == '"' && !is_escaped;
        is_escaped = *next == '\\' && !is_escaped;
        is_in_string || !next.is_ascii_whitespace()
    };
    json.chars().filter(is_kept).collect()
}
