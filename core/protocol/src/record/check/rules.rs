//! The rules by which connections validate the batches of produce requests, per topic.

use std::collections::BTreeMap;

use crate::ids::{BrokerId, TopicId};
use crate::record::batch::Codec;

/// Default of `max.message.bytes`: 1 MiB of records and the overhead of the oldest record format,
/// as in Kafka.
pub const DEFAULT_MAX_MESSAGE_BYTES: usize = 1_048_588;
/// Default of `max.decompressed.message.bytes`: the length of Java's longest array.
pub const DEFAULT_MAX_RECORD_BYTES: usize = 2_147_483_639;
/// Default of [`Rules::max_decompressed_bytes`]. It is larger than the default frame limit (100
/// MiB), so that a batch which would be accepted uncompressed is never refused because it is
/// compressed.
pub const DEFAULT_MAX_DECOMPRESSED_BYTES: usize = 128 << 20;
/// Default of `message.timestamp.after.max.ms`: one hour (KIP-1030).
pub const DEFAULT_TIMESTAMP_AFTER_MAX_MS: i64 = 3_600_000;

/// The rules of all topics. The machine publishes them, and connections read them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rules {
    /// The rules of topics that have none of their own, and of topics that do not exist yet.
    pub default: TopicRules,
    /// The rules of topics with their own configs, by name.
    pub topics: BTreeMap<String, TopicRules>,
    /// The same rules by topic id.
    pub by_id: BTreeMap<TopicId, TopicRules>,
    /// The size limit of a decompressed batch in any topic.
    pub max_decompressed_bytes: usize,
    /// `telemetry.max.bytes`: the size limit of a client's metrics, compressed and decompressed.
    pub max_telemetry_bytes: usize,
    /// `max.connections`, if it was altered at run time.
    pub max_connections: Option<u32>,
    /// `max.connections.per.ip`, if it was altered at run time.
    pub max_connections_per_ip: Option<u32>,
    /// `max.connections.per.ip.overrides`, if it was altered at run time.
    pub max_connections_per_ip_overrides: Option<Vec<(String, u32)>>,
    /// Facts about the broker that connections report without asking the machine.
    pub itself: Itself,
    /// The broker and its cluster, once it belongs to one.
    pub identity: Option<NodeIdentity>,
}

/// The broker's feature levels, for ApiVersions responses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Itself {
    /// The feature level of the committed metadata, or 0 before it is known.
    pub feature_level: u16,
    /// The newest feature level that this release supports.
    pub supported_level: u16,
}

/// The ids by which clients know a broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeIdentity {
    /// The id of its cluster.
    pub cluster_id: String,
    /// Its `node.id`.
    pub node_id: BrokerId,
}

impl Rules {
    /// Returns the rules of the topic with this name.
    pub fn of(&self, topic: &str) -> &TopicRules {
        self.topics.get(topic).unwrap_or(&self.default)
    }

    /// Returns the rules of the topic with this id.
    pub fn of_id(&self, topic: TopicId) -> &TopicRules {
        self.by_id.get(&topic).unwrap_or(&self.default)
    }
}

impl Default for Rules {
    fn default() -> Rules {
        Rules {
            default: TopicRules::default(),
            topics: BTreeMap::new(),
            by_id: BTreeMap::new(),
            max_decompressed_bytes: DEFAULT_MAX_DECOMPRESSED_BYTES,
            max_telemetry_bytes: 1 << 20,
            max_connections: None,
            max_connections_per_ip: None,
            max_connections_per_ip_overrides: None,
            itself: Itself::default(),
            identity: None,
        }
    }
}

/// The rules that follow from a topic's configs. The defaults are Kafka's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicRules {
    /// `max.message.bytes`: the size limit of a whole batch. It applies to the batch as sent and to
    /// the batch as stored.
    pub max_message_bytes: usize,
    /// `max.decompressed.message.bytes`: the size limit of one record in a compressed batch.
    pub max_record_bytes: usize,
    /// `compression.type` and the level of its codec.
    pub compression: CompressionType,
    /// `message.timestamp.type`.
    pub timestamp_type: TimestampType,
    /// `message.timestamp.before.max.ms`: how far a timestamp may lie in the past.
    pub timestamp_before_max_ms: i64,
    /// `message.timestamp.after.max.ms`: how far a timestamp may lie in the future.
    pub timestamp_after_max_ms: i64,
    /// Whether `cleanup.policy` contains `compact`. If so, every record needs a key.
    pub compacted: bool,
    /// Whether producers are trusted, so that only the CRC and the header are checked. This has no
    /// effect where the records must be read anyway: on compacted topics, and if they have to be
    /// compressed again.
    pub trust: bool,
}

impl Default for TopicRules {
    fn default() -> TopicRules {
        TopicRules {
            max_message_bytes: DEFAULT_MAX_MESSAGE_BYTES,
            max_record_bytes: DEFAULT_MAX_RECORD_BYTES,
            compression: CompressionType::Producer,
            timestamp_type: TimestampType::CreateTime,
            timestamp_before_max_ms: i64::MAX,
            timestamp_after_max_ms: DEFAULT_TIMESTAMP_AFTER_MAX_MS,
            compacted: false,
            trust: false,
        }
    }
}

/// `compression.type`: how batches are stored (KIP-390 for the levels).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompressionType {
    /// As the producer sent them.
    Producer,
    /// Not compressed.
    Uncompressed,
    /// gzip.
    Gzip {
        /// `compression.gzip.level`: 1 to 9, or -1 for the library's default.
        level: i32,
    },
    /// snappy, which has no levels.
    Snappy,
    /// lz4.
    Lz4 {
        /// `compression.lz4.level`: 1 to 17. It has no effect, as the encoder has only one level.
        level: i32,
    },
    /// Zstandard.
    Zstd {
        /// `compression.zstd.level`: -131072 to 22.
        level: i32,
    },
}

impl CompressionType {
    /// Returns the codec for stored batches, or `None` to keep the producer's.
    pub fn codec(&self) -> Option<Codec> {
        match self {
            CompressionType::Producer => None,
            CompressionType::Uncompressed => Some(Codec::None),
            CompressionType::Gzip { .. } => Some(Codec::Gzip),
            CompressionType::Snappy => Some(Codec::Snappy),
            CompressionType::Lz4 { .. } => Some(Codec::Lz4),
            CompressionType::Zstd { .. } => Some(Codec::Zstd),
        }
    }

    /// Returns the level for stored batches, or `None` if the codec has no levels or none is set.
    pub fn level(&self) -> Option<i32> {
        match *self {
            CompressionType::Gzip { level }
            | CompressionType::Lz4 { level }
            | CompressionType::Zstd { level } => Some(level),
            CompressionType::Producer | CompressionType::Uncompressed | CompressionType::Snappy => {
                None
            }
        }
    }
}

/// `message.timestamp.type`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimestampType {
    /// Records keep the producer's timestamps.
    CreateTime,
    /// The broker replaces the timestamps with the time of the append.
    LogAppendTime,
}
