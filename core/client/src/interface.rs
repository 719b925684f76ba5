//! The interface of the client machine: all inputs and all effects.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

use quipu_protocol::ids::{BrokerId, ConnId, LeaderEpoch, Offset};
use quipu_protocol::record::{Record, RecordHeader};
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire;
use quipu_protocol::wire::error::ErrorCode;

use super::address::Address;
use super::settings::{ConsumerSettings, MemberSettings, ProducerSettings};

/// An input of the client.
#[derive(Debug)]
pub enum ClientInput {
    /// A connection requested by [`ClientEffect::Connect`] is open.
    Connected {
        /// The connection.
        conn: ConnId,
    },
    /// A connection could not be opened, or has ended.
    Disconnected {
        /// The connection. Connections that the client has closed itself are ignored.
        conn: ConnId,
        /// The reason.
        why: Failure,
    },
    /// A whole frame has arrived, without its length prefix.
    Received {
        /// The connection.
        conn: ConnId,
        /// The frame.
        frame: Bytes,
    },
    /// A command of the user.
    Command(Command),
    /// The time returned by `next_wake` has come.
    Wake,
}

/// An effect that the caller must carry out.
#[derive(Debug)]
pub enum ClientEffect {
    /// Open a connection, and answer with `Connected` or `Disconnected`.
    Connect {
        /// The id of the connection. Never used twice.
        conn: ConnId,
        /// The address to connect to.
        addr: Address,
    },
    /// Send these chunks of bytes, in order.
    Send {
        /// The connection.
        conn: ConnId,
        /// The bytes.
        chunks: Vec<Bytes>,
    },
    /// Close a connection.
    Close {
        /// The connection.
        conn: ConnId,
    },
    /// Pass an event on to the user.
    Event(Event),
}

/// A command of the user. The user chooses each `tag`. The event that answers the command contains
/// the same tag.
#[derive(Debug)]
pub enum Command {
    /// Start a producer, or change the settings of a running one. Ignored while records are in
    /// progress.
    Producer(ProducerSettings),
    /// Write a record. Answered exactly once, by [`Event::Produced`].
    Produce {
        /// The tag of the answer.
        tag: u64,
        /// The record.
        record: NewRecord,
    },
    /// Write several records, which costs much less than a command for each. Each is answered
    /// exactly once, by [`Event::Produced`].
    ProduceMany {
        /// The tag of the first answer. The following records have the following tags.
        first_tag: u64,
        /// The records, in order.
        records: Vec<NewRecord>,
    },
    /// Send all waiting records at once, without waiting for `linger.ms`.
    Flush,
    /// Start a consumer, or change the settings of a running one.
    Consumer(ConsumerSettings),
    /// Read exactly these partitions from now on.
    Assign(Vec<(TopicPartition, Start)>),
    /// Continue reading a partition from another position.
    Seek(TopicPartition, Start),
    /// Fetch records. Each leader is asked once, and its records are delivered as
    /// [`Event::Records`]. Without a poll nothing is fetched, which gives the user back-pressure.
    Poll,
    /// Join a consumer group. The group then assigns partitions, and the consumer reads them.
    Join(MemberSettings),
    /// Mark all records of a partition below `next` as processed. The next commit includes them.
    Processed {
        /// The partition.
        partition: TopicPartition,
        /// The offset of the next record to process.
        next: Offset,
    },
    /// Commit the processed offsets now. Answered by [`Event::Committed`].
    Commit {
        /// The tag of the answer.
        tag: u64,
    },
    /// Leave the group, after a last commit if automatic commits are enabled. Answered by
    /// [`Event::Left`].
    Leave,
    /// Send a single request. Answered exactly once, by [`Event::Answered`].
    Call {
        /// The tag of the answer.
        tag: u64,
        /// The broker that must answer.
        target: Target,
        /// The request.
        request: wire::Request,
        /// The time limit in milliseconds, including retries.
        timeout_ms: i64,
    },
}

/// An event for the user.
#[derive(Debug)]
pub enum Event {
    /// The outcome of writing a record.
    Produced {
        /// The tag of the command.
        tag: u64,
        /// The outcome, with the record's offset if it was written.
        outcome: Outcome<Placed>,
    },
    /// Records of one partition, in order of their offsets.
    Records {
        /// The partition.
        partition: TopicPartition,
        /// The records. Empty if all fetched records lie below the position or are hidden from
        /// users.
        records: Vec<Fetched>,
        /// The offset from which the consumer continues.
        next: Offset,
        /// The high watermark, or the last stable offset if only committed records are read. `None`
        /// if the leader does not know it yet, as after an election.
        end: Option<Offset>,
    },
    /// The position of a partition has been looked up, and reading starts there.
    Positioned {
        /// The partition.
        partition: TopicPartition,
        /// The position.
        offset: Offset,
        /// The previous position, if it did not exist and was reset.
        instead_of: Option<Offset>,
    },
    /// A partition cannot be read. It is not retried until it is assigned or sought again.
    Unreadable {
        /// The partition.
        partition: TopicPartition,
        /// The reason.
        failure: Failure,
    },
    /// Reading a partition has failed several times in a row. It is retried.
    Delayed {
        /// The partition.
        partition: TopicPartition,
        /// The broker's last error.
        failure: Failure,
    },
    /// The group has assigned partitions to this member.
    Assigned(Assigned),
    /// The group has revoked partitions. Records that are not marked as processed by now go to
    /// other members.
    Revoked {
        /// The partitions.
        partitions: Vec<TopicPartition>,
        /// Whether the partitions are already lost. Other members may be reading them, and commits
        /// are refused.
        lost: bool,
    },
    /// The outcome of a commit.
    Committed {
        /// The tag of the command, or `None` for an automatic commit.
        tag: Option<u64>,
        /// The committed offsets, or the reason why they were not committed.
        outcome: Outcome<Vec<(TopicPartition, Offset)>>,
    },
    /// The member has left the group.
    Left,
    /// The member cannot continue, and must join again.
    Expelled(Failure),
    /// The answer to a single request.
    Answered {
        /// The tag of the command.
        tag: u64,
        /// The response, or the reason why there is none.
        result: Result<wire::Response, CallError>,
    },
    /// A broker has sent a response that is out of order or cannot be decoded. The client closes
    /// the connection and retries.
    Astray {
        /// The broker's address.
        addr: Address,
        /// The error message.
        why: String,
    },
    /// A broker cannot be reached. The client retries. A login that is refused before any broker is
    /// known is not reported here, but as the failure of the command that needed it.
    Unreachable {
        /// The broker's address.
        addr: Address,
        /// The error message.
        why: String,
    },
}

