//! What the instances of the schema registry have answered.

use serde_json::Value;

use super::Moment;

/// The registry's topic.
pub const SCHEMAS_TOPIC: &str = "_schemas";
/// The topic with a copy of its highest id.
pub const IDS_TOPIC: &str = "__schemas_ids";
/// The subject whose versions users delete for good. Those of the others stay.
pub const DOOMED: &str = "doomed";

/// The answers of all instances.
#[derive(Debug, Default)]
pub struct SchemaHistory {
    /// The answers to registrations, in order.
    pub answered: Vec<AnsweredSchema>,
    /// Requests for ids that had been answered before.
    pub lookups: Vec<SchemaLookup>,
    /// What a new instance has found at the end of the run, if it could read the topic.
    pub found_at_end: Option<Vec<SchemaVersion>>,
    /// Whether an operator has asked for the deletion of the topic.
    pub is_topic_deleted: bool,
}

/// The answer to a registration.
#[derive(Clone, Debug)]
pub struct AnsweredSchema {
    /// What was registered.
    pub version: SchemaVersion,
    /// The highest end of the topic that its instance had seen. Its record and its marker are below.
    pub stored_below: i64,
}

/// A version of a subject.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchemaVersion {
    /// The subject.
    pub subject: String,
    /// Its version.
    pub version: i64,
    /// The id of the schema.
    pub id: i64,
    /// The schema.
    pub text: String,
}

/// A request for the schema with an id.
#[derive(Clone, Debug)]
pub struct SchemaLookup {
    /// The id.
    pub id: i64,
    /// The schema, unless the answer was that there is none.
    pub text: Option<String>,
    /// When it was requested.
    pub asked_at: Moment,
    /// When it was answered.
    pub at: Moment,
}

impl SchemaVersion {
    /// Reads an answer of the registry.
    pub(crate) fn of(json: &Value) -> SchemaVersion {
        let text = |name: &str| json[name].as_str().expect("the answer has this text").to_owned();
        let number = |name: &str| json[name].as_i64().expect("the answer has this number");

        SchemaVersion {
            subject: text("subject"),
            version: number("version"),
            id: number("id"),
            text: text("schema"),
        }
    }
}
