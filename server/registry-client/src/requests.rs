//! The requests of a client, and the schemas in their responses.

use std::time::Duration;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use quipu_registry::languages::{Resolved, SchemaType};
use quipu_schemas::codec::Codec;
use quipu_schemas::differences;
use quipu_schemas::framing::SchemaId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::error::RegistryError;
use crate::exchange;
use crate::options::SchemaRegistry;

/// The size limit of a response with a schema, and of one with a list.
const SCHEMA_BYTES: usize = 2 << 20;
const LIST_BYTES: usize = 16 << 20;
/// The most schemas that one may refer to, directly or not, and the most bytes of their texts.
const REFERENCES: usize = 256;
const REFERENCED_BYTES: usize = 4 << 20;

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'*');

/// A client. It keeps no connection.
#[derive(Clone)]
pub struct RegistryClient {
    /// The registry.
    pub registry: SchemaRegistry,
    /// The time limit of a request, and of a schema with all that it refers to.
    pub timeout: Duration,
}

/// A schema, as a registry takes and returns it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Schema {
    /// Its text.
    #[serde(rename = "schema")]
    pub text: String,
    /// Its language.
    #[serde(rename = "schemaType", default, deserialize_with = "or_default")]
    pub kind: SchemaType,
    /// What it refers to directly.
    #[serde(default, deserialize_with = "or_default")]
    pub references: Vec<Reference>,
}

/// A version of a subject, under the name by which a schema uses it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Reference {
    /// The name of a type, the path of an import, or a URL.
    pub name: String,
    /// The subject.
    pub subject: String,
    /// Its version.
    pub version: i32,
}

/// A version of a subject.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Version {
    /// The subject.
    pub subject: String,
    /// Its number.
    pub version: i32,
    /// The id of its schema.
    pub id: u32,
    /// That schema.
    #[serde(flatten)]
    pub schema: Schema,
}

/// Whether a schema could be the next version of a subject.
#[derive(Debug, Serialize, Deserialize)]
pub struct Verdict {
    /// Whether it could.
    pub is_compatible: bool,
    /// The reasons why not.
    #[serde(default, deserialize_with = "or_default")]
    pub messages: Vec<String>,
}

/// What one request has written back to a registry's topic.
#[derive(Debug, Serialize, Deserialize)]
pub struct WrittenBack {
    /// The number of versions, configs and modes.
    pub written: usize,
    /// The number of those that are left for the next request.
    pub left: usize,
    /// Versions that are in another subject now, since another schema has got their number.
    pub moved: Vec<Value>,
    /// Versions that also have another id now, since another schema has got theirs.
    pub taken: Vec<Value>,
}

impl RegistryClient {
    /// Has an instance of Quipu's registry write a part of what its topic has lost.
    pub async fn write_back(&self) -> Result<WrittenBack, RegistryError> {
        self.send("write-back", Some(&json!({})), LIST_BYTES).await
    }

    /// Returns all subjects, in order.
    pub async fn subjects(&self) -> Result<Vec<String>, RegistryError> {
        let mut subjects: Vec<String> = self.send("subjects", None, LIST_BYTES).await?;

        subjects.sort();
        Ok(subjects)
    }

    /// Returns the numbers of a subject's versions, in order.
    pub async fn versions(&self, subject: &str) -> Result<Vec<i32>, RegistryError> {
        let mut numbers: Vec<i32> = self.send(&versions_of(subject), None, LIST_BYTES).await?;

        numbers.sort_unstable();
        Ok(numbers)
    }

    /// Returns a version of a subject, or its latest.
    pub async fn version(
        &self,
        subject: &str,
        number: Option<i32>,
    ) -> Result<Version, RegistryError> {
        let number = number.map_or("latest".into(), |number| number.to_string());

        self.get(&format!("{}/{number}", versions_of(subject))).await
    }

    /// Returns the schema with an id.
    pub async fn schema(&self, id: SchemaId) -> Result<Schema, RegistryError> {
        let kind = if matches!(id, SchemaId::Id(_)) { "ids" } else { "guids" };

        self.get(&format!("schemas/{kind}/{id}")).await
    }

    /// Returns the compatibility level that holds for a subject.
    pub async fn level(&self, subject: &str) -> Result<String, RegistryError> {
        let path = format!("config/{}?defaultToGlobal=true", escaped(subject));
        let config: Value = self.get(&path).await?;

        Ok(config["compatibilityLevel"].as_str().unwrap_or_default().into())
    }

