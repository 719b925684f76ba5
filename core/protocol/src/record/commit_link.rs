//! The header with which a commit marker names its transaction, and the next partition of it.
//!
//! The partitions of a transaction form a ring. A restore follows it to learn whether the bucket has
//! the whole transaction, without the coordinator's state, which is compacted.

use serde::{Deserialize, Serialize};

use crate::ids::{LogId, TopicId};
use crate::record::batch::Batch;
use crate::record::iter::Records;
use crate::time::Timestamp;

pub(super) const HEADER: &[u8] = b"next-partition";

/// A commit marker's place in the ring of its transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommitLink {
    /// When the transaction began, by its coordinator's clock.
    pub started: Timestamp,
    /// When it was decided. Both times tell the transactions of a producer epoch apart.
    pub decided: Timestamp,
    /// The next partition. The last one names the first.
    pub next: LogId,
}

impl CommitLink {
    /// Returns the link in a marker, if it has one.
    pub fn read(marker: &Batch) -> Option<CommitLink> {
        let record = Records::open(marker, usize::MAX).ok()?.next()?.ok()?;
        let header = record.headers.iter().find(|header| header.key == HEADER)?;

        let (started, rest) = header.value.as_deref()?.split_first_chunk()?;
        let (decided, rest) = rest.split_first_chunk()?;
        let (topic, rest) = rest.split_first_chunk()?;
        let partition = i32::from_be_bytes(rest.try_into().ok()?);

        Some(CommitLink {
            started: Timestamp(i64::from_be_bytes(*started)),
            decided: Timestamp(i64::from_be_bytes(*decided)),
            next: LogId { topic: TopicId(*topic), partition },
        })
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let started = self.started.0.to_be_bytes();
        let decided = self.decided.0.to_be_bytes();

        [&started[..], &decided, &self.next.topic.0, &self.next.partition.to_be_bytes()].concat()
    }
}
