//! What an operator asks of a restore.

use std::collections::BTreeSet;

use quipu_metadata::cluster::image::MetadataImage;
use quipu_protocol::ids::{BrokerId, Offset, TopicId};
use quipu_protocol::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::restore::error::RestoreError;

/// How long it may take from reading a relative time to reading the clock, in milliseconds.
const RELATIVE_MS: u64 = 60_000;

/// What an operator has asked for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreOptions {
    /// The id of the new broker.
    pub broker: BrokerId,
    /// The time after which records are left out.
    pub until: Option<Timestamp>,
    /// The number of the manifest, if it is not the newest.
    pub manifest: Option<Offset>,
    /// The generation of that manifest, if it is not the newest one that has this number.
    pub generation: Option<u32>,
    /// The topic before whose last deletion the cluster is restored.
    pub before_deleting: Option<String>,
    /// The topics to restore. Empty for all.
    pub topics: BTreeSet<String>,
    /// The topic that is meant, if several have had its name.
    pub topic_id: Option<TopicId>,
    /// Whether the old cluster is fenced, and the new one goes on in its prefix.
    pub takes_over: bool,
    /// A random number, by which a take-over recognizes its own request.
    pub token: u64,
    /// The time now.
    pub now: Timestamp,
}

impl RestoreOptions {
    /// Returns whether a topic is to be restored.
    pub(super) fn wants(&self, topic: &str) -> bool {
        self.topics.is_empty() || self.topics.contains(topic)
    }

    /// Checks that the metadata to be restored has the topics that are asked for.
    pub(super) fn check_topics(&self, image: &MetadataImage) -> Result<(), RestoreError> {
        if let Some(name) = self.topics.iter().find(|name| image.topic(name).is_none()) {
            return Err(RestoreError::NoSuchTopic(name.clone()));
        }

        let mut named =
            self.topics.iter().chain(&self.before_deleting).filter_map(|it| image.topic(it));
        match self.topic_id {
            Some(id) if !named.any(|topic| topic.id == id) => Err(RestoreError::NoSuchTopicId(id)),
            _ => Ok(()),
        }
    }

    /// Returns whether a later run has the same flags. Its time may be relative to the clock.
    pub fn asks_the_same(&self, later: &RestoreOptions) -> bool {
        let age = |it: &RestoreOptions| it.until.map(|until| it.now.0.saturating_sub(until.0));
        let is_as_old =
            age(self).zip(age(later)).is_some_and(|(own, other)| own.abs_diff(other) < RELATIVE_MS);
        let until = if is_as_old { self.until } else { later.until };

        *self == RestoreOptions { until, token: self.token, now: self.now, ..later.clone() }
    }
}
