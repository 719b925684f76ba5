//! The client's settings. Names and defaults follow Kafka's clients where Kafka has the same
//! setting.

use std::collections::BTreeMap;

use quipu_protocol::record::Codec;
use quipu_protocol::wire::ApiKey;

use super::address::Address;
use super::member::assign::Strategy;

/// The settings of every client.
#[derive(Clone, Debug)]
pub struct ClientSettings {
    /// The addresses of the first connections (`bootstrap.servers`). At least one.
    pub bootstrap: Vec<Address>,
    /// The client's name in requests (`client.id`).
    pub client_id: String,
    /// The seed for random choices and for the jitter of the back-off.
    pub seed: u64,
    /// The index of the bootstrap server that is tried first. Without it, the seed chooses.
    pub first_bootstrap: Option<usize>,
    /// The time limit for a response (`request.timeout.ms`). If it passes, the connection is
    /// closed.
    pub request_timeout_ms: i64,
    /// The time limit for opening a connection.
    pub connect_timeout_ms: i64,
    /// The wait before the first retry (`retry.backoff.ms`).
    pub retry_backoff_ms: i64,
    /// The longest wait between retries (`retry.backoff.max.ms`).
    pub retry_backoff_max_ms: i64,
    /// The age at which metadata is fetched again (`metadata.max.age.ms`).
    pub metadata_max_age_ms: i64,
    /// The time after which an idle connection is closed (`connections.max.idle.ms`). It must be
    /// shorter than the broker's.
    pub idle_ms: i64,
    /// The size limit of frames from brokers, in bytes.
    pub frame_max_bytes: usize,
    /// Whether metadata requests may create missing topics (`allow.auto.create.topics`).
    pub auto_create_topics: bool,
    /// How long the client waits for a topic that the brokers do not know.
    pub unknown_topic_timeout_ms: i64,
    /// The newest versions that the client uses of some requests, if they are not the newest it
    /// knows. Simulations behave like older clients with them.
    pub newest_versions: BTreeMap<ApiKey, i16>,
}

impl ClientSettings {
    /// Returns Kafka's defaults for a client with these bootstrap servers.
    pub fn new(bootstrap: Vec<Address>) -> ClientSettings {
        ClientSettings {
            bootstrap,
            client_id: "quipu".into(),
            seed: 0,
            first_bootstrap: None,
            request_timeout_ms: 30_000,
            connect_timeout_ms: 10_000,
            retry_backoff_ms: 100,
            retry_backoff_max_ms: 1_000,
            metadata_max_age_ms: 300_000,
            idle_ms: 540_000,
            frame_max_bytes: 256 << 20,
            auto_create_topics: true,
            unknown_topic_timeout_ms: 10_000,
            newest_versions: BTreeMap::new(),
        }
    }
}

/// The acknowledgements that a producer waits for (`acks`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acks {
    /// None. A record counts as written once it has been handed to the connection.
    None,
    /// The leader has written the record.
    Leader,
    /// All in-sync replicas have written the record.
    All,
}

impl Acks {
    /// Returns the value of the protocol.
    pub(crate) fn code(self) -> i16 {
        match self {
            Acks::None => 0,
            Acks::Leader => 1,
            Acks::All => -1,
        }
    }
}

/// The rule that chooses a partition for records without one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Partitioner {
    /// The murmur2 hash of the key, like the default of Kafka's Java client. Records without a key
    /// go to one partition per batch (KIP-480).
    KeyHash,
    /// All partitions in turn, whatever the key.
    RoundRobin,
}

/// The settings of a producer.
#[derive(Clone, Debug)]
pub struct ProducerSettings {
    /// The acknowledgements to wait for.
    pub acks: Acks,
    /// Whether to use a producer id, so that a retried batch is written only once
    /// (`enable.idempotence`). Needs acks=all.
    pub idempotent: bool,
    /// Whether a producer that is not idempotent retries a batch that may already be in the log.
    /// The batch may then be written twice.
    pub repeat_unknown: bool,
    /// The maximum number of batches in flight per partition
    /// (`max.in.flight.requests.per.connection`). At most 5 with idempotence, and always 1 without.
    pub max_in_flight: usize,
    /// How long a batch waits for more records (`linger.ms`).
    pub linger_ms: i64,
    /// The size in bytes before compression at which a batch is closed (`batch.size`).
    pub batch_bytes: usize,
    /// The size limit of a request (`max.request.size`). Larger records are refused.
    pub request_max_bytes: usize,
    /// The size limit of all records that are not acknowledged yet (`buffer.memory`). Records
    /// beyond it are refused.
    pub buffer_bytes: usize,
    /// The compression of batches (`compression.type`).
    pub codec: Codec,
    /// The rule that chooses a partition for records without one.
    pub partitioner: Partitioner,
    /// The time limit for a record from its acceptance to its acknowledgement
    /// (`delivery.timeout.ms`).
    pub delivery_timeout_ms: i64,
}

