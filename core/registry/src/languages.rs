//! What the registry needs to know about Avro, Protobuf and JSON Schema.

use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

/// The language of a schema.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr)]
#[serde(rename_all = "UPPERCASE")]
#[strum(serialize_all = "UPPERCASE")]
pub enum SchemaType {
    /// Apache Avro.
    #[default]
    Avro,
    /// JSON Schema.
    Json,
    /// Protocol Buffers.
    Protobuf,
}

/// A schema with all that it refers to, directly or not.
#[derive(Clone, Debug)]
pub struct Resolved<'a> {
    /// Its language.
    pub kind: SchemaType,
    /// Its text.
    pub text: &'a str,
    /// The name and the text of each reference. Each comes after those that it refers to.
    pub references: Vec<(&'a str, &'a str)>,
}

/// The parsers and the rules of the languages. Errors are sentences for the client.
pub trait Languages: Send {
    /// Validates a new schema, and returns the text to store.
    fn validate(&self, schema: &Resolved<'_>) -> Result<String, String>;

    /// Returns the text that all spellings of a schema share. It accepts more than
    /// [`validate`](Languages::validate): another registry may have stored the schema.
    fn normalize(&self, schema: &Resolved<'_>) -> Result<String, String>;

    /// Returns the reasons why `reader` cannot read all that is written with `writer`.
    fn incompatibilities(
        &self,
        reader: &Resolved<'_>,
        writer: &Resolved<'_>,
    ) -> Result<Vec<String>, String>;

    /// Returns a schema as clients want it with `format=serialized`.
    fn serialize(&self, schema: &Resolved<'_>) -> Result<String, String>;
}

impl SchemaType {
    /// All languages.
    pub const ALL: [SchemaType; 3] = [SchemaType::Json, SchemaType::Protobuf, SchemaType::Avro];

    /// Returns its name in requests and records.
    pub fn name(self) -> &'static str {
        self.into()
    }
}
