//! The interface of the state machine: every input and every effect, on one screen.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quipu_base::caller::{Caller, Client, ReplyTo};
use quipu_base::config::listener_security::StoreConfigs;
use quipu_base::config::log_levels::LogLevels;
use quipu_base::config::remote::AccessKeys;
use quipu_base::security::quotas::Quotas;
use quipu_metadata::cluster::registered_broker::DirectoryId;
use quipu_metadata::quorum::conflict::Conflict;
use quipu_protocol::ids::{
    BrokerId, ConnId, LaneId, LoadId, LogDirId, LogId, LogRange, LookupId, Offset, TopicId,
    WriteSequence,
};
use quipu_protocol::record::Batch;
use quipu_protocol::record::check::{Refused, Rules};
use quipu_protocol::wire;
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_storage::compaction::progress::{CleanerError, CleanerOrder, Progress};
use quipu_storage::error::{LogDirFailure, ReadError};
use quipu_storage::ops::{Found, Lookup, StoreOp, Stored};
use quipu_storage::reader::Chunks;
use quipu_storage::remote::object::RemoteObject;
use quipu_storage::remote::orders::{RemoteOrder, RemoteOutcome};
use quipu_storage::remote::read::RemoteLookup;
use quipu_storage::remote::store::RemoteResult;

use crate::ends_order::{EndsOrder, SavedEnds};
use crate::log_line::LogLine;
use crate::peer::handshake::PeerIdentity;
use crate::peer::message::{Channel, PeerMessage};
use crate::share::dead_letters::{DeadLetterOrder, DeadLetters};
use crate::sweep_order::{SweepOrder, Swept};

/// An input of the state machine.
#[derive(Debug)]
pub enum Input {
    /// A client request. It is answered exactly once, by [`Effect::Reply`]; a produce request with
    /// acks=0 is never answered.
    Request {
        /// The address of the reply.
        to: Caller,
        /// The client.
        from: Arc<Client>,
        /// What an older version of the request means.
        version_flags: VersionFlags,
        /// The request.
        request: Request,
    },
    /// Another broker has begun a handshake with this one, or has answered its handshake. This
    /// input comes before any message of the same run.
    Greeted {
        /// The content of the handshake.
        by: PeerIdentity,
    },
    /// A message from another broker. It may arrive late, twice or never.
    Peer {
        /// The sender.
        from: BrokerId,
        /// The message.
        message: PeerMessage,
    },
    /// A lane has finished a round of disk operations.
    Stored {
        /// The lane.
        lane: LaneId,
        /// The result of the round. An error is final: the log directory has failed.
        result: Result<Stored, LogDirFailure>,
    },
    /// Batches that were read back for the state machine itself.
    Loaded {
        /// The load that [`Effect::Load`] named.
        load: LoadId,
        /// The batches, or why they cannot be read.
        result: Result<Vec<Batch>, ReadError>,
    },
    /// Batches that were read for a share group.
    Read {
        /// The read that [`Effect::Read`] named.
        load: LoadId,
        /// The batches and the aborted transactions among them, or why they cannot be read.
        result: Result<Chunks, ReadError>,
    },
    /// A batch for the dead-letter topic of a share group.
    DeadLettersBuilt {
        /// The order that [`Effect::BuildDeadLetters`] named.
        load: LoadId,
        /// The batch, or why its records cannot be read.
        result: Result<DeadLetters, ReadError>,
    },
    /// The result of an index lookup.
    Looked {
        /// The lookup that [`Effect::Look`] or [`Effect::RemoteLook`] named.
        lookup: LookupId,
        /// The match, if there is one, or why the index cannot be read.
        result: Result<Option<Found>, ReadError>,
    },
    /// Work in the remote storage has ended.
    RemoteDone {
        /// The job that [`Effect::Remote`] named.
        job: LoadId,
        /// What it has achieved, or why it has failed.
        result: RemoteResult<RemoteOutcome>,
    },
    /// The sweep that [`Effect::Sweep`] ordered has ended.
    Swept(Box<Swept>),
    /// The uploads that [`Effect::SaveEnds`] ordered have ended.
    EndsSaved(Box<SavedEnds>),
    /// The shell has tried to download a part of an object for a client.
    Downloaded {
        /// The object.
        object: Box<RemoteObject>,
        /// The first byte of the part.
        position: u64,
        /// Its size, or why it cannot be read.
        result: RemoteResult<usize>,
    },
    /// The cleaner has done the step that [`Effect::Clean`] ordered.
    Cleaned {
        /// The progress, or why the log cannot be compacted.
        result: Result<Progress, CleanerError>,
    },
    /// A connection found a damaged log when it read records for a client.
    Damaged {
        /// The log.
        log: LogId,
        /// A description of the damage, for people.
        why: String,
    },
    /// A connection could not read records for a client, because the disk has returned an error.
    Unreadable {
        /// The log.
        log: LogId,
        /// The error, for people.
        why: String,
    },
    /// A connection has closed. Its pending requests need no answer any more.
    Gone {
        /// The connection.
        conn: ConnId,
    },
    /// Another broker's address refuses connections, as when its process has died. This is only a
    /// hint: if it is wrong, that broker's next message corrects it.
    Absent {
        /// The broker.
        broker: BrokerId,
    },
    /// Another broker runs a release before 1.0.0, so no handshake with it succeeds.
    TooOld {
        /// The broker.
        broker: BrokerId,
    },
    /// An established link to another broker broke. This is a weaker hint than `Absent`: the link
    /// may be back at once.
    Unlinked {
        /// The broker.
        broker: BrokerId,
    },
    /// A message of another broker takes long, and its bytes keep arriving. Timeouts for it begin
    /// anew.
    Arriving {
        /// The broker.
        from: BrokerId,
        /// The connection.
        channel: Channel,
    },
    /// The moment that `next_wake` returned has come.
    Wake,
    /// Shut down in order: finish what is under way, write the clean checkpoint, then emit
    /// [`Effect::Stopped`].
    Stop,
}

