//! Newtypes for every id, offset and epoch, so that no two of them can be confused.

use std::cmp::Ordering;
use std::fmt;
use std::ops::{Add, Sub};

use serde::{Deserialize, Serialize};

macro_rules! id {
    ($(#[$doc:meta])* $name:ident($inner:ty)) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[derive(Serialize, Deserialize)]
        pub struct $name(pub $inner);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

id! {
    /// The position of a record in its partition's log. The first record ever has offset 0.
    Offset(i64)
}
id! {
    /// The number of a leader's term, for a partition or the metadata log. It grows with each
    /// election.
    LeaderEpoch(i32)
}
id! {
    /// The id of a broker: its `node.id`. Clients see it in Metadata responses.
    BrokerId(i32)
}
id! {
    /// The id of an idempotent producer, allocated by InitProducerId. Never issued twice.
    ProducerId(i64)
}
id! {
    /// The id of a client connection. Never issued twice in the life of a process.
    ConnId(u64)
}
id! {
    /// The number of a log directory in one run of a broker. The one with the metadata has 0.
    LogDirId(u32)
}
id! {
    /// The id of a lane: an ordered queue of disk operations.
    LaneId(u32)
}
id! {
    /// The number of a disk operation in its lane. When it completes, all operations with this
    /// number or a lower one are done.
    WriteSequence(u64)
}
id! {
    /// The id of a request by the machine to read record batches from disk.
    LoadId(u64)
}
id! {
    /// The id of a request by the machine to look something up in an index on disk.
    LookupId(u64)
}

impl Add<i64> for Offset {
    type Output = Offset;
    fn add(self, records: i64) -> Offset {
        Offset(self.0 + records)
    }
}

impl Sub for Offset {
    type Output = i64;
    fn sub(self, other: Offset) -> i64 {
        self.0 - other.0
    }
}

/// The id of a topic (KIP-516). A topic that is deleted and created again under the same name gets
/// a new id.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TopicId(pub [u8; 16]);

impl TopicId {
    /// No topic. Requests that name their topics by name carry it.
    pub const ZERO: TopicId = TopicId([0; 16]);
    /// The metadata log's topic, `__cluster_metadata` (Kafka's `Uuid.METADATA_TOPIC_ID`).
    pub const METADATA: TopicId = TopicId([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]);

    /// Returns true if this is [`TopicId::ZERO`].
    pub fn is_zero(&self) -> bool {
        *self == TopicId::ZERO
    }

    /// Parses the text form of an id, 22 characters of unpadded URL-safe base64. Returns `None` if
    /// the text is not valid.
    pub fn parse(text: &str) -> Option<TopicId> {
        base64::decode16(text).map(TopicId)
    }
}

/// Formats the id like Kafka's `Uuid.toString`: 22 characters of unpadded URL-safe base64.
impl fmt::Display for TopicId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&base64::encode16(&self.0))
    }
}

impl fmt::Debug for TopicId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The id of a log: one partition of a topic on this broker. Files, delayed requests and reads from
/// disk are keyed by it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LogId {
    /// The topic.
    pub topic: TopicId,
    /// The partition's number within the topic, from 0.
    pub partition: i32,
}

/// Orders by topic, then by partition. A request compares dozens of ids, mostly of one topic, and
/// the derived order would take twice the instructions for those.
impl Ord for LogId {
    #[inline]
    fn cmp(&self, other: &LogId) -> Ordering {
        if self.topic == other.topic {
            return self.partition.cmp(&other.partition);
        }
        u128::from_be_bytes(self.topic.0).cmp(&u128::from_be_bytes(other.topic.0))
    }
}

impl PartialOrd for LogId {
    #[inline]
    fn partial_cmp(&self, other: &LogId) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl LogId {
    /// Returns the range of all partitions of a topic.
    pub fn all_of(topic: TopicId) -> std::ops::RangeInclusive<LogId> {
        LogId { topic, partition: 0 }..=LogId { topic, partition: i32::MAX }
    }

    /// The metadata log.
    pub const METADATA: LogId = LogId { topic: TopicId::METADATA, partition: 0 };

    /// Returns the id by which the old log of this partition is read while the log is copied anew.
    /// No partition has it.
    #[must_use]
    pub fn outdated(self) -> LogId {
        LogId { partition: !self.partition, ..self }
    }
}

impl fmt::Debug for LogId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// Unpadded URL-safe base64 of 16 bytes, the text form of every Kafka `Uuid`.
pub mod base64 {
    use base64ct::{Base64UrlUnpadded, Encoding};

    /// Encodes 16 bytes as 22 characters.
    pub fn encode16(bytes: &[u8; 16]) -> String {
        Base64UrlUnpadded::encode_string(bytes)
    }

    /// Decodes 22 characters to 16 bytes. Returns `None` if the text is not in canonical form.
    pub fn decode16(text: &str) -> Option<[u8; 16]> {
        if text.len() != 22 {
            return None;
        }

        let mut bytes = [0; 16];
        Base64UrlUnpadded::decode(text, &mut bytes).ok()?;
        Some(bytes)
    }
}

/// A range of a log to read: whole batches, from the one that contains `from` up to `below`, of
/// about `max_bytes` in all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogRange {
    /// The log.
    pub log: LogId,
    /// The first offset to read.
    pub from: Offset,
    /// The first offset that must not be read.
    pub below: Offset,
    /// The size limit in bytes. Batches are read while they fit.
    pub max_bytes: usize,
    /// If true, the first batch is read even if it is larger than `max_bytes` (KIP-74).
    pub at_least_one: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_id_reads_back_from_its_text() {
        for id in
            [TopicId::ZERO, TopicId::METADATA, TopicId([0xff; 16]), TopicId(*b"0123456789abcdef")]
        {
            assert_eq!(TopicId::parse(&id.to_string()), Some(id));
        }

        assert_eq!(TopicId::METADATA.to_string(), "AAAAAAAAAAAAAAAAAAAAAQ");
        assert_eq!(TopicId::parse("AAAAAAAAAAAAAAAAAAAAA/"), None);
        assert_eq!(
            TopicId::parse("AAAAAAAAAAAAAAAAAAAAAR"),
            None,
            "two texts must not name one id"
        );
    }

    #[test]
    fn logs_are_ordered_by_topic_and_then_by_partition() {
        let topics = [0, 1, 1 << 8, 1 << 64, 1 << 127].map(|id: u128| TopicId(id.to_be_bytes()));
        let logs = topics.map(|topic| [-1, 0, 256].map(|partition| LogId { topic, partition }));

        for one in logs.as_flattened() {
            for other in logs.as_flattened() {
                let expected = (one.topic, one.partition).cmp(&(other.topic, other.partition));
                assert_eq!(one.cmp(other), expected, "{one:?} and {other:?}");
            }
        }
    }

    #[test]
    fn only_the_canonical_text_is_an_id() {
        let accepted = |prefix: &str, suffix: &str| -> String {
            let is_id = |c: &char| TopicId::parse(&format!("{prefix}{c}{suffix}")).is_some();
            ('\0'..='\u{ff}').filter(is_id).collect()
        };
        let zeros = "A".repeat(21);

        let alphabet = "-0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ_abcdefghijklmnopqrstuvwxyz";
        assert_eq!(accepted("", &zeros), alphabet);
        assert_eq!(accepted(&zeros, ""), "AQgw", "the last four bits are zero");

        for text in ["", &zeros, &format!("{zeros}AA"), &format!("{zeros}A==")] {
            assert_eq!(TopicId::parse(text), None, "{text}");
        }
    }
}