impl Default for ProducerSettings {
    fn default() -> ProducerSettings {
        ProducerSettings {
            acks: Acks::All,
            idempotent: true,
            repeat_unknown: false,
            max_in_flight: 5,
            linger_ms: 5,
            batch_bytes: 64 << 10,
            request_max_bytes: 1 << 20,
            buffer_bytes: 32 << 20,
            codec: Codec::None,
            partitioner: Partitioner::KeyHash,
            delivery_timeout_ms: 120_000,
        }
    }
}

/// The records that a consumer reads (`isolation.level`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// All records, including those of open and aborted transactions.
    ReadUncommitted,
    /// Only records outside of transactions or of committed ones.
    ReadCommitted,
}

/// The settings of a consumer.
#[derive(Clone, Debug)]
pub struct ConsumerSettings {
    /// The records that it reads.
    pub isolation: Isolation,
    /// How long a broker waits for `min_bytes` of records (`fetch.max.wait.ms`).
    pub max_wait_ms: i32,
    /// The bytes that a broker waits for (`fetch.min.bytes`).
    pub min_bytes: i32,
    /// The size limit of a fetch response (`fetch.max.bytes`).
    pub max_bytes: i32,
    /// The size limit of one partition in a fetch response (`max.partition.fetch.bytes`).
    pub partition_max_bytes: i32,
    /// What to do if a position does not exist (`auto.offset.reset`).
    pub reset: Reset,
    /// The client's rack (`client.rack`). The leader may tell the client to read from a follower in
    /// the same rack (KIP-392). Empty for none.
    pub rack: String,
}

impl Default for ConsumerSettings {
    fn default() -> ConsumerSettings {
        ConsumerSettings {
            isolation: Isolation::ReadUncommitted,
            max_wait_ms: 500,
            min_bytes: 1,
            max_bytes: 50 << 20,
            partition_max_bytes: 1 << 20,
            reset: Reset::Latest,
            rack: String::new(),
        }
    }
}

/// The settings of a member of a consumer group.
#[derive(Clone, Debug)]
pub struct MemberSettings {
    /// The group (`group.id`).
    pub group: String,
    /// The topics that the member subscribes to.
    pub topics: Vec<String>,
    /// The id of a static member (`group.instance.id`, KIP-345).
    pub instance: Option<String>,
    /// The supported assignors, in order of preference (`partition.assignment.strategy`).
    pub strategies: Vec<Strategy>,
    /// The time without a heartbeat after which the coordinator removes the member
    /// (`session.timeout.ms`).
    pub session_timeout_ms: i32,
    /// The interval between heartbeats (`heartbeat.interval.ms`).
    pub heartbeat_ms: i64,
    /// How long the coordinator waits for the member in a rebalance (`max.poll.interval.ms`).
    pub rebalance_timeout_ms: i32,
    /// The interval at which processed offsets are committed (`auto.commit.interval.ms`). With
    /// `None`, they are committed only by [`Command::Commit`](super::Command::Commit).
    pub auto_commit_ms: Option<i64>,
}

impl MemberSettings {
    /// Returns Kafka's defaults for a member of `group` that subscribes to `topics`.
    pub fn new(group: &str, topics: Vec<String>) -> MemberSettings {
        MemberSettings {
            group: group.into(),
            topics,
            instance: None,
            strategies: vec![Strategy::Range, Strategy::RoundRobin],
            session_timeout_ms: 45_000,
            heartbeat_ms: 3_000,
            rebalance_timeout_ms: 300_000,
            auto_commit_ms: Some(5_000),
        }
    }
}

/// What to do if a position does not exist (`auto.offset.reset`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reset {
    /// Continue at the first record.
    Earliest,
    /// Continue at the end of the log.
    Latest,
    /// Report an error and stop reading the partition.
    Fail,
}
