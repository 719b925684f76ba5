//! The records of a consumer group in `__consumer_offsets`, in Kafka's formats.
//!
//! Share groups and streams groups have the same records. What else they need has a key and a tag
//! that Kafka does not use.

use std::collections::BTreeSet;

use bytes::Bytes;
use quipu_protocol::ids::TopicId;
use serde::{Deserialize, Serialize};

use crate::coordinator::codec::{Reader, Writer};
use crate::coordinator::{CoordinatorRecord, Unreadable};
use crate::group::streams::topology::{Process, Topology};

/// `ConsumerGroupMetadataKey`, `ConsumerGroupMemberMetadataKey` and
/// `ConsumerGroupCurrentMemberAssignmentKey`.
const EPOCH_KEY: i16 = 3;
const MEMBER_METADATA_KEY: i16 = 5;
const CURRENT_ASSIGNMENT_KEY: i16 = 8;
/// The key of a [`Kind`], and the tag of a [`Process`] in member metadata. Both values are
/// postcard.
const KIND_KEY: i16 = 1_000;
const PROCESS_TAG: u32 = 1_000;

/// What the members of a group are.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Kind {
    /// Stored as a tombstone.
    #[default]
    Consumer,
    Share,
    Streams(Topology),
}

/// A partition of a topic.
pub(crate) type Partition = (TopicId, i32);
/// Several of them.
pub(crate) type Partitions = BTreeSet<Partition>;

/// The subscription and the identity of a member (Kafka: `ConsumerGroupMemberMetadataValue`).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct MemberMetadata {
    pub instance: Option<String>,
    pub rack: Option<String>,
    pub client_id: String,
    pub client_host: String,
    pub topics: BTreeSet<String>,
    pub regex: Option<String>,
    pub rebalance_timeout_ms: i32,
    pub assignor: Option<String>,
    /// Set for a member that speaks the classic protocol.
    pub classic: Option<Classic>,
    /// Set for a member of a streams group.
    pub process: Option<Process>,
}

/// What only a classic member has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Classic {
    pub session_timeout_ms: i32,
    pub protocols: Vec<(String, Bytes)>,
}

/// A member's epoch, and the partitions that no other member may get (Kafka:
/// `ConsumerGroupCurrentMemberAssignmentValue`).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct CurrentAssignment {
    pub epoch: i32,
    /// The epoch that the member knows if it has missed the last response.
    pub previous_epoch: i32,
    pub assigned: Partitions,
    /// Those that it was told to give up.
    pub revoking: Partitions,
}

impl MemberMetadata {
    pub(crate) fn process_id(&self) -> &str {
        self.process.as_ref().map_or("", |process| &process.id)
    }
}

impl CurrentAssignment {
    pub(crate) fn has(&self, partition: &Partition) -> bool {
        self.assigned.contains(partition) || self.revoking.contains(partition)
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Partition> {
        self.assigned.union(&self.revoking)
    }
}

/// A record about a group or, with its id, about a member. `None` is a tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum GroupRecord {
    Kind(Kind),
    Epoch(Option<i32>),
    MemberMetadata(String, Option<MemberMetadata>),
    CurrentAssignment(String, Option<CurrentAssignment>),
}

/// Groups partitions by topic.
pub(crate) fn by_topic<'a>(
    partitions: impl IntoIterator<Item = &'a Partition>,
) -> Vec<(TopicId, Vec<i32>)> {
    let all: Vec<&Partition> = partitions.into_iter().collect();
    all.chunk_by(|a, b| a.0 == b.0)
        .map(|same| (same[0].0, same.iter().map(|p| p.1).collect()))
        .collect()
}

impl GroupRecord {
    /// Encodes the record for `__consumer_offsets`.
    pub(crate) fn encode(&self, group: &str) -> CoordinatorRecord {
        let mut w = Writer::new(0);
        let (kind, member, has_value) = match self {
            GroupRecord::Kind(kind) => {
                (KIND_KEY, None, (*kind != Kind::Consumer).then(|| w.raw(&encoded(kind))))
            }
            GroupRecord::Epoch(epoch) => {
                (EPOCH_KEY, None, epoch.map(|epoch| write_epoch(&mut w, epoch)))
            }
            GroupRecord::MemberMetadata(id, metadata) => (
                MEMBER_METADATA_KEY,
                Some(id),
                metadata.as_ref().map(|p| write_metadata(&mut w, p)),
            ),
            GroupRecord::CurrentAssignment(id, assignment) => (
                CURRENT_ASSIGNMENT_KEY,
                Some(id),
                assignment.as_ref().map(|h| write_assignment(&mut w, h)),
            ),
        };

        let mut key = Writer::new(kind);
        key.string(group);
        member.into_iter().for_each(|id| key.string(id));
        CoordinatorRecord { key: key.done(), value: has_value.map(|()| w.done()) }
    }

