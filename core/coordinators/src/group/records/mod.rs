//! The records of consumer groups, as stored in `__consumer_offsets` in Kafka's key and value
//! formats.
//!
//! Keys begin with an int16 for their type: 0 and 1 for a committed offset, 2 for a classic group.
//! Values begin with an int16 schema version. All versions that Kafka has ever written are read.
//! The versions that Kafka 4 writes are written.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use quipu_protocol::time::Timestamp;

use crate::coordinator::codec::{Reader, Writer};
use crate::coordinator::{CoordinatorRecord, Unreadable};

/// A group id or member id, which is shared by many structures.
pub(crate) type Id = Arc<str>;

pub(crate) const OFFSET_KEY: i16 = 1;
const GROUP_KEY: i16 = 2;
const GROUP_VALUE: i16 = 3;
const NEWEST_VALUE: i16 = 4;
const FIRST_FLEXIBLE: i16 = 4;

/// The key of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Key {
    /// The committed offset of a group in a partition (`OffsetCommitKey`).
    Offset { group: String, topic: String, partition: i32 },
    /// A classic group (`GroupMetadataKey`).
    Group { group: String },
}

/// A classic group as stored in the log (`GroupMetadataValue`): its last generation that was synced
/// or became empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StoredGroup {
    /// The protocol type, such as `consumer` or `connect`, or `None` for a group that never had a
    /// member.
    pub protocol_type: Option<String>,
    /// The generation, which rises with each rebalance.
    pub generation: i32,
    /// The protocol that was chosen for all members.
    pub protocol: Option<String>,
    /// The member id of the leader.
    pub leader: Option<Id>,
    /// When the group entered this state. `None` in values from before Kafka 2.1.
    pub since: Option<Timestamp>,
    /// The members by member id.
    pub members: BTreeMap<Id, StoredMember>,
}

/// One member of a stored group (`MemberMetadata`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StoredMember {
    /// `group.instance.id` of a static member.
    pub instance: Option<Id>,
    /// `client.id` of its join request.
    pub client_id: String,
    /// The address from which it joined.
    pub client_host: String,
    /// How long a rebalance waits for it to join.
    pub rebalance_timeout_ms: i32,
    /// How long it may send no heartbeat before it is removed.
    pub session_timeout_ms: i32,
    /// Its metadata for the group's protocol.
    pub subscription: Bytes,
    /// The assignment that the leader gave it.
    pub assignment: Bytes,
}

/// Returns the record that stores a generation of a group.
pub(crate) fn group_stored(group: &str, value: &StoredGroup) -> CoordinatorRecord {
    let mut w = Writer::new(GROUP_VALUE);
    w.string(value.protocol_type.as_deref().unwrap_or(""));
    w.i32(value.generation);
    w.nullable_string(value.protocol.as_deref());
    w.nullable_string(value.leader.as_deref());
    w.i64(value.since.map_or(-1, |t| t.0));
    w.i32(value.members.len() as i32);

    for (id, member) in &value.members {
        w.string(id);
        w.nullable_string(member.instance.as_deref());
        w.string(&member.client_id);
        w.string(&member.client_host);
        w.i32(member.rebalance_timeout_ms);
        w.i32(member.session_timeout_ms);
        w.bytes(&member.subscription);
        w.bytes(&member.assignment);
    }

    CoordinatorRecord { key: group_key(group), value: Some(w.done()) }
}

/// Returns the tombstone of a group.
pub(crate) fn group_removed(group: &str) -> CoordinatorRecord {
    CoordinatorRecord { key: group_key(group), value: None }
}

/// Parses the key of a record.
pub(crate) fn read_key(bytes: &Bytes) -> Result<Key, Unreadable> {
    let mut r = Reader::new(bytes);
    match r.i16()? {
        0 | OFFSET_KEY => {
            Ok(Key::Offset { group: r.string()?, topic: r.string()?, partition: r.i32()? })
        }
        GROUP_KEY => Ok(Key::Group { group: r.string()? }),
        other => Err(Unreadable::Unknown(other)),
    }
}

/// Parses the value of a group.
pub(crate) fn read_group(bytes: &Bytes) -> Result<StoredGroup, Unreadable> {
    let (mut r, version) = open(bytes)?;
    let protocol_type = Some(r.string()?).filter(|t| !t.is_empty());
    let generation = r.i32()?;
    let protocol = r.nullable_string()?;
    let leader = r.nullable_string()?.map(Id::from);
    let since = if version >= 2 { r.timestamp()? } else { None };
    let mut members = BTreeMap::new();

    for _ in 0..r.count()? {
        let (id, member) = read_member(&mut r, version)?;
        members.insert(id, member);
    }
    Ok(StoredGroup { protocol_type, generation, protocol, leader, since, members })
}

fn read_member(r: &mut Reader, version: i16) -> Result<(Id, StoredMember), Unreadable> {
    let id = Id::from(r.string()?);
    let instance = if version >= 3 { r.nullable_string()?.map(Id::from) } else { None };
    let client_id = r.string()?;
    let client_host = r.string()?;
    let rebalance = if version >= 1 { r.i32()? } else { -1 };
    let session_timeout_ms = r.i32()?;
    let member = StoredMember {
        instance,
        client_id,
        client_host,
        rebalance_timeout_ms: if rebalance == -1 { session_timeout_ms } else { rebalance },
        session_timeout_ms,
        subscription: r.bytes()?,
        assignment: r.bytes()?,
    };

    r.end_of_struct()?;
    Ok((id, member))
}

/// Begins to read a value, and returns its version.
pub(crate) fn open(bytes: &Bytes) -> Result<(Reader<'_>, i16), Unreadable> {
    Reader::value(bytes, NEWEST_VALUE, FIRST_FLEXIBLE)
}

fn group_key(group: &str) -> Bytes {
    let mut w = Writer::new(GROUP_KEY);
    w.string(group);
    w.done()
}

#[cfg(test)]
mod tests;
