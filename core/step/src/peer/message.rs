//! The messages between brokers.

use std::ops::Range;

use quipu_base::balancer::plan::DiskUsage;
use quipu_base::caller::FormerUser;
use quipu_log::replica::isr::{NotChanged, Proposal};
use quipu_log::replica::messages::{
    FetchResult, Incarnation, ReplicaAnswer, ReplicaFetch, ReplicaFlushed,
};
use quipu_metadata::Metadata;
use quipu_metadata::cluster::broker_registration::RegistrationRequest;
use quipu_metadata::cluster::broker_settings::BrokerSettings;
use quipu_metadata::cluster::clock_check::ClockVerdict;
use quipu_metadata::cluster::compaction_watermarks::CompactedLog;
use quipu_metadata::cluster::default_replicas::{BY_CLUSTER_SIZE, DEFAULT_REPLICAS_LEVEL};
use quipu_metadata::cluster::features::FeatureLevel;
use quipu_metadata::cluster::heartbeats::{BrokerControlState, Heartbeat};
use quipu_metadata::cluster::log_comparison::LogReport;
use quipu_metadata::cluster::registered_broker::DirectoryId;
use quipu_metadata::cluster::remote::changes::RemoteProposal;
use quipu_metadata::cluster::remote::store_state::StoreChange;
use quipu_metadata::cluster::unassigned_logs::{Confirmation, Question};
use quipu_metadata::quorum::messages::{Body, Message, QuorumAnswer};
use quipu_metadata::quorum::recovery_messages::RecoveryMessage;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId};
use quipu_protocol::producer_state::ProducerTable;
use quipu_protocol::record::Batch;
use quipu_protocol::record::commit_link::CommitLink;
use quipu_protocol::time::{Instant, Timestamp};
use serde::{Deserialize, Serialize};

use crate::peer::request_details::RequestDetails;
use crate::share::snapshot::ShareStateRequest;

/// The size of the largest request or response that is forwarded, in bytes.
pub const LARGEST_FORWARDED: usize = 24 << 20;
/// The size of the largest one that shares its stream with heartbeats.
const LARGEST_ON_CONTROL: usize = 4_000_000;