    /// Registers a schema, unless the subject has it already. Returns its version.
    pub async fn register(&self, subject: &str, schema: &Schema) -> Result<Version, RegistryError> {
        let body = json!(schema);
        let answer: Value = self.send(&versions_of(subject), Some(&body), SCHEMA_BYTES).await?;

        // Older registries answer only with the id.
        match serde_json::from_value(answer) {
            Ok(version) => Ok(version),
            Err(_) => {
                self.send(&format!("subjects/{}", escaped(subject)), Some(&body), SCHEMA_BYTES)
                    .await
            }
        }
    }

    /// Asks whether a schema could be registered, by the subject's compatibility level.
    pub async fn check(&self, subject: &str, schema: &Schema) -> Result<Verdict, RegistryError> {
        let body = json!(schema);
        let ask = async |version: &str| {
            let path = format!("compatibility/{}{version}?verbose=true", versions_of(subject));
            self.send(&path, Some(&body), SCHEMA_BYTES).await
        };

        // Not every registry has the route for all versions.
        match ask("").await {
            Err(why) if matches!(why.status(), Some(404 | 405)) => ask("/latest").await,
            verdict => verdict,
        }
    }

    /// Returns the codec of the schema with an id.
    pub async fn codec_of(&self, id: SchemaId) -> Result<Codec, RegistryError> {
        self.within_time(async { self.codec(&self.schema(id).await?).await }).await
    }

    /// Requests all that a schema refers to, and compiles it.
    pub async fn codec(&self, schema: &Schema) -> Result<Codec, RegistryError> {
        let mut found = Found::default();
        self.within_time(self.add_references(schema, &mut found)).await?;

        let references = found.texts.iter().map(|(name, text)| (&**name, &**text)).collect();
        Codec::new(&Resolved { kind: schema.kind, text: &schema.text, references })
            .map_err(RegistryError::Schema)
    }

    async fn add_references(
        &self,
        schema: &Schema,
        found: &mut Found,
    ) -> Result<(), RegistryError> {
        for reference in &schema.references {
            if found.names.contains(&reference.name) {
                continue;
            }
            if found.names.len() == REFERENCES || found.bytes > REFERENCED_BYTES {
                let why =
                    format!("it refers to more than {REFERENCES} schemas, or to too large ones");
                return Err(RegistryError::Schema(why));
            }

            let target = self.referenced(reference).await?;
            found.names.push(reference.name.clone());
            found.bytes += target.text.len();

            Box::pin(self.add_references(&target, found)).await?;
            found.texts.push((reference.name.clone(), target.text));
        }
        Ok(())
    }

    /// Records stay readable after a soft delete.
    async fn referenced(&self, reference: &Reference) -> Result<Schema, RegistryError> {
        let path = format!("{}/{}", versions_of(&reference.subject), reference.version);

        match self.get(&path).await {
            Err(why) if why.status() == Some(404) => {
                self.get(&format!("{path}?deleted=true")).await
            }
            found => found,
        }
    }

    async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, RegistryError> {
        self.send(path, None, SCHEMA_BYTES).await
    }

    async fn send<T: DeserializeOwned>(
        &self,
        path: &str,
        body: Option<&Value>,
        limit_bytes: usize,
    ) -> Result<T, RegistryError> {
        self.within_time(exchange::send(&self.registry, path, body, limit_bytes)).await
    }

    async fn within_time<T>(
        &self,
        work: impl Future<Output = Result<T, RegistryError>>,
    ) -> Result<T, RegistryError> {
        timeout(self.timeout, work).await.unwrap_or(Err(RegistryError::TimedOut(self.timeout)))
    }
}

/// The references that were requested so far.
#[derive(Default)]
struct Found {
    names: Vec<String>,
    /// Each name with its text, after those that it refers to.
    texts: Vec<(String, String)>,
    bytes: usize,
}

impl Schema {
    /// Returns its text with one member a line.
    pub fn readable(&self) -> String {
        differences::readable(self.kind, &self.text)
    }
}

fn versions_of(subject: &str) -> String {
    format!("subjects/{}/versions", escaped(subject))
}

fn escaped(subject: &str) -> String {
    utf8_percent_encode(subject, ESCAPED).to_string()
}

fn or_default<'a, D: Deserializer<'a>, T: Default + Deserialize<'a>>(
    from: D,
) -> Result<T, D::Error> {
    Ok(Option::deserialize(from)?.unwrap_or_default())
}
