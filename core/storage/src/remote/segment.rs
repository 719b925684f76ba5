//! What the metadata knows of an object with records.

use quipu_protocol::ids::{LeaderEpoch, Offset};
use quipu_protocol::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The bit in the number of an attempt by which a sweep's copy differs from a leader's upload.
pub const OF_SWEEP: u32 = 1 << 31;

/// The [`SegmentId::seen`] of the records that were uploaded after the deletion of their topic.
pub const AFTER_DELETION: Offset = Offset(i64::MAX);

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
    /// repeat after a backup is restored. That of a sweep has [`OF_SWEEP`].
    pub attempt: u32,
}

/// One attempt to store an object that several segments share.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SharedId {
    /// [`SegmentId::generation`] of all of them.
    pub generation: u32,
    /// [`SegmentId::seen`] of all of them.
    pub seen: Offset,
    /// [`SegmentId::attempt`] of all of them.
    pub attempt: u32,
}

/// The place of a segment in a shared object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// Its first byte.
    pub position: u32,
    /// The number of segments in that object.
    pub parts: u32,
    /// 0 for an upload, and more for an object that has replaced those of a longer time.
    pub class: u8,
}

/// What the key of an object says of it. The sweep judges objects by that alone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SegmentName {
    /// The attempt that has stored it.
    pub id: SegmentId,
    /// The offset after its last batch.
    pub end: Offset,
}

/// Consecutive batches of one partition, in an object of their own or in a shared one. Their bounds
/// need not be those of a local segment.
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
    /// Its first byte, if it is in a shared object. Records carry that in a [`Part`].
    #[serde(skip)]
    pub position: Option<u32>,
}

impl SegmentId {
    /// Returns whether a sweep has made it. Below feature level 14, an upload may look so too.
    pub fn is_of_sweep(&self) -> bool {
        self.attempt & OF_SWEEP != 0
    }

    /// Returns the shared object of this attempt.
    pub fn shared(&self) -> SharedId {
        SharedId { generation: self.generation, seen: self.seen, attempt: self.attempt }
    }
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

    /// Returns the shared object that has it, if any.
    pub fn shared(&self) -> Option<SharedId> {
        self.position.map(|_| self.id.shared())
    }

    /// Returns the bytes of its batches and its index.
    pub fn size(&self) -> u64 {
        self.index_range().end
    }

    /// Returns the place of the index, counted from the first batch.
    pub fn index_range(&self) -> std::ops::Range<u64> {
        u64::from(self.bytes)..u64::from(self.bytes) + u64::from(self.index_bytes)
    }
}
