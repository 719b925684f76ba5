//! The records about committed offsets, in the formats of Kafka's `OffsetCommitKey` and
//! `OffsetCommitValue`.

use bytes::Bytes;
use quipu_protocol::time::Timestamp;

use crate::coordinator::codec::Writer;
use crate::coordinator::{CoordinatorRecord, Unreadable};
use crate::group::records::{OFFSET_KEY, open};

const OFFSET_VALUE: i16 = 3;
/// The only version with an expiry time (OffsetCommit versions 2 to 4 with a retention time).
const OFFSET_VALUE_WITH_EXPIRY: i16 = 1;

/// A committed offset (`OffsetCommitValue`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Committed {
    /// The offset of the next record to read.
    pub offset: i64,
    /// The leader epoch of the last record that was read, or -1.
    pub leader_epoch: i32,
    /// The client's metadata.
    pub metadata: String,
    /// When it was committed.
    pub committed: Timestamp,
    /// When it expires, if the client has set a retention time.
    pub expires: Option<Timestamp>,
}

/// Returns the record that stores a group's committed offset.
pub(crate) fn offset_committed(
    group: &str,
    topic: &str,
    partition: i32,
    value: &Committed,
) -> CoordinatorRecord {
    let version = if value.expires.is_some() { OFFSET_VALUE_WITH_EXPIRY } else { OFFSET_VALUE };
    let mut w = Writer::new(version);
    w.i64(value.offset);

    if version >= 3 {
        w.i32(value.leader_epoch);
    }

    w.string(&value.metadata);
    w.i64(value.committed.0);
    if let Some(expires) = value.expires {
        w.i64(expires.0);
    }

    CoordinatorRecord { key: offset_key(group, topic, partition), value: Some(w.done()) }
}

/// Returns the tombstone of a committed offset.
pub(crate) fn offset_removed(group: &str, topic: &str, partition: i32) -> CoordinatorRecord {
    CoordinatorRecord { key: offset_key(group, topic, partition), value: None }
}

/// Parses the value of a committed offset.
pub(crate) fn read_committed(bytes: &Bytes) -> Result<Committed, Unreadable> {
    let (mut r, version) = open(bytes)?;
    let offset = r.i64()?;
    let leader_epoch = if version >= 3 { r.i32()? } else { -1 };
    let metadata = r.string()?;
    let committed = Timestamp(r.i64()?);
    let expires = if version == OFFSET_VALUE_WITH_EXPIRY { r.timestamp()? } else { None };
    Ok(Committed { offset, leader_epoch, metadata, committed, expires })
}

fn offset_key(group: &str, topic: &str, partition: i32) -> Bytes {
    let mut w = Writer::new(OFFSET_KEY);
    w.string(group);
    w.string(topic);
    w.i32(partition);
    w.done()
}
