//! The messages between a partition's leader and its followers.

use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId, Offset};
use serde::{Deserialize, Serialize};

use crate::replica::divergence::OffsetAndEpoch;

/// One run of a broker, as registered by the controller (Kafka: the broker epoch, KIP-903). Compare
/// it only for equality; the metadata says which run is the current one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Incarnation(pub u64);

/// A follower in one run of its broker. Another run may have another log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Follower {
    /// The broker.
    pub id: BrokerId,
    /// The incarnation of the broker's process, which changes with each restart.
    pub run: Incarnation,
}

/// A follower's position in one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// The leader epoch in which it follows.
    pub epoch: LeaderEpoch,
    /// The end of its log. It fetches from there.
    pub tip: OffsetAndEpoch,
    /// The offset up to which its log is flushed.
    pub flushed: Offset,
    /// The log start that is durable on its disk (Kafka: `logStartOffset` in a follower's fetch,
    /// KIP-107, which need not be durable).
    pub start: Offset,
}

/// A follower's fetch to one leader, for all partitions that it follows there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaFetch {
    /// The number of the fetch. It rises within one run of the follower, for each leader.
    pub correlation: u64,
    /// The run of the follower.
    pub incarnation: Incarnation,
    /// The answered fetch that this one amends: its positions still hold for all partitions that
    /// are not named here (KIP-227). `None` if only the positions in this fetch hold.
    pub amends: Option<u64>,
    /// The partitions that are new or whose position has changed, with their positions.
    pub partitions: Vec<(LogId, Position)>,
    /// The partitions that it no longer follows.
    pub gone: Vec<LogId>,
    /// The most record bytes that the answer should have.
    pub max_bytes: u32,
    /// The answers that the follower has taken, and its room for more without another fetch.
    pub window: Window,
}

/// A follower's acknowledgement of answers, and its room for more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Window {
    /// The number of the last answer that the positions reflect; 0 before the first.
    pub taken: u64,
    /// The most record bytes that may be in flight. One answer is always allowed.
    pub bytes: u32,
}

/// The answer to a [`ReplicaFetch`]. `R` is either the record batches, or the place that the sender
/// reads them from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaAnswer<R> {
    /// The number of the last fetch that the leader has received.
    pub correlation: u64,
    /// The run of the follower that this answers. Another run uses the same fetch numbers, and its
    /// log may be different.
    pub incarnation: Incarnation,
    /// True if the leader could not use the fetch, because it does not have the fetch that is
    /// amended, or does not know this run of the follower. The follower must send all positions
    /// again.
    pub resync: bool,
    /// The partitions with a new result, each at most once.
    pub partitions: Vec<(LogId, PartitionAnswer<R>)>,
    /// The number of the answer, unless it asks for all positions. It counts from 1 after each fetch
    /// with those. It follows the message in its frame.
    #[serde(skip)]
    pub number: Option<u64>,
}

impl<R> ReplicaAnswer<R> {
    /// Returns the answer that makes a follower send all positions again.
    pub fn resync(correlation: u64, incarnation: Incarnation) -> ReplicaAnswer<R> {
        ReplicaAnswer {
            correlation,
            incarnation,
            resync: true,
            partitions: Vec::new(),
            number: None,
        }
    }
}

/// The result of a fetch for one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionAnswer<R> {
    /// The leader epoch in the follower's position.
    pub epoch: LeaderEpoch,
    /// The result.
    pub news: FetchResult<R>,
    /// The end of the follower's log that the result is about. Earlier answers may
    /// have moved it beyond the position in the fetch. It follows the message in its frame.
    #[serde(skip)]
    pub about: Option<OffsetAndEpoch>,
}

impl<R> PartitionAnswer<R> {
    /// Returns a result about the position in the fetch.
    pub fn new(epoch: LeaderEpoch, result: FetchResult<R>) -> PartitionAnswer<R> {
        PartitionAnswer { epoch, news: result, about: None }
    }
}

/// A leader's answer to a follower's position.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FetchResult<R> {
    /// The follower's log is a prefix of the leader's. These are the next records, with the high
    /// watermark and the log start.
    Records {
        /// Whole batches, in order. There may be none.
        records: R,
        /// The high watermark.
        high: Offset,
        /// The log start offset.
        start: Offset,
    },
    /// The logs diverge. This is the last epoch in which they may agree, and its end offset in the
    /// leader's log (KIP-320, KIP-595).
    Diverging(OffsetAndEpoch),
    /// The leader's log no longer has the records at the follower's end. It starts at this offset.
    Restart(Offset),
    /// The leader does not serve this partition.
    Refused(ReplicaRefusal),
}

/// Why a leader does not serve a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplicaRefusal {
    /// The follower's epoch is out of date (Kafka: `FENCED_LEADER_EPOCH`).
    Fenced,
    /// The leader does not know the follower's epoch yet (Kafka: `UNKNOWN_LEADER_EPOCH`).
    UnknownEpoch,
    /// This broker does not lead the partition (Kafka: `NOT_LEADER_OR_FOLLOWER`).
    NotLeader,
    /// The follower is not one of the partition's replicas.
    NotReplica,
    /// The leader cannot read the partition (Kafka: `KAFKA_STORAGE_ERROR`).
    Offline,
}

/// A report that a follower has flushed more since its fetch. It has no answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaFlushed {
    /// The run of the follower.
    pub incarnation: Incarnation,
    /// What is flushed, for each partition.
    pub logs: Vec<OnDisk>,
}

/// What a follower has on disk of one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OnDisk {
    /// The partition.
    pub log: LogId,
    /// The leader epoch in which it follows.
    pub epoch: LeaderEpoch,
    /// The offset up to which its log is flushed.
    pub flushed: Offset,
    /// The log start that is durable on its disk.
    pub start: Offset,
}

impl<R> FetchResult<R> {
    /// Converts the records.
    pub fn map<S>(self, carry: impl FnOnce(R) -> S) -> FetchResult<S> {
        match self {
            FetchResult::Records { records, high, start } => {
                FetchResult::Records { records: carry(records), high, start }
            }
            FetchResult::Diverging(log_end) => FetchResult::Diverging(log_end),
            FetchResult::Restart(start) => FetchResult::Restart(start),
            FetchResult::Refused(why) => FetchResult::Refused(why),
        }
    }

    /// Returns the result without the records.
    pub fn marks(&self) -> FetchResult<()> {
        match self {
            FetchResult::Records { high, start, .. } => {
                FetchResult::Records { records: (), high: *high, start: *start }
            }
            FetchResult::Diverging(log_end) => FetchResult::Diverging(*log_end),
            FetchResult::Restart(start) => FetchResult::Restart(*start),
            FetchResult::Refused(why) => FetchResult::Refused(*why),
        }
    }
}
