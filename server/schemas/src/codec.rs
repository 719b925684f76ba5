//! Records with a schema, to JSON and from it. Anybody who may produce chooses their bytes, so the
//! depth and the size of every result are bounded.

use quipu_registry::languages::{Resolved, SchemaType};

use crate::json::values::JsonSchema;
use crate::protobuf::messages::{self, ProtobufSchema};
use crate::{avro, guarded, json_text};

/// A compiled schema. Its errors are sentences for the user.
pub struct Codec(Compiled);

enum Compiled {
    Avro(avro::Model),
    Protobuf(ProtobufSchema),
    Json(JsonSchema),
}

/// A key or a value that was decoded.
pub struct DecodedJson {
    /// Its JSON.
    pub json: String,
    /// The name of its record or message in the schema.
    pub type_name: Option<String>,
}

impl Codec {
    /// Compiles a schema.
    pub fn new(schema: &Resolved<'_>) -> Result<Codec, String> {
        let references = schema.references.iter().copied();

        guarded(|| match schema.kind {
            SchemaType::Avro => avro::Model::parse(schema).map(Compiled::Avro),
            SchemaType::Json => Ok(Compiled::Json(JsonSchema::new(schema))),
            SchemaType::Protobuf => {
                messages::compile(schema.text, references).map(Compiled::Protobuf).map_err(text)
            }
        })
        .map(Codec)
    }

    /// Returns the name of its language.
    pub fn language(&self) -> &'static str {
        match self.0 {
            Compiled::Avro(_) => "Avro",
            Compiled::Protobuf(_) => "Protobuf",
            Compiled::Json(_) => "JSON Schema",
        }
    }

    /// Decodes what follows the id of the schema.
    pub fn decode(&self, payload: &[u8]) -> Result<DecodedJson, String> {
        guarded(|| match &self.0 {
            Compiled::Avro(schema) => Ok(DecodedJson {
                json: avro::decode(schema, payload).map_err(text)?,
                type_name: schema.name().map(str::to_owned),
            }),
            Compiled::Protobuf(schema) => Ok(DecodedJson {
                json: messages::decode(schema, payload).map_err(text)?,
                type_name: messages::message_name(schema, payload),
            }),
            Compiled::Json(_) => {
                let json = str::from_utf8(payload).map_err(text)?;
                json_text::check(json).map_err(text)?;
                Ok(DecodedJson { json: json.into(), type_name: None })
            }
        })
    }

    /// Returns what follows the id of the schema. `message` is one of a Protobuf file, by default
    /// its first.
    pub fn encode(&self, json: &str, message: Option<&str>) -> Result<Vec<u8>, String> {
        guarded(|| match (&self.0, message) {
            (Compiled::Protobuf(schema), _) => {
                messages::encode(schema, message, json).map_err(text)
            }
            (_, Some(_)) => Err(format!("{} has no messages to choose from", self.language())),
            (Compiled::Avro(schema), None) => avro::encode(schema, json),
            (Compiled::Json(schema), None) => schema.validate(json).map(|()| json.into()),
        })
    }
}

fn text(error: impl ToString) -> String {
    error.to_string()
}

#[cfg(test)]
mod tests;
