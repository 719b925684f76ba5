//! The topics, as the group coordinator sees them on behalf of one client.

use quipu_base::caller::Client;
use quipu_base::security::acl::{Operation, ResourceType};
use quipu_metadata::Metadata;
use quipu_metadata::cache::state_topic::StateTopic;
use quipu_protocol::ids::{LogId, TopicId};

use crate::coordinator::{GroupTopics, TopicView};

/// The committed metadata and the client.
pub(crate) struct TopicsFor<'a> {
    pub(crate) metadata: &'a Metadata,
    pub(crate) client: &'a Client,
}

impl TopicView for TopicsFor<'_> {
    fn partitions(&self, topic: &str) -> Option<i32> {
        TopicView::partitions(self.metadata.image(), topic)
    }
}

impl GroupTopics for TopicsFor<'_> {
    fn version(&self) -> u64 {
        self.metadata.topic_changes().version()
    }

    fn changed_since(&self, version: u64) -> Option<Vec<&str>> {
        self.metadata.topic_changes().names_since(version)
    }

    fn id(&self, name: &str) -> Option<TopicId> {
        Some(self.metadata.image().topic(name)?.id)
    }

    fn name(&self, id: TopicId) -> Option<&str> {
        Some(&self.metadata.image().topic_by_id(id)?.name)
    }

    fn names_from<'a>(&'a self, first: &'a str) -> Box<dyn Iterator<Item = &'a str> + 'a> {
        Box::new(self.metadata.image().topics_from(first).map(|topic| topic.name.as_str()))
    }

    fn is_visible(&self, name: &str) -> bool {
        self.metadata.access(self.client).allows(Operation::Describe, ResourceType::Topic, name)
    }

    fn can_commit(&self, shard: i32) -> bool {
        let Some(log) = self.metadata.shard_log(StateTopic::GroupOffsets, shard) else {
            return false;
        };

        self.metadata.image().partition(log).is_some_and(|state| {
            self.metadata.min_isr(log).check(state.isr.len(), state.replicas.len()).is_ok()
        })
    }

    fn is_replicated(&self, shard: i32) -> bool {
        let log = self.metadata.shard_log(StateTopic::GroupOffsets, shard);
        let state = log.and_then(|log| self.metadata.image().partition(log));

        state.is_some_and(|state| state.replicas.len() > 1)
    }

    fn is_in_rack(&self, partition: (TopicId, i32), rack: &str) -> bool {
        let (topic, partition) = partition;
        let image = self.metadata.image();
        let replicas = image
            .partition(LogId { topic, partition })
            .into_iter()
            .flat_map(|state| &state.replicas);

        replicas
            .filter_map(|id| image.brokers().get(id))
            .any(|broker| broker.rack.as_deref() == Some(rack))
    }
}