/// An effect: what the state machine asks its shell to do.
#[derive(Debug)]
pub enum Effect {
    /// Answer a request. Replies to one connection may come in any order here; the connection sends
    /// them in request order.
    Reply {
        /// The request.
        to: Caller,
        /// The response. Its `throttle_time_ms` is also how long the connection is muted after
        /// sending it (KIP-219).
        response: wire::Response,
    },
    /// Close a connection, as after a failed produce request with acks=0.
    Close {
        /// The connection.
        conn: ConnId,
        /// The reason, for the log.
        reason: String,
    },
    /// Send a message to another broker. Delivery is not guaranteed.
    Send {
        /// The receiver.
        to: BrokerId,
        /// The message.
        message: PeerMessage,
    },
    /// Run a disk operation. The operations of a lane run in order; `Input::Stored` confirms them
    /// with this mark or a later one.
    Store {
        /// The lane.
        lane: LaneId,
        /// The operation's mark.
        mark: WriteSequence,
        /// The operation.
        op: StoreOp,
    },
    /// Run a disk operation on the files that a log has outside of its own directory: the copy that
    /// a move makes, or what one has left. In all else it is like [`Effect::Store`].
    StoreCopy {
        /// The lane.
        lane: LaneId,
        /// The operation's mark.
        mark: WriteSequence,
        /// The operation.
        op: StoreOp,
    },
    /// Read a log from this directory from now on. A broker with one directory does not emit it.
    Placed {
        /// The log.
        log: LogId,
        /// The directory, or `None` if the log is removed.
        dir: Option<LogDirId>,
    },
    /// Read batches back. Only durable batches are requested.
    Load {
        /// The id of the load.
        load: LoadId,
        /// The range of offsets to read.
        range: LogRange,
    },
    /// Read committed batches as for a consumer.
    Read {
        /// The id of the read.
        load: LoadId,
        /// The range of offsets to read.
        range: LogRange,
    },
    /// Run [`DeadLetterOrder::build`], which reads from disk.
    BuildDeadLetters {
        /// The id of the order.
        load: LoadId,
        /// The order.
        order: Box<DeadLetterOrder>,
    },
    /// Look up an offset in the time index of a log, for records below `below`.
    Look {
        /// The id of the lookup.
        lookup: LookupId,
        /// The log.
        log: LogId,
        /// The kind of lookup.
        what: Lookup,
        /// The exclusive upper bound of the offsets to return.
        below: Offset,
    },
    /// Look up an offset by timestamp in an object of the remote storage.
    RemoteLook {
        /// The id of the lookup.
        lookup: LookupId,
        /// The search.
        search: Box<RemoteLookup>,
    },
    /// Run [`RemoteOrder::run`], beside the lanes and the reads from disk.
    Remote {
        /// The id of the job.
        job: LoadId,
        /// The order.
        order: Box<RemoteOrder>,
    },
    /// Run `quipu_remote::sweep::run`, in the same way.
    Sweep(Box<SweepOrder>),
    /// Run `quipu_remote::ends::save`, in the same way.
    SaveEnds(Box<EndsOrder>),
    /// Use this access key and secret for the remote storage, or else those of the start.
    AccessKeys(Option<AccessKeys>),
    /// Let the cleaner of the log directory do one step, beside the lane. The next order follows
    /// after its answer.
    Clean(CleanerOrder),
    /// This broker belongs to this cluster, permanently: reject brokers of other clusters. A
    /// standalone broker does not emit it.
    Cluster(String),
    /// Send this directory and these runs in handshakes from now on, and reconnect all peer links.
    Identity {
        /// The id of the log directory.
        directory: DirectoryId,
        /// The incarnation of the current run.
        incarnation: u64,
        /// The runs in the directory that the cluster may know.
        runs: Vec<u64>,
    },
    /// Refuse brokers that support only older versions of the brokers' protocol: they cannot read
    /// the metadata.
    OldestProtocol(u16),
    /// Connect to the other brokers at these addresses (`host:port`) from now on: the voters in the
    /// configs and all registered brokers. At startup the peers are the voters alone. A standalone
    /// broker does not emit it.
    Peers(BTreeMap<BrokerId, String>),
    /// The voters have these addresses from now on. Brokers that join are told them.
    Voters(BTreeMap<BrokerId, String>),
    /// Check record batches on connections by these rules from now on.
    Rules(Arc<Rules>),
    /// Throttle connections by these quotas from now on. A client may use its quota of so much time
    /// at once.
    Quotas(Arc<Quotas>, Duration),
    /// Secure new connections with these keystores and truststores from now on, in place of those
    /// in the static configs. It comes once the metadata log is replayed, and whenever the broker's
    /// configs may have changed.
    ListenerStores(StoreConfigs),
    /// Log at these levels from now on.
    LogLevels(LogLevels),
    /// Report an event to logs, metrics and checkers. It changes nothing.
    Note(Note),
    /// Confirm `Input::Stop`: everything is on disk, and the process may exit.
    Stopped,
}

