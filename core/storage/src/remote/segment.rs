//! What the metadata knows of an object with records.

use quipu_protocol::ids::{LeaderEpoch, Offset};
use quipu_protocol::time::Timestamp;
use serde::{Deserialize, Serialize};

/// One attempt to upload records of a partition. No two attempts have the same id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SegmentId {
    /// The first offset.
    pub base: Offset,
    /// The generation of the cluster that owned the prefix.
    pub generation: u32,
    /// The end of the committed metadata on the broker, when the attempt began.
    pub seen: Offset,
    /// The epoch in which the broker led the partition.
    pub epoch: LeaderEpoch,
    /// The number of the attempt. Each run of a broker begins at a random one, since the other fields
    /// repeat after a backup is restored.
    pub attempt: u32,
}

/// What the key of an object says of it. The sweep judges objects by that alone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SegmentName {
    /// The attempt that has stored it.
    pub id: SegmentId,
    /// The offset after its last batch.
    pub end: Offset,
}

/// An object with consecutive batches of one partition. Its bounds need not be those of a local
/// segment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoteSegment {
    /// The attempt that has stored it.
    pub id: SegmentId,
    /// The offset after its last batch.
    pub end: Offset,
    /// The bytes of its batches.
    pub bytes: u32,
    /// The bytes of the index that follows them.
    pub index_bytes: u32,
    /// The largest timestamp of its records, or -1.
    pub max_timestamp: Timestamp,
    /// When the upload began. All its records were committed before.
    pub uploaded_at: Timestamp,
}

impl RemoteSegment {
    /// Returns what its key is made from.
    pub fn name(&self) -> SegmentName {
        SegmentName { id: self.id, end: self.end }
    }

    /// Returns the time from which its age counts.
    pub fn newest(&self) -> Timestamp {
        if self.max_timestamp.0 >= 0 { self.max_timestamp } else { self.uploaded_at }
    }

    /// Returns the place of the index in the object.
    pub fn index_range(&self) -> std::ops::Range<u64> {
        u64::from(self.bytes)..u64::from(self.bytes) + u64::from(self.index_bytes)
    }
}
