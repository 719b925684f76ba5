//! What a broker must know of the cluster and its past before it deletes records.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId, ProducerId, TopicId};
use serde::{Deserialize, Serialize};

use crate::cluster::cluster_settings::ClusterSettings;
use crate::cluster::regrowth::Regrowth;

/// The most deleted topics that are remembered. The log of an older one is set aside.
const MAX_DELETED_TOPICS: usize = 10_000;

/// The part of the metadata that feature level 14 adds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Safeguards {
    /// The topics that were deleted last, the oldest first.
    deleted_topics: VecDeque<TopicId>,
    /// The lowest leader epoch since the quorum was last recovered, or 0.
    pub(super) first_leader_epoch: LeaderEpoch,
    /// The settings of the brokers.
    pub settings: ClusterSettings,
    /// The epoch in which a comparison last elected a leader that may lack committed records.
    pub(super) doubted_leaders: BTreeMap<LogId, LeaderEpoch>,
    /// Only 1.0.0 uses this. It keeps the layout of snapshots.
    unused: BTreeMap<LogId, BTreeSet<BrokerId>>,
    /// The replicas and voters that the cluster has yet to get.
    pub regrowth: Regrowth,
    /// The lowest epoch of a new leader since the cluster last went on with copies, or 0.
    pub(super) skipped_to: LeaderEpoch,
    /// The next producer id when the transaction coordinators last may have lost records, or 0.
    pub(super) doubted_producers_end: i64,
}

impl Safeguards {
    pub(super) fn topic_deleted(&mut self, topic: TopicId) {
        if self.deleted_topics.len() == MAX_DELETED_TOPICS {
            self.deleted_topics.pop_front();
        }
        self.deleted_topics.push_back(topic);
        self.doubted_leaders.retain(|log, _| log.topic != topic);
        self.regrowth.reached(Some(topic));
    }

    /// Returns the epoch in which a comparison last elected a leader that may lack committed
    /// records, or 0.
    pub fn doubted_leader(&self, log: LogId) -> LeaderEpoch {
        self.doubted_leaders.get(&log).copied().unwrap_or_default()
    }

    /// Returns whether a topic is known to be deleted.
    pub fn is_deleted(&self, topic: TopicId) -> bool {
        self.deleted_topics.contains(&topic)
    }

    /// Returns the lowest leader epoch since the quorum was last recovered, or 0.
    pub fn first_leader_epoch(&self) -> LeaderEpoch {
        self.first_leader_epoch
    }

    /// Returns the lowest producer id whose epochs its coordinator is sure to know. A partition may
    /// have newer epochs and open transactions of a lower one.
    pub fn first_trusted_producer_id(&self) -> ProducerId {
        ProducerId(self.doubted_producers_end)
    }

    /// Returns the lowest epoch that a new leader or a new partition gets.
    pub fn lowest_new_epoch(&self) -> LeaderEpoch {
        self.first_leader_epoch.max(self.skipped_to)
    }
}