/// A partition, with its topic's name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicPartition {
    /// The topic's name.
    pub topic: Arc<str>,
    /// The partition's number.
    pub partition: i32,
}

impl TopicPartition {
    /// Returns this partition of this topic.
    pub fn new(topic: impl Into<Arc<str>>, partition: i32) -> TopicPartition {
        TopicPartition { topic: topic.into(), partition }
    }
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// A record to write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewRecord {
    /// The topic.
    pub topic: String,
    /// The partition, or `None` to let the partitioner choose.
    pub partition: Option<i32>,
    /// The key.
    pub key: Option<Bytes>,
    /// The value, or `None` for a tombstone.
    pub value: Option<Bytes>,
    /// The headers, in order. Keys may repeat.
    pub headers: Vec<RecordHeader>,
    /// The timestamp, which must not be negative. `None` stands for the time at which the client
    /// gets the record.
    pub timestamp: Option<Timestamp>,
}

/// A record read by the consumer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fetched {
    /// The record.
    pub record: Record,
    /// Whether the broker set the timestamp (LogAppendTime).
    pub append_time: bool,
    /// The epoch of the leader that appended it.
    pub leader_epoch: LeaderEpoch,
    /// Whether it was written in a transaction.
    pub is_transactional: bool,
}

/// The position from which to read a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// The first record in the log.
    Beginning,
    /// The end of the log. Only later records are read.
    End,
    /// This offset.
    Offset(Offset),
    /// The first record with this timestamp or a later one, or the end of the log if there is none.
    Time(Timestamp),
}

/// The broker that must answer a single request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// Any broker.
    Any,
    /// The controller, as metadata names it.
    Controller,
    /// This broker.
    Broker(BrokerId),
    /// The leader of a partition.
    Leader(TopicPartition),
    /// The coordinator of a consumer group.
    Group(String),
    /// The coordinator of a transactional id.
    Transactions(String),
}

/// The outcome of a write or a commit. Simulations record their histories from it.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome<T> {
    /// It has succeeded.
    Done(T),
    /// It has failed, and has no effect now or later.
    Failed(Failure),
    /// Its outcome is unknown: it may have succeeded, or may still succeed.
    Unknown(Failure),
}

/// The reason for a failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The broker's error code, or `NONE` if the failure occurred in the client or the network.
    pub code: ErrorCode,
    /// The error message.
    pub text: String,
    /// How the connection has failed, if that points to a setting.
    pub connection: Option<ConnectionFailure>,
}

/// A way in which a connection fails when the client's security settings do not fit the listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionFailure {
    /// The broker closed the connection without a response.
    ClosedByBroker,
    /// The TLS handshake or the SASL exchange broke off.
    Handshake,
    /// The broker refused the user or the password.
    LoginRefused,
}

impl Failure {
    /// Returns a failure with an error code and a message.
    pub fn new(code: ErrorCode, text: impl Into<String>) -> Failure {
        Failure { code, text: text.into(), connection: None }
    }

    /// Returns a failure in the client or the network.
    pub fn local(text: impl Into<String>) -> Failure {
        Failure::new(ErrorCode::NONE, text)
    }

    /// Returns a failure from a broker's error code. `what` names the object that has failed.
    pub fn broker(code: ErrorCode, what: impl fmt::Display) -> Failure {
        Failure::new(code, format!("{what}: {code}"))
    }

    /// Returns the failure for a partition that a topic with `count` partitions does not have.
    pub(crate) fn no_partition(of: &TopicPartition, count: i32) -> Failure {
        let TopicPartition { topic, partition } = of;
        Failure::local(format!(
            "topic {topic} has {count} partitions; there is no partition {partition}"
        ))
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// The position of a record that was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Placed {
    /// The partition.
    pub partition: TopicPartition,
    /// The record's offset, or `None` if the broker does not return it (acks=0, or a very late
    /// duplicate).
    pub offset: Option<Offset>,
    /// The record's timestamp. With LogAppendTime it is the broker's.
    pub timestamp: Timestamp,
}

/// The partitions that a group has assigned to this member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assigned {
    /// The generation of the group.
    pub generation: i32,
    /// The id of this member.
    pub member: String,
    /// The partitions, in order.
    pub partitions: Vec<TopicPartition>,
}

/// Why a single request has no response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The brokers do not support the request, or not with these fields. It was not sent.
    #[error("{0}")]
    Unsupported(String),
    /// The request was not sent, or was refused. It has had no effect.
    #[error("{0}")]
    Failed(Failure),
    /// The request was sent and its response is lost. It may have had an effect.
    #[error("{0} (the broker may have carried out the request)")]
    Unknown(Failure),
}
