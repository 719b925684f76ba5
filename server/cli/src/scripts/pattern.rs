//! Topics chosen by a regular expression, as by Kafka's `TopicFilter`.

use std::str::FromStr;

use quipu_admin::connection::Connection;
use quipu_admin::topics;
use quipu_protocol::wire::messages::metadata::MetadataResponseTopic;
use regex::Regex;

use crate::error::{ArgumentError, CommandError};
use crate::visibility::note_hidden;

/// A regular expression for whole topic names. A comma separates alternatives.
#[derive(Clone, Debug)]
pub(super) struct Pattern(Regex);

impl Pattern {
    /// Compiles an expression in which commas have no special meaning, as in a consumer's
    /// subscription.
    pub(super) fn verbatim(text: &str) -> Result<Pattern, ArgumentError> {
        let regex = Regex::new(&format!("^(?:{text})$"));
        regex.map(Pattern).map_err(|why| ArgumentError::InvalidRegex {
            text: text.to_string(),
            reason: why.to_string(),
        })
    }

    pub(super) fn matches(&self, topic: &str) -> bool {
        self.0.is_match(topic)
    }
}

impl FromStr for Pattern {
    type Err = ArgumentError;

    fn from_str(text: &str) -> Result<Pattern, ArgumentError> {
        Pattern::verbatim(text.replace(',', "|").replace(' ', "").trim_matches(['"', '\'']))
    }
}

/// Returns the topics that match, or all without a pattern, sorted by name.
pub(super) async fn matching(
    cluster: &Connection,
    pattern: Option<&Pattern>,
    exclude_internal: bool,
) -> Result<Vec<MetadataResponseTopic>, CommandError> {
    let mut topics = topics::list(cluster).await?;
    topics.retain(|t| {
        !(exclude_internal && t.is_internal) && pattern.is_none_or(|p| p.matches(name_of(t)))
    });

    if topics.is_empty() {
        note_hidden(cluster, "topics").await;
    }
    Ok(topics)
}

pub(super) fn name_of(topic: &MetadataResponseTopic) -> &str {
    topic.name.as_deref().unwrap_or_default()
}