/// A request as the state machine receives it.
#[derive(Debug)]
pub enum Request {
    /// A produce request whose batches the connection has parsed and checked, outside the lock.
    Produce(Produce),
    /// A PushTelemetry request whose metrics the connection has decoded, outside the lock.
    Telemetry(Telemetry),
    /// Any other request (never `wire::Request::Produce` or `wire::Request::PushTelemetry`).
    Api(wire::Request),
}

/// The clients that must wait for the disk. Each level includes the one before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Backpressure {
    /// Producers wait, because they have their share of the disk's queue.
    Producers = 1,
    /// All clients wait that may cause a write, because the backlog has reached its bound.
    Writers = 2,
}

/// A produce request whose batches are checked.
#[derive(Debug)]
pub struct Produce {
    /// The transactional id, if the request has one.
    pub transactional_id: Option<String>,
    /// 0, 1 or -1 (all); anything else is refused.
    pub acks: i16,
    /// How long an acks=all request may wait.
    pub timeout_ms: i32,
    /// The size in bytes of the request's frame. Its batches keep the whole frame in memory.
    pub frame_bytes: usize,
    /// The topics, in the order of the request.
    pub topics: Vec<ProduceTopic>,
}

/// One topic of a produce request.
#[derive(Debug)]
pub struct ProduceTopic {
    /// The topic name. Empty in a request that names topics by id, until the state machine has
    /// looked it up.
    pub name: String,
    /// The topic id, in a request that names topics by id.
    pub id: Option<TopicId>,
    /// Each partition with its batch, or why the batch is refused.
    pub partitions: Vec<(i32, Result<Batch, Refused>)>,
}

