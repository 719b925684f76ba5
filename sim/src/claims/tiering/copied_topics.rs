//! The topics whose deletion an operator can undo.

use std::collections::BTreeMap;

use quipu_metadata::cluster::image::MetadataImage;
use quipu_protocol::ids::TopicId;
use quipu_protocol::time::Timestamp;

/// The topics that a manifest has had with a copy.
pub(crate) struct CopiedTopics {
    /// The time for which a deletion can be undone at least, in milliseconds.
    least_ms: i64,
    topics: BTreeMap<TopicId, CopiedTopic>,
}

pub(super) struct CopiedTopic {
    pub(super) name: String,
    /// The last time at which the metadata was seen to have it.
    seen_at: Timestamp,
    pub(super) is_deleted: bool,
}

impl CopiedTopics {
    pub(crate) fn new(least_ms: i64) -> CopiedTopics {
        CopiedTopics { least_ms, topics: BTreeMap::new() }
    }

    /// Notes the newest metadata.
    pub(super) fn note(&mut self, image: &MetadataImage, now: Timestamp) {
        let catalog = image.remote();
        self.topics.values_mut().for_each(|topic| topic.is_deleted = true);

        for (log, remote) in catalog.logs() {
            let is_stored = catalog.stored_position() > Some(remote.changed_at);
            let topic = image.topic_by_id(log.topic);

            if let Some(topic) = topic.filter(|it| is_stored || self.topics.contains_key(&it.id)) {
                let copied =
                    CopiedTopic { name: topic.name.clone(), seen_at: now, is_deleted: false };
                self.topics.insert(topic.id, copied);
            }
        }
        self.topics.retain(|_, topic| now.0 - topic.seen_at.0 < self.least_ms);
    }

    /// Returns the topics that exist, or whose deletion can still be undone.
    pub(super) fn current(&self, now: Timestamp) -> impl Iterator<Item = (&TopicId, &CopiedTopic)> {
        self.topics.iter().filter(move |(_, topic)| now.0 - topic.seen_at.0 < self.least_ms)
    }
}
