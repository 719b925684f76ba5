//! What the machine counts for metrics. No decision depends on these numbers.

use std::collections::BTreeMap;

use quipu_protocol::ids::TopicId;

/// The counters since the start of the broker.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    /// Has only topics that exist.
    pub(crate) produced: BTreeMap<TopicId, Produced>,
    pub(crate) changes: ReplicaChanges,
    /// How often damage was found in a log that other replicas can repair.
    pub(crate) damaged_logs: u64,
}

/// What producers have sent to this broker for one topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Produced {
    /// The batches that were appended.
    pub batches: u64,
    /// Their records.
    pub records: u64,
    /// Their size in bytes.
    pub bytes: u64,
    /// The batches that were refused.
    pub refused: u64,
}

/// Changes of the partitions that this broker leads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplicaChanges {
    /// How often an ISR became smaller.
    pub isr_shrinks: u64,
    /// How often an ISR became larger.
    pub isr_expands: u64,
    /// How often this broker was elected without being known to have all committed records.
    pub unclean_elections: u64,
}
