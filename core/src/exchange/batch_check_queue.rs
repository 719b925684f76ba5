//! The record batches of a produce request, checked one after the other, because each may take
//! considerable memory and time.

use std::vec::IntoIter;

use quipu_protocol::record::check::{self, CheckContext, Rules, TopicRules};
use quipu_protocol::record::compress::Demand;
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::messages::produce::{
    PartitionProduceData, ProduceRequest, TopicProduceData,
};
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_step::interface::{Produce, ProduceTopic};

/// A produce request of which some batches have been checked.
#[derive(Debug)]
pub(super) struct Unchecked {
    topics: IntoIter<TopicProduceData>,
    /// The unchecked partitions of the last topic in `checked`.
    partitions: IntoIter<PartitionProduceData>,
    checked: Produce,
    zstd_allowed: bool,
    by_id: bool,
}

impl Unchecked {
    pub(super) fn new(
        produce: ProduceRequest,
        frame_bytes: usize,
        version_flags: &VersionFlags,
    ) -> Unchecked {
        let checked = Produce {
            transactional_id: produce.transactional_id,
            acks: produce.acks,
            timeout_ms: produce.timeout_ms,
            frame_bytes,
            topics: Vec::with_capacity(produce.topic_data.len()),
        };

        let topics = produce.topic_data.into_iter();
        let zstd_allowed = version_flags.produce_zstd;
        let by_id = version_flags.produce_topic_ids;
        Unchecked { topics, partitions: Vec::new().into_iter(), checked, zstd_allowed, by_id }
    }

    /// Returns the memory and the output size that checking the next batch needs.
    pub(super) fn demand(&mut self, rules: &Rules) -> Option<Demand> {
        while self.partitions.as_slice().is_empty() {
            let topic = self.topics.next()?;
            let partitions = Vec::with_capacity(topic.partition_data.len());
            self.checked.topics.push(ProduceTopic {
                name: topic.name,
                id: self.by_id.then_some(topic.topic_id),
                partitions,
            });

            self.partitions = topic.partition_data.into_iter();
        }

        let records = self.partitions.as_slice().first()?.records.as_ref();
        let topic_rules = rules_of(rules, self.checked.topics.last()?);
        let demand =
            records.map_or(Demand::default(), |records| check::demand(records, topic_rules));
        Some(Demand { output: demand.output.min(rules.max_decompressed_bytes), ..demand })
    }

    /// Checks the next batch, after `demand` was called for it.
    pub(super) fn check_next(&mut self, rules: &Rules, now: Timestamp) {
        let (Some(partition), Some(topic)) =
            (self.partitions.next(), self.checked.topics.last_mut())
        else {
            return;
        };

        let context = CheckContext {
            now,
            max_decompressed_bytes: rules.max_decompressed_bytes,
            zstd_allowed: self.zstd_allowed,
        };

        let records = partition.records.unwrap_or_default();
        topic
            .partitions
            .push((partition.index, check::check(records, rules_of(rules, topic), &context)));
    }

    pub(super) fn finish(self) -> Produce {
        let is_whole = self.partitions.as_slice().is_empty() && self.topics.as_slice().is_empty();
        assert!(is_whole, "a batch was not checked");
        self.checked
    }
}

fn rules_of<'a>(rules: &'a Rules, topic: &ProduceTopic) -> &'a TopicRules {
    topic.id.map_or_else(|| rules.of(&topic.name), |id| rules.of_id(id))
}