/// A message from one broker to another. To add a variant, put it at the end, derive serde's traits
/// for its contents, skip its lists of record batches (`#[serde(skip)]`), and return these lists
/// from `lists`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum PeerMessage {
    /// A message of the metadata quorum.
    Quorum(Message),
    /// A message from a broker to the active controller.
    ToController(ToController),
    /// A message from the active controller to a broker.
    FromController(FromController),
    /// A follower's fetch.
    ReplicaFetch(ReplicaFetch),
    /// The leader's answer to a fetch.
    ReplicaAnswer(ReplicaAnswer<Carried>),
    /// A follower has synced more records to its disk.
    ReplicaFlushed(ReplicaFlushed),
    /// A broker's own request that the active controller must decide.
    Forward {
        /// The id of the forwarded request.
        id: ForwardId,
        /// The request frame, without its length.
        frame: Vec<u8>,
    },
    /// The answer to a forwarded request.
    Forwarded {
        /// The `correlation` of the forwarded request.
        correlation: u64,
        /// The result of the request.
        outcome: ForwardOutcome,
    },
    /// Tells the receiver that it runs on an older copy of its log directory: a later run of the
    /// same directory is known.
    OlderCopy {
        /// The id of the directory.
        directory: DirectoryId,
        /// The later run.
        incarnation: u64,
    },
    /// A request of Kafka's protocol from one broker to another.
    Request {
        /// The id of the request.
        id: RequestId,
        /// The request frame, without its length.
        frame: Vec<u8>,
    },
    /// The response to such a request.
    Response {
        /// The run in the id of the request.
        run: Incarnation,
        /// The number in the id of the request.
        number: u64,
        /// The response frame, without its length.
        frame: Vec<u8>,
    },
    /// A client's request that the active controller must decide.
    ForwardFor {
        /// The id of the forwarded request.
        id: ForwardId,
        /// The request frame, without its length.
        frame: Vec<u8>,
        /// The client.
        origin: Origin,
    },
    /// A request to the share coordinator. The frame of its `Response` is the verdict as postcard.
    ShareState {
        /// The id of the request.
        id: RequestId,
        /// The share group.
        group: String,
        /// The request.
        question: ShareStateRequest,
    },
    /// `ForwardFor` of a client whose user has a former name.
    ForwardForRenamed {
        /// The id of the forwarded request.
        id: ForwardId,
        /// The request frame, without its length.
        frame: Vec<u8>,
        /// The client.
        origin: Origin,
        /// The name that earlier releases gave the client's certificate.
        former_user: FormerUser,
    },
    /// A batch for a dead-letter topic, to the leader of its partition. The frame of its `Response`
    /// is that of Produce.
    DeadLetters {
        /// The id of the request.
        id: RequestId,
        /// The partition of the dead-letter topic.
        log: LogId,
        /// The batch.
        records: Carried,
    },
    /// The share coordinator's reminder to the leader of a partition: records wait for a group's
    /// dead-letter topic.
    DeadLettersWait {
        /// The share group.
        group: String,
        /// The partition.
        log: LogId,
    },
    /// Where the leader of the metadata quorum is, for a broker that has fetched from another voter.
    /// Its metadata may be older than that leader's registration.
    LeaderAddress {
        /// The leader.
        leader: BrokerId,
        /// Its address for other brokers.
        address: String,
    },
    /// `ReplicaAnswer` that restarts tiered logs, with the producers of the records that the follower
    /// does not copy.
    AnswerWithProducers {
        /// The answer.
        answer: ReplicaAnswer<Carried>,
        /// The producers of those logs, at the offsets where they restart.
        producers: Vec<(LogId, ProducerTable)>,
    },
    /// `Request` with the commit markers of a transaction that is copied for a restore.
    LinkedMarkers {
        /// The id of the request.
        id: RequestId,
        /// The frame of WriteTxnMarkers, without its length.
        frame: Vec<u8>,
        /// What the marker of each partition names.
        links: Vec<(LogId, CommitLink)>,
    },
    /// A message about the recovery of the quorum.
    Recovery(RecoveryMessage),
    /// `LinkedMarkers` of a producer from before a recovery, below feature level 15.
    DoubtedMarkers {
        /// The id of the request.
        id: RequestId,
        /// The frame of WriteTxnMarkers, without its length.
        frame: Vec<u8>,
        /// What the marker of each partition names.
        links: Vec<(LogId, CommitLink)>,
        /// The time from the transaction's start to its decision. Only 1.0.0 reads it.
        lasted: Option<Range<Timestamp>>,
    },
    /// `Request` with details.
    DetailedRequest {
        /// The id of the request.
        id: RequestId,
        /// The request frame, without its length.
        frame: Vec<u8>,
        /// The details.
        details: RequestDetails,
    },
    /// A former replica asks an assigned one whether it may remove its logs of these partitions.
    /// The message has the sender's run, and the time of its clock.
    MayRemove(Incarnation, Instant, Vec<Question>),
    /// The answer to the `MayRemove` of this run and time. It leaves out what is not confirmed yet.
    Confirmations(Incarnation, Instant, Vec<Confirmation>),
}

/// The client of a forwarded request. The controller applies its ACLs and quotas.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// Its user, if it has authenticated.
    pub user: Option<String>,
    /// Whether it has done so with a delegation token.
    pub has_token: bool,
    /// Its address.
    pub host: String,
    /// Whether its version of the request knows THROTTLING_QUOTA_EXCEEDED. The frame has the newest
    /// version.
    pub refuses_mutations: bool,
    /// The former name of its user. Only `ForwardForRenamed` sends it.
    #[serde(skip)]
    pub former_user: Option<FormerUser>,
}

/// The id of a request from one broker to another. It also shows whether the request arrives too
/// late.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestId {
    /// The run of the broker that sends the request.
    pub run: Incarnation,
    /// The number of the request in that run.
    pub number: u64,
    /// The broker no longer waits for requests with a smaller number.
    pub settled: u64,
}

/// The id of a forwarded request. It also shows whether a request arrives too late.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForwardId {
    /// The epoch of the metadata quorum. Only the leader of this epoch may decide the request.
    pub epoch: LeaderEpoch,
    /// The run of the broker that forwards the request.
    pub run: Incarnation,
    /// The number of the request in that run.
    pub correlation: u64,
    /// The broker no longer waits for requests with a smaller number.
    pub settled: u64,
}

/// The result of a forwarded request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ForwardOutcome {
    /// The response frame, without its length.
    Answer(Vec<u8>),
    /// The receiver is not the active controller, or no longer. The request must be sent to another
    /// broker.
    NotController,
    /// No broker will be able to answer, for this reason.
    Unanswerable(String),
}

