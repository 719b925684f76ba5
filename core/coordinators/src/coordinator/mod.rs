//! What all coordinators have in common: they decide records and responses, and change their state
//! only by applying records.

pub(crate) mod codec;
pub(crate) mod shard_ownership;
pub(crate) mod timers;
pub(crate) mod uncommitted;

use bytes::Bytes;
use quipu_base::caller::ReplyTo;
use quipu_protocol::ids::{Offset, ProducerId, TopicId};
use quipu_protocol::time::Now;
use quipu_protocol::wire::Response;
use quipu_protocol::wire::messages::create_topics::CreatableTopic;

pub use shard_ownership::{ShardLogs, Shards, partition_for};

/// A record of a coordinator's partition: a decision, by key. The last record of each key counts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CoordinatorRecord {
    /// The key, in Kafka's format for that topic.
    pub key: Bytes,
    /// The value; `None` is a tombstone, which deletes the key.
    pub value: Option<Bytes>,
}

impl CoordinatorRecord {
    /// Returns the size of key and value in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.key.len() + self.value.as_ref().map_or(0, Bytes::len)
    }
}

/// A response that may have to wait for a commit.
#[derive(Debug)]
pub struct Answer {
    /// The request to answer.
    pub to: ReplyTo,
    /// The response.
    pub response: Response,
    /// Coordinator partitions that the response depends on. It is sent after their current log
    /// ends, including the records of the same decision, are committed: a failover must not undo
    /// the state that it reports. Empty if the response does not depend on such state.
    pub after: Vec<i32>,
}

/// The result of one input to a coordinator: records to append and apply at once, in order, and
/// responses to send later.
#[derive(Debug, Default)]
pub struct Decision {
    /// The records, each with its coordinator partition.
    pub records: Vec<(i32, CoordinatorRecord)>,
    /// The responses, in the order in which they were decided.
    pub replies: Vec<Answer>,
    /// The producer id and epoch of the transaction that all records belong to, if they do. They
    /// take effect when it is committed.
    pub transaction: Option<(ProducerId, i16)>,
    /// Messages for the operator, to be logged.
    pub warnings: Vec<String>,
    /// A line for the log about each rebalance that has ended.
    pub rebalances: Vec<String>,
    /// A streams group, and the internal topics to create for it.
    pub missing_topics: Option<(String, Vec<CreatableTopic>)>,
}

/// Why a record cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unreadable {
    /// Its type or version is unknown to this broker: it was written by a newer broker, or for a
    /// feature that this one does not have.
    Unknown(i16),
    /// It does not match the format of its version.
    Malformed,
}

/// State that results from applying the records of one coordinator partition in order.
///
/// New records and records replayed after a failover go through the same `apply`, so both lead to
/// the same state (Kafka's `CoordinatorPlayback`).
pub trait Replicated {
    /// Applies a record. A record that was written in the transaction of a producer takes effect
    /// when that is committed. A record that cannot be read changes nothing.
    fn apply(
        &mut self,
        record: &CoordinatorRecord,
        transaction: Option<ProducerId>,
    ) -> Result<(), Unreadable>;

    /// Ends the transaction of a producer in this partition: its records take effect, or are
    /// dropped.
    fn end_transaction(&mut self, producer: ProducerId, is_committed: bool);

    /// See [`ShardLogs::appended`]. A state whose answers all wait for their commit ignores it.
    fn appended(&mut self, _end: Offset) {}

    /// See [`ShardLogs::committed`].
    fn committed(&mut self, _high_watermark: Offset) {}
}

/// What a coordinator needs to know about topics.
pub trait TopicView {
    /// Returns the number of partitions of a topic, or `None` if it does not exist.
    fn partitions(&self, topic: &str) -> Option<i32>;

    /// Returns whether a topic has this partition.
    fn has_partition(&self, topic: &str, index: i32) -> bool {
        self.partitions(topic).is_some_and(|count| (0..count).contains(&index))
    }
}

/// What the group coordinator needs to know to assign partitions, on behalf of one client.
pub trait GroupTopics: TopicView {
    /// Returns a number that changes whenever topics, their sizes or the ACLs do.
    fn version(&self) -> u64;
    /// Returns the topics that were created or deleted after a version. `None` if that is not
    /// known, or if any other topic may have become visible or invisible.
    fn changed_since(&self, _version: u64) -> Option<Vec<&str>> {
        None
    }
    /// Returns the id of a topic.
    fn id(&self, name: &str) -> Option<TopicId>;
    /// Returns the name of a topic.
    fn name(&self, id: TopicId) -> Option<&str>;
    /// Returns the names from this one on, in order.
    fn names_from<'a>(&'a self, first: &'a str) -> Box<dyn Iterator<Item = &'a str> + 'a>;
    /// Returns whether the client may describe a topic.
    fn is_visible(&self, name: &str) -> bool;
    /// Returns whether a partition has a replica in a rack.
    fn is_in_rack(&self, partition: (TopicId, i32), rack: &str) -> bool;
    /// Returns whether the partition of a shard has enough in-sync replicas to commit records.
    fn can_commit(&self, _shard: i32) -> bool {
        true
    }
    /// Returns whether the partition of a shard has other replicas, which may lead it by now.
    fn is_replicated(&self, _shard: i32) -> bool {
        false
    }
}

/// A coordinator that stores its state in the partitions of a topic, one shard in each (Kafka's
/// `CoordinatorRuntime`).
///
/// The broker appends the records of each [`Decision`], and applies them at once and in order with
/// [`ShardLogs::apply`]. It sends each answer when the answer's partitions are committed up to
/// their log ends. If an append fails, the broker replaces the waiting answers by errors, resigns
/// from the shard, and loads it again.
pub trait Coordinator {
    /// Returns the shards, to load them and to apply records.
    fn shard_logs(&mut self) -> &mut dyn ShardLogs;

    /// Finishes loading a shard, which then serves requests. `topics` must not be older than this
    /// leadership.
    fn loaded(&mut self, now: Now, shard: i32, topics: &dyn TopicView) -> Decision;

    /// Resigns from a shard that this broker no longer leads. Its state is dropped, and all waiting
    /// clients are told to find the new coordinator. Does nothing if the shard was not led here.
    fn resign(&mut self, shard: i32) -> Vec<Answer>;
}