    /// Decodes a stored record, and returns it with its group id. Returns `None` if its key belongs
    /// to a classic group or to a committed offset.
    pub(crate) fn read(
        stored: &CoordinatorRecord,
    ) -> Result<Option<(String, GroupRecord)>, Unreadable> {
        let mut key = Reader::new(&stored.key);
        let kind @ (KIND_KEY | EPOCH_KEY | MEMBER_METADATA_KEY | CURRENT_ASSIGNMENT_KEY) =
            key.i16()?
        else {
            return Ok(None);
        };

        let group = key.string()?;
        let value = stored.value.as_ref().map(|bytes| Reader::value(bytes, 0, 0)).transpose()?;
        let mut value = value.map(|(reader, _)| reader);
        let record = match kind {
            KIND_KEY => GroupRecord::Kind(
                value.as_mut().map(Reader::postcard).transpose()?.unwrap_or_default(),
            ),
            EPOCH_KEY => GroupRecord::Epoch(value.as_mut().map(Reader::i32).transpose()?),
            MEMBER_METADATA_KEY => GroupRecord::MemberMetadata(
                key.string()?,
                value.as_mut().map(read_metadata).transpose()?,
            ),
            _ => GroupRecord::CurrentAssignment(
                key.string()?,
                value.as_mut().map(read_assignment).transpose()?,
            ),
        };

        Ok(Some((group, record)))
    }
}

fn encoded(value: &impl Serialize) -> Vec<u8> {
    postcard::to_extend(value, Vec::new()).expect("plain values always encode")
}

fn write_epoch(w: &mut Writer, epoch: i32) {
    w.i32(epoch);
    w.varint(0);
}

fn write_list<I: IntoIterator<IntoIter: ExactSizeIterator>>(
    w: &mut Writer,
    items: I,
    write: impl Fn(&mut Writer, I::Item),
) {
    let items = items.into_iter();
    w.varint(items.len() as u32 + 1);
    items.for_each(|item| write(w, item));
}

fn write_optional(w: &mut Writer, text: &Option<String>) {
    match text {
        Some(text) => w.compact_string(text),
        None => w.varint(0),
    }
}

fn write_metadata(w: &mut Writer, metadata: &MemberMetadata) {
    write_optional(w, &metadata.instance);
    write_optional(w, &metadata.rack);
    w.compact_string(&metadata.client_id);
    w.compact_string(&metadata.client_host);
    write_list(w, &metadata.topics, |w, topic| w.compact_string(topic));
    write_optional(w, &metadata.regex);
    w.i32(metadata.rebalance_timeout_ms);
    write_optional(w, &metadata.assignor);
    w.varint(u32::from(metadata.classic.is_some()) + u32::from(metadata.process.is_some()));

    if let Some(classic) = &metadata.classic {
        let mut inner = Writer::new(0);
        // The structure is not null.
        inner.i8(1);
        inner.i32(classic.session_timeout_ms);
        write_list(&mut inner, &classic.protocols, |w, (name, metadata)| {
            w.compact_string(name);
            write_list(w, &metadata[..], |w, byte| w.i8(byte.cast_signed()));
            w.varint(0);
        });

        inner.varint(0);
        w.tagged(0, &inner.done()[size_of::<i16>()..]);
    }

    metadata.process.iter().for_each(|process| w.tagged(PROCESS_TAG, &encoded(process)));
}

fn read_metadata(r: &mut Reader<'_>) -> Result<MemberMetadata, Unreadable> {
    let mut metadata = MemberMetadata {
        instance: r.nullable_string()?,
        rack: r.nullable_string()?,
        client_id: r.string()?,
        client_host: r.string()?,
        topics: (0..r.count()?).map(|_| r.string()).collect::<Result<_, _>>()?,
        regex: r.nullable_string()?,
        rebalance_timeout_ms: r.i32()?,
        assignor: r.nullable_string()?,
        classic: None,
        process: None,
    };

    r.tags(|tag, r| {
        if tag == PROCESS_TAG {
            metadata.process = Some(r.postcard()?);
        } else if tag == 0 && r.i8()? > 0 {
            let session_timeout_ms = r.i32()?;
            let mut protocols = Vec::new();
            for _ in 0..r.count()? {
                protocols.push((r.string()?, r.bytes()?));
                r.end_of_struct()?;
            }
            metadata.classic = Some(Classic { session_timeout_ms, protocols });
        }

        Ok(())
    })?;

    Ok(metadata)
}

fn write_assignment(w: &mut Writer, assignment: &CurrentAssignment) {
    w.i32(assignment.epoch);
    w.i32(assignment.previous_epoch);

    // Kafka's states STABLE and UNREVOKED_PARTITIONS.
    w.i8((!assignment.revoking.is_empty()).into());
    for partitions in [&assignment.assigned, &assignment.revoking] {
        write_list(w, by_topic(partitions), |w, (topic, indexes)| {
            w.raw(&topic.0);
            write_list(w, indexes, Writer::i32);
            w.varint(0);
        });
    }

    w.varint(0);
}

fn read_assignment(r: &mut Reader<'_>) -> Result<CurrentAssignment, Unreadable> {
    let mut assignment = CurrentAssignment {
        epoch: r.i32()?,
        previous_epoch: r.i32()?,
        ..CurrentAssignment::default()
    };

    let _state = r.i8()?;
    for partitions in [&mut assignment.assigned, &mut assignment.revoking] {
        for _ in 0..r.count()? {
            let topic = r.topic_id()?;
            for _ in 0..r.count()? {
                partitions.insert((topic, r.i32()?));
            }
            r.end_of_struct()?;
        }
    }

    Ok(assignment)
}