/// A message from a broker to the active controller.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ToController {
    /// The broker asks to be registered.
    Register(RegistrationRequest),
    /// A heartbeat without a report. Only 1.0.0 sends it, while it knows no active controller.
    Heartbeat(Heartbeat),
    /// The broker needs a block of producer ids.
    ProducerIds(Incarnation),
    /// The broker leads these partitions and proposes new sets of in-sync replicas.
    Isr(Incarnation, Vec<(LogId, Proposal)>),
    /// Clients have asked for topics that do not exist and are created on first use.
    Topics(Vec<String>),
    /// The broker's logs of these partitions are damaged, in these leader epochs, and other
    /// replicas have intact copies. The broker asks not to be their leader or an in-sync replica
    /// any more.
    Damaged(Incarnation, Vec<(LogId, LeaderEpoch)>),
    /// A heartbeat with the broker's state.
    Report(Heartbeat, Report),
    /// `Topics` for a dedicated controller. As in Kafka, the sender's configs shape the topics.
    ShapedTopics(Vec<String>, TopicShape),
    /// The broker asks for a lease on its ACLs, from this time of its clock.
    Lease(Incarnation, Instant),
    /// The broker's logs of partitions without a leader.
    Logs(Incarnation, Vec<LogReport>),
    /// The broker asks that other in-sync replicas lead its partitions.
    HandOver(Incarnation, HandOver),
    /// The broker has compacted these logs beyond their compaction watermarks.
    Compacted(Incarnation, Vec<CompactedLog>),
    /// The broker finds no room to append to these logs, which it follows, and asks to leave their
    /// ISRs.
    NoRoom(Incarnation, Vec<LogId>),
    /// A share group needs this dead-letter topic, which does not exist.
    DeadLetterTopic(String, TopicShape),
    /// A part of the report that the balancer has asked for.
    Usage(UsageReport),
    /// The broker proposes changes of remote logs that it leads. Without any, it asks only that the
    /// cluster draws its id for the store.
    Remote(Vec<RemoteProposal>),
    /// No broker sends this. It keeps the numbers of the variants after it.
    Unused,
    /// The broker's settings. They precede its request to be registered.
    Settings(Incarnation, Box<BrokerSettings>),
    /// The broker has read these logs without damage, each in this partition epoch.
    Intact(Incarnation, Vec<(LogId, i32)>),
    /// What the next part of a report for the balancer lacks.
    Trouble(TroubleReport),
    /// The broker proposes a change of the cluster's standing in its store.
    Store(Box<StoreChange>),
}

/// The replicas of a broker that the balancer must heal, or cannot wait for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TroubleReport {
    /// The time in the request.
    pub asked_at: Instant,
    /// Whether a log directory is offline.
    pub has_offline_dir: bool,
    /// The logs in offline directories.
    pub offline: Vec<LogId>,
    /// The logs that it leads whose reassignment makes no progress, each with the replica that it
    /// waits for.
    pub stalled: Vec<(LogId, BrokerId)>,
    /// The disk with the most free space, if there are several. No replica can span two.
    pub roomiest: Option<DiskUsage>,
}

/// The sizes of some logs that a broker leads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsageReport {
    /// The time in the request.
    pub asked_at: Instant,
    /// The bytes of each log.
    pub sizes: Vec<(LogId, u64)>,
    /// The broker's disks. Only the last part of a report has them.
    pub disk: Option<DiskUsage>,
}

/// Why a broker asks that other replicas lead.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HandOver {
    /// Its disk is below its reserve, so it refuses writes to all partitions.
    DiskFull,
    /// It keeps failing to read or write these logs.
    Failing(Vec<LogId>),
}

/// The size of a topic that is created on first use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicShape {
    /// `num.partitions`.
    pub partitions: i32,
    /// `default.replication.factor`.
    pub factor: i16,
}

/// The state that a broker reports with each heartbeat.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The newest feature level that the broker supports.
    pub supports: FeatureLevel,
    /// The broker ids in its `quipu.voters`. Empty if it has `quipu.join` instead.
    pub voters: Vec<BrokerId>,
    /// Its wall clock time.
    pub clock: Timestamp,
    /// The newest mark in its log directory.
    pub mark: u64,
}

/// A message from the active controller to a broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FromController {
    /// The broker cannot be registered, for this reason.
    NotRegistered(String),
    /// The answer to a heartbeat. Without a standing, this run of the broker is not registered.
    Standing(Incarnation, Option<BrokerControlState>),
    /// The broker's ISR proposals for these partition epochs were not applied.
    NotChanged(Incarnation, Vec<(LogId, i32, NotChanged)>),
    /// The result of comparing the broker's wall clock with those of the other brokers, and what
    /// the clock showed in the report that it is about.
    Clock(Incarnation, ClockVerdict, Timestamp),
    /// The balancer asks for the sizes of logs and disks, at this time of its clock.
    ReportUsage(Instant),
}

