//! Avro. The crate `apache-avro` judges new schemas. Those of another registry need not pass it, and
//! its comparison names no field, so all else works on a model of its own.

mod compatibility;
mod decoder;
mod encoder;
mod logical_types;
mod model;
mod printer;
#[cfg(test)]
mod tests;
mod unions;

use quipu_registry::languages::Resolved;

pub(crate) use crate::avro::decoder::decode;
pub(crate) use crate::avro::encoder::encode;
pub(crate) use crate::avro::model::Model;
use crate::avro::printer::Form;

pub(crate) fn validate(schema: &Resolved<'_>) -> Result<String, String> {
    let model = Model::parse(schema)?;

    apache_avro::Schema::parse_str(&printer::print(&model, Form::Standalone)?)
        .map_err(|why| why.to_string())?;
    printer::print(&model, Form::Normal)
}

pub(crate) fn normalize(schema: &Resolved<'_>) -> Result<String, String> {
    printer::print(&Model::parse(schema)?, Form::Normal)
}

pub(crate) fn incompatibilities(
    reader: &Resolved<'_>,
    writer: &Resolved<'_>,
) -> Result<Vec<String>, String> {
    Ok(compatibility::compare(&Model::parse(reader)?, &Model::parse(writer)?))
}