/// A PushTelemetry request whose metrics are decoded.
#[derive(Debug)]
pub struct Telemetry {
    /// The id that the client has for its whole life.
    pub instance_id: [u8; 16],
    /// The subscription that it follows.
    pub subscription_id: i32,
    /// Whether the client is closing.
    pub is_last: bool,
    /// Its metrics, or why they are refused.
    pub metrics: Result<wire::otlp::Metrics, wire::ErrorCode>,
}

/// An event that the state machine reports.
#[derive(Clone, Debug, PartialEq)]
pub enum Note {
    /// The broker has loaded its state and answers clients from now on.
    Ready,
    /// A warning that the operator should read.
    Warn(LogLine),
    /// A warning that a partition was taken offline, because its leader lacks records that this
    /// broker knows to be committed.
    LeaderLacksCommitted(LogLine),
    /// A message that helps to investigate a problem.
    Info(LogLine),
    /// A message about a change of the quorum or its brokers. `Broker::quorum` and the metadata
    /// show the same change.
    ClusterChanged(LogLine),
    /// A line of the audit log: a change that a client has made, or what it was denied.
    Audit(LogLine),
    /// The high watermark of a log has advanced.
    Committed {
        /// The log.
        log: LogId,
        /// The new high watermark.
        high: Offset,
    },
    /// The log directory has failed. Nothing is acknowledged any more.
    DiskDead(String),
    /// The metadata logs of two brokers contradict each other. Nothing is acknowledged any more.
    QuorumConflict(Conflict),
    /// The broker refuses to run with the options that it was started with, for this reason.
    /// Nothing was changed.
    Refused(String),
}

impl Request {
    /// Returns the key of the request.
    pub fn key(&self) -> wire::ApiKey {
        match self {
            Request::Produce(_) => wire::ApiKey::Produce,
            Request::Telemetry(_) => wire::ApiKey::PushTelemetry,
            Request::Api(api) => api.key(),
        }
    }

    /// Returns the least back-pressure at which the connection of this request waits. Requests for
    /// the state of the cluster never do: clients and operators need them most when a disk hangs.
    pub fn waits_at(&self) -> Option<Backpressure> {
        use quipu_protocol::wire::Request::{
            DescribeCluster, DescribeConfigs, DescribeQuorum, Metadata,
        };

        match self {
            Request::Produce(_) => Some(Backpressure::Producers),
            Request::Api(
                Metadata(_) | DescribeCluster(_) | DescribeConfigs(_) | DescribeQuorum(_),
            )
            | Request::Telemetry(_) => None,
            Request::Api(_) => Some(Backpressure::Writers),
        }
    }
}

/// A request as it arrived.
#[derive(Debug)]
pub struct HeldRequest {
    /// The address of the response.
    pub to: ReplyTo,
    /// The client.
    pub from: Arc<Client>,
    /// What an older version of the request means.
    pub version_flags: VersionFlags,
    /// The request.
    pub request: Request,
}
