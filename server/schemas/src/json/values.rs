//! Validates a value with a JSON Schema. Its `$ref`s lead only to its references.

use std::cell::OnceCell;
use std::error::Error;

use jsonschema::{Draft, Retrieve, Uri, Validator};
use quipu_registry::languages::Resolved;
use serde_json::Value;

use crate::json::documents::parse;

/// A schema, which is compiled when the first value is validated. Reading a record needs none.
pub(crate) struct JsonSchema {
    text: String,
    references: References,
    validator: OnceCell<Result<Validator, String>>,
}

/// The name and the text of each reference.
#[derive(Clone)]
struct References(Vec<(String, String)>);

impl JsonSchema {
    pub(crate) fn new(schema: &Resolved<'_>) -> JsonSchema {
        let owned = |(name, text): &(&str, &str)| (name.to_string(), text.to_string());

        JsonSchema {
            text: schema.text.into(),
            references: References(schema.references.iter().map(owned).collect()),
            validator: OnceCell::new(),
        }
    }

    pub(crate) fn validate(&self, json: &str) -> Result<(), String> {
        let validator = self.validator.get_or_init(|| self.compile()).as_ref()?;
        let value = parse(json)?;

        validator.validate(&value).map_err(|why| format!("at #{}, {why}", why.instance_path()))
    }

    fn compile(&self) -> Result<Validator, String> {
        let schema = parse(&self.text)?;
        let draft = match Draft::Draft7.detect(&schema) {
            Draft::Unknown => Draft::Draft7,
            known => known,
        };

        let options = jsonschema::options().with_draft(draft).should_validate_formats(false);
        let built = options.with_retriever(self.references.clone()).build(&schema);
        built.map_err(|why| format!("the schema cannot be used: {why}"))
    }
}

impl Retrieve for References {
    /// A relative name has become a whole URI by now.
    fn retrieve(&self, uri: &Uri<String>) -> Result<Value, Box<dyn Error + Send + Sync>> {
        let is_named = |(name, _): &&(String, String)| {
            uri.as_str() == name
                || uri.as_str().ends_with(&format!("/{}", name.trim_start_matches("./")))
        };
        let found = self.0.iter().filter(is_named).max_by_key(|(name, _)| name.len());

        Ok(parse(&found.ok_or("it is none of the schema's references")?.1)?)
    }
}