/// Record batches in a message. Their bytes follow the header.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Carried {
    /// The batches.
    #[serde(skip)]
    pub batches: Vec<Batch>,
}

impl AsRef<[Batch]> for Carried {
    fn as_ref(&self) -> &[Batch] {
        &self.batches
    }
}

/// One of the two streams from one broker to another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Channel {
    /// Heartbeats, votes, metadata, fetches and all other short messages.
    #[default]
    Control,
    /// The answers in a follower's window. No other message waits behind them.
    Records,
}

impl PeerMessage {
    /// Returns the stream that carries this message.
    pub fn channel(&self) -> Channel {
        match self {
            PeerMessage::ReplicaAnswer(answer)
            | PeerMessage::AnswerWithProducers { answer, .. }
                if answer.number.is_some() =>
            {
                Channel::Records
            }
            // Heartbeats must not wait behind it.
            _ if self.forwarded_bytes() > LARGEST_ON_CONTROL => Channel::Records,
            _ => Channel::Control,
        }
    }

    /// Returns the size of the client's request or response in this message, or 0.
    fn forwarded_bytes(&self) -> usize {
        match self {
            PeerMessage::Forward { frame, .. }
            | PeerMessage::ForwardFor { frame, .. }
            | PeerMessage::ForwardForRenamed { frame, .. }
            | PeerMessage::Forwarded { outcome: ForwardOutcome::Answer(frame), .. } => frame.len(),
            _ => 0,
        }
    }

    /// Returns the lists of record batches in the message, in the order in which they follow the
    /// header.
    pub(super) fn lists(&mut self) -> Vec<&mut Vec<Batch>> {
        match self {
            PeerMessage::Quorum(message) => match &mut message.body {
                Body::Answer(QuorumAnswer::Records { batches, .. }) => vec![batches],
                Body::Answer(
                    QuorumAnswer::Vote { .. }
                    | QuorumAnswer::Diverging(_)
                    | QuorumAnswer::Refused { .. }
                    | QuorumAnswer::Heard
                    | QuorumAnswer::Snapshot(_)
                    | QuorumAnswer::Piece(_),
                )
                | Body::Question(_)
                | Body::Flushed(_) => Vec::new(),
            },
            PeerMessage::ReplicaAnswer(answer)
            | PeerMessage::AnswerWithProducers { answer, .. } => {
                let lists =
                    answer.partitions.iter_mut().filter_map(|(_, partition)| match &mut partition
                        .news
                    {
                        FetchResult::Records { records, .. } => Some(&mut records.batches),
                        FetchResult::Diverging(_)
                        | FetchResult::Restart(_)
                        | FetchResult::Refused(_) => None,
                    });

                lists.collect()
            }
            PeerMessage::DeadLetters { records, .. } => vec![&mut records.batches],
            PeerMessage::ToController(_)
            | PeerMessage::FromController(_)
            | PeerMessage::DeadLettersWait { .. }
            | PeerMessage::ReplicaFetch(_)
            | PeerMessage::ReplicaFlushed(_)
            | PeerMessage::Forward { .. }
            | PeerMessage::Forwarded { .. }
            | PeerMessage::LeaderAddress { .. }
            | PeerMessage::OlderCopy { .. }
            | PeerMessage::ForwardFor { .. }
            | PeerMessage::ForwardForRenamed { .. }
            | PeerMessage::ShareState { .. }
            | PeerMessage::Request { .. }
            | PeerMessage::LinkedMarkers { .. }
            | PeerMessage::DoubtedMarkers { .. }
            | PeerMessage::DetailedRequest { .. }
            | PeerMessage::MayRemove(..)
            | PeerMessage::Confirmations(..)
            | PeerMessage::Recovery(_)
            | PeerMessage::Response { .. } => Vec::new(),
        }
    }
}

/// The most topics that one broker may request at once for its clients.
pub const TOPICS_AT_ONCE: usize = 1000;

/// How often a broker repeats its request for a hand-over, in milliseconds.
pub const HAND_OVER_REPEAT_MS: i64 = 1_000;

impl TopicShape {
    /// Returns the shape that a broker's configs give a topic on first use.
    pub fn of(metadata: &Metadata) -> TopicShape {
        let image = metadata.image();

        // A controller of the previous release needs a number.
        let factor = match metadata.config().default_replication_factor {
            Some(configured) => configured,
            None if image.level() >= DEFAULT_REPLICAS_LEVEL => BY_CLUSTER_SIZE,
            None => image.default_factor() as i16,
        };
        TopicShape { partitions: metadata.config().num_partitions, factor }
    }
}
