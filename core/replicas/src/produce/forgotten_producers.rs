//! Which producers a partition can have forgotten. Any other that it does not know must begin with
//! sequence 0: a later batch would tell the producer that the earlier ones are stored.
//!
//! Producer ids only grow, so a bound is enough for each way of forgetting.

use std::collections::{BTreeMap, BTreeSet};

use quipu_log::log::Log;
use quipu_metadata::cluster::image::MetadataImage;
use quipu_protocol::ids::{LeaderEpoch, Offset, ProducerId};
use quipu_protocol::producer_state::{BATCHES_KEPT, ProducerTable};

/// The most names of deleted topics that are remembered. Beyond that, all topics get the bound.
const MAX_NAMES: usize = 1_000;

/// For each partition, an id below which it can have forgotten producers.
#[derive(Debug, Default)]
pub(crate) struct ForgottenProducers {
    everywhere: i64,
    by_topic_name: BTreeMap<String, i64>,
}

/// The same for one replica.
#[derive(Debug, Default)]
pub(crate) struct ForgottenInLog {
    below: i64,
    /// The producers that a truncation has removed together with acknowledged batches.
    with_lost_batches: BTreeSet<ProducerId>,
}

impl ForgottenProducers {
    /// Notes a time of which this broker knows nothing: before its start, or before a snapshot.
    pub(crate) fn missed_history(&mut self, next_id: i64) {
        self.everywhere = self.everywhere.max(next_id);
    }

    /// Returns whether a replica can have forgotten a producer. An id that the metadata has not
    /// allocated may be from before a restore.
    pub(crate) fn includes(
        &self,
        image: &MetadataImage,
        topic: &str,
        in_log: &ForgottenInLog,
        id: ProducerId,
    ) -> bool {
        let of_topic = self.by_topic_name.get(topic).copied().unwrap_or_default();
        let first_known = self.everywhere.max(of_topic).max(in_log.below);

        !in_log.with_lost_batches.contains(&id)
            && !(first_known..image.next_producer_id()).contains(&id.0)
    }

    /// Notes that producers may continue their sequences in a new topic of this name.
    pub(crate) fn topic_deleted(&mut self, name: &str, next_id: i64) {
        if self.by_topic_name.len() == MAX_NAMES {
            self.by_topic_name.clear();
            self.missed_history(next_id);
        }
        self.by_topic_name.insert(name.to_owned(), next_id);
    }
}

impl ForgottenInLog {
    /// Notes that a log may lack the state of producers below an id.
    pub(crate) fn raise(&mut self, below: i64) {
        self.below = below.max(self.below);
    }

    /// Notes that this broker leads a log. It may have copied that without its oldest batches.
    pub(crate) fn leads(&mut self, image: &MetadataImage, log: &Log) {
        let lacks_batches = log.start() > Offset(0)
            || log.compacted_below() > Offset(0)
            || image.complete_since(log.id()) > LeaderEpoch(0);
        if lacks_batches {
            self.raise(image.next_producer_id());
        }
    }

    /// Notes a truncation, before it changes the producers. No client has more than [`BATCHES_KEPT`]
    /// batches in flight, so one that loses all that are remembered cannot go on without a gap.
    pub(crate) fn truncates(&mut self, producers: &ProducerTable, to: Offset) {
        let mut counts: BTreeMap<ProducerId, usize> = BTreeMap::new();
        producers.beyond(to).for_each(|(id, _)| *counts.entry(id).or_default() += 1);

        counts.retain(|_, count| *count >= BATCHES_KEPT);
        if !counts.is_empty() {
            let mut rest = producers.clone();
            rest.truncate(to);

            let lost = counts.into_keys().filter(|id| rest.newest_epoch(*id).is_none());
            self.with_lost_batches = lost.collect();
        }
    }
}
