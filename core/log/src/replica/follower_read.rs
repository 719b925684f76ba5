//! What a partition has for a follower that fetches, and how much of it fits into the answer.

use quipu_protocol::ids::Offset;
use quipu_protocol::time::Instant;

use crate::replica::messages::PartitionAnswer;

/// What a partition has for a follower.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FollowerRead<R> {
    /// The answer. Without records, it is sent only if it differs from the last one for the same
    /// position.
    pub answer: PartitionAnswer<R>,
    /// The bytes of its records, 0 if there are none.
    pub bytes: usize,
    /// Whether the log has more records after these.
    pub more: bool,
    /// Whether the follower is in sync. Such partitions are served before those that catch up.
    pub in_sync: bool,
    /// How the replication quota applies.
    pub quota: Share,
}

/// How the replication quota applies to the records of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Share {
    /// The quota does not apply.
    None,
    /// The bytes that are sent count towards the quota.
    Taken,
    /// The records wait for the quota until this time at least, or they cannot be read right now.
    Awaited(Instant),
}

/// How much fits into the rest of an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Room {
    /// Bytes of records.
    pub bytes: usize,
    /// Whether the first batch may exceed the limit (KIP-74), because the answer is still empty.
    pub at_least_one: bool,
    /// The end of the partition's records in unacknowledged answers, if there are any. The next
    /// records begin there.
    pub sent_below: Option<Offset>,
}
