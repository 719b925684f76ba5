//! The errors of admin operations.

mod missing;
mod quorum;
mod reassignment;

use quipu_base::topic_names::TRANSACTION_STATE;
use quipu_client::ConnectionFailure;
use quipu_client::{Address, CallError, Failure, TopicPartition};
use quipu_protocol::wire::messages::describe_producers::ProducerState;
use quipu_protocol::wire::{ApiKey, ErrorCode};

pub use self::missing::Missing;
pub use self::quorum::QuorumError;
pub use self::reassignment::ReassignmentError;
use quipu_base::text::{counted, list};

/// An error code in a broker's response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{code}: {}", self.text())]
pub struct BrokerError {
    /// The error code.
    pub code: ErrorCode,
    /// The broker's message. Without one, the usual message of the code is shown.
    pub message: Option<String>,
}

impl BrokerError {
    /// Returns the error for a code and the message beside it.
    pub fn new(code: ErrorCode, message: Option<&str>) -> BrokerError {
        BrokerError { code, message: message.map(str::to_owned) }
    }

    fn text(&self) -> &str {
        self.message.as_deref().filter(|text| !text.is_empty()).unwrap_or(self.code.message())
    }

    /// Returns whether the user lacks an ACL.
    pub fn is_denial(&self) -> bool {
        self.code.is_denial()
    }

    /// Fails with the error of a response, if it has one.
    pub fn check(code: ErrorCode, message: Option<&str>) -> Result<(), BrokerError> {
        if code.is_err() { Err(BrokerError::new(code, message)) } else { Ok(()) }
    }
}

/// The result of an operation on several objects or brokers, of which some may fail.
#[derive(Debug)]
#[must_use]
pub struct Partial<T> {
    /// What has succeeded.
    pub values: Vec<T>,
    /// Why the rest has failed.
    pub failures: Vec<AdminError>,
}

impl<T> Partial<T> {
    /// Returns the values if nothing has failed.
    pub fn into_result(self) -> Result<Vec<T>, AdminError> {
        AdminError::check_all(self.failures).map(|()| self.values)
    }
}

impl<T> Default for Partial<T> {
    fn default() -> Partial<T> {
        Partial { values: Vec::new(), failures: Vec::new() }
    }
}

/// The reason why an operation has failed. Some messages name the command or the flag that helps.
#[derive(Debug, thiserror::Error)]
pub enum AdminError {
    /// A request has got no response.
    #[error("{}{}", .0, hint(.0))]
    Unanswered(#[from] CallError),

    /// A request has got no response, although a broker of the cluster has answered another one.
    #[error("{0} (a broker of the cluster is down or hangs; `quipu cluster health` tells more)")]
    BrokerDown(CallError),

    /// The active controller has not answered, although a broker has answered another request.
    #[error(
        "{0} (no active controller has answered. There is none without a majority of the voters; \
         `quipu cluster health` tells more. A change that was sent may still be made)"
    )]
    NoController(CallError),

    /// A broker seems to run, but holds its requests back.
    #[error(
        "{address} accepts connections, but has not answered in time. A broker does that while it \
         waits for the metadata quorum, which needs a majority of the voters, and all of them in \
         a new cluster: start those that are down. If all run, their logs say what they wait for. \
         It may also be reading its logs, or be overloaded; its own log says which"
    )]
    NotServing {
        /// The address of the broker.
        address: Address,
    },

    /// The broker has refused a whole request.
    #[error(transparent)]
    Refused(#[from] BrokerError),

    /// The broker has refused to send metadata.
    #[error("metadata: {0}")]
    Metadata(BrokerError),

    /// A request to one broker, or about one, has failed.
    #[error("broker {broker}: {cause}")]
    AtBroker {
        /// The id of the broker.
        broker: i32,
        /// The cause.
        cause: Box<AdminError>,
    },

    /// The response belongs to another request.
    #[error("the broker sent an unexpected response: {api}")]
    UnexpectedResponse {
        /// The type of the response.
        api: ApiKey,
    },

    /// The response lacks what was requested.
    #[error("the broker's response does not contain {0}")]
    Incomplete(Missing),

    /// An operation has failed for several objects or brokers.
    #[error("{}", joined(.0))]
    Several(Vec<AdminError>),

    /// The voters cannot change, because the quorum cannot be described.
    #[error("the metadata quorum is not known: {0}")]
    QuorumUnknown(QuorumError),

    /// A topic that was requested by its name does not exist.
    #[error(
        "topic {topic} does not exist; `quipu topic list` lists all topics, `quipu topic create \
         {topic}` creates it"
    )]
    TopicNotFound {
        /// The name of the topic.
        topic: String,
    },

    /// A topic whose partitions were chosen does not exist.
    #[error("topic {topic} does not exist; `quipu topic list` lists all topics")]
    TopicNotListed {
        /// The name of the topic.
        topic: String,
    },

    /// The broker has refused a request about a topic.
    #[error("topic {topic}: {cause}")]
    Topic {
        /// The name of the topic.
        topic: String,
        /// The cause.
        cause: BrokerError,
    },

    /// The broker has refused to send the configs of a topic.
    #[error(
        "configs of topic {topic}: {cause}{}",
        needed_acl(.cause, "DescribeConfigs on the topic")
    )]
    TopicConfigs {
        /// The name of the topic.
        topic: String,
        /// The cause.
        cause: BrokerError,
    },

    /// A topic has no partition with this number.
    #[error("topic {topic} has no partition {partition}")]
    PartitionNotFound {
        /// The name of the topic.
        topic: String,
        /// The partition.
        partition: i32,
    },

    /// The broker has refused a request about a partition.
    #[error("{partition}: {cause}")]
    Partition {
        /// The partition.
        partition: TopicPartition,
        /// The cause.
        cause: BrokerError,
    },

    /// The offsets of a partition are unknown without its leader.
    #[error("partition {partition} of {topic} has no leader now")]
    NoLeader {
        /// The name of the topic.
        topic: String,
        /// The partition.
        partition: i32,
    },

    /// The leader has refused to send the offsets of a partition.
    #[error("offsets of {partition}: {cause}{}", needed_acl(.cause, "Describe on the topic"))]
    Offsets {
        /// The partition.
        partition: TopicPartition,
        /// The cause.
        cause: BrokerError,
    },

    /// Records cannot be deleted up to an offset that the partition has not reached.
    #[error("{partition} ends at offset {end}, before {offset}; nothing was deleted")]
    BeyondEnd {
        /// The partition.
        partition: TopicPartition,
        /// The offset that was asked for.
        offset: i64,
        /// The high watermark.
        end: i64,
    },

    /// A record that a deletion by time would remove may be new.
    #[error(
        "{partition}: the age of the record at offset {offset} is unknown, since its timestamp \
         {timestamp} is no time in milliseconds. Nothing was deleted; name an offset instead of a time"
    )]
    UnknownAge {
        /// The partition.
        partition: TopicPartition,
        /// The offset of the record.
        offset: i64,
        /// Its timestamp, or -1.
        timestamp: i64,
    },

    /// The leader has refused to send the last record that a deletion by time would remove.
    #[error(
        "{partition}: cannot check the age of its records, so nothing was deleted: {cause}{}",
        needed_acl(.cause, "Read on the topic")
    )]
    AgeUnread {
        /// The partition.
        partition: TopicPartition,
        /// The cause.
        cause: BrokerError,
    },

    /// Records cannot be deleted from a topic that is only compacted.
    #[error(
        "topic {topic} has cleanup.policy={policy}; records can be deleted only if that includes \
         delete"
    )]
    NotDeletable {
        /// The name of the topic.
        topic: String,
        /// Its `cleanup.policy`.
        policy: String,
    },

    /// An internal topic cannot get more partitions.
    #[error(
        "topic {topic} is internal: with more partitions, the cluster would no longer find its \
         groups and transactions"
    )]
    InternalPartitions {
        /// The name of the topic.
        topic: String,
    },

    /// A broker cannot be unregistered while a partition depends on it.
    #[error(
        "broker {broker} is running, and no other replica has all committed records of \
         {partition}; run `quipu cluster reassign --from {broker} --wait` first"
    )]
    OnlyHolder {
        /// The id of the broker.
        broker: i32,
        /// One of these partitions.
        partition: TopicPartition,
    },

    /// The metadata would have no voter left.
    #[error(
        "broker {broker} has the last vote, and no running broker can take it over; add a broker"
    )]
    LastVoter {
        /// The id of the broker.
        broker: i32,
    },

    /// The cluster does not report the status of a balancer.
    #[error(
        "this cluster has no balancer that this command knows: it is not Quipu, or not all of \
         its brokers are upgraded yet. `quipu cluster reassign` moves replicas in any cluster"
    )]
    NoBalancer,

    /// A group has neither members nor offsets.
    #[error("group {group} does not exist; `quipu group list` lists all groups")]
    GroupNotFound {
        /// The id of the group.
        group: String,
    },

    /// The coordinator has refused a request about a group.
    #[error("group {group}: {cause}")]
    Group {
        /// The id of the group.
        group: String,
        /// The cause.
        cause: BrokerError,
    },

    /// The coordinator has refused to send the committed offsets.
    #[error("offsets of group {group}: {cause}")]
    GroupOffsets {
        /// The id of the group.
        group: String,
        /// The cause.
        cause: BrokerError,
    },

    /// A group with members cannot be deleted.
    #[error(
        "group {group} has members: stop them first; `quipu group describe {group}` shows them"
    )]
    GroupNotEmpty {
        /// The id of the group.
        group: String,
    },

    /// The offsets of a group with members cannot be reset.
    #[error(
        "group {group} has {}, which would overwrite the new offsets: stop all members first",
        counted(.members, "member")
    )]
    GroupActive {
        /// The id of the group.
        group: String,
        /// The number of members.
        members: usize,
        /// The state of the group.
        state: String,
    },

    /// The coordinator is not Quipu.
    #[error("this broker keeps no history of groups; see its log")]
    NoHistory,

    /// A shift needs a committed offset to start from.
    #[error("{partition} has no committed offset to shift")]
    NothingToShift {
        /// The partition.
        partition: TopicPartition,
    },

    /// The coordinator has refused to commit an offset.
    #[error("partition {partition}: {cause}")]
    Commit {
        /// The partition.
        partition: i32,
        /// The cause.
        cause: BrokerError,
    },

    /// A broker cannot both lose and get replicas.
    #[error("--from and --to both name broker {broker}")]
    SourceIsDestination {
        /// The id of the broker.
        broker: i32,
    },

    /// A plan cannot be carried out, or a replica does not move between directories.
    #[error(transparent)]
    Reassignment(#[from] ReassignmentError),

    /// A broker that is to get replicas does not run.
    #[error("--to: broker {broker} is not running; brokers {} are", list(.running))]
    BrokerNotRunning {
        /// The id of the broker.
        broker: i32,
        /// The ids of the running brokers.
        running: Vec<i32>,
    },

    /// A broker that was named takes no new replicas.
    #[error(
        "--to: broker {broker} is cordoned and takes no new replicas; leave it out, or remove its \
         cordoned.log.dirs"
    )]
    BrokerCordoned {
        /// The id of the broker.
        broker: i32,
    },

    /// There are fewer brokers than replicas.
    #[error(
        "{topic}-{partition} cannot have {} on these brokers: {}. Name more \
         brokers with --to, or fewer replicas with --replication-factor",
        counted(.wanted, "replica"),
        if .brokers.is_empty() { "none".into() } else { list(.brokers) }
    )]
    TooFewBrokers {
        /// The name of the topic.
        topic: String,
        /// The partition.
        partition: i32,
        /// The number of replicas that was asked for.
        wanted: usize,
        /// The ids of the brokers.
        brokers: Vec<i32>,
    },

    /// Replicas cannot be placed, and cordoned brokers may be the reason.
    #[error("{cause}. These brokers are cordoned (cordoned.log.dirs): {}", list(.brokers))]
    WithCordons {
        /// The cause.
        cause: Box<AdminError>,
        /// The ids of the brokers.
        brokers: Vec<i32>,
    },

    /// A reassignment has ended with other replicas than the requested ones.
    #[error(
        "{topic}-{partition} does not have the replicas {}: the reassignment was cancelled or \
         replaced",
        list(.replicas)
    )]
    ReassignmentReplaced {
        /// The name of the topic.
        topic: String,
        /// The partition.
        partition: i32,
        /// The ids of the replicas.
        replicas: Vec<i32>,
    },

    /// No coordinator knows a transactional id.
    #[error("transactional id {id} does not exist, or has expired; `quipu txn list` lists all")]
    TransactionNotFound {
        /// The transactional id.
        id: String,
    },

    /// The coordinator has refused a request about a transaction.
    #[error("transactional id {id}: {cause}")]
    Transaction {
        /// The transactional id.
        id: String,
        /// The cause.
        cause: BrokerError,
    },

    /// Some transactions have no coordinator now.
    #[error(
        "there is no leader for {} of {TRANSACTION_STATE}, so some transactions are unknown",
        counted(.count, "partition")
    )]
    TransactionsUnknown {
        /// The number of partitions without a leader.
        count: usize,
    },

    /// The answers of the coordinators do not count.
    #[error("the brokers do not agree on the leaders of the partition and of {TRANSACTION_STATE}")]
    LeadersChange,

    /// The leader has refused to describe the producers of a partition.
    #[error("producers of {partition}: {cause}")]
    Producers {
        /// The partition.
        partition: TopicPartition,
        /// The cause.
        cause: BrokerError,
    },

    /// A partition has no transaction to end.
    #[error("no transaction is open in {partition}")]
    NoOpenTransaction {
        /// The partition.
        partition: TopicPartition,
    },

    /// No open transaction begins at the given offset.
    #[error(
        "{}; the open transactions of {partition} begin at {}",
        wrong_start(.start_offset),
        starts(.open)
    )]
    NoTransactionAt {
        /// The partition.
        partition: TopicPartition,
        /// The offset that was asked for.
        start_offset: Option<i64>,
        /// The producers that have an open transaction there.
        open: Vec<ProducerState>,
    },

    /// Whether a transaction hangs cannot be found out.
    #[error(
        "a coordinator that did not answer may still run the transaction, so try again once its \
         broker is back. If it must be aborted now, use `quipu txn abort --force`"
    )]
    MayStillRun,

    /// The user may not see whether a transaction hangs.
    #[error(
        "a coordinator may still run the transaction. To find out, this user needs an ACL for \
         Describe on its transactional id"
    )]
    MayRunUnseen,

    /// A coordinator still runs the transaction.
    #[error(
        "the transaction does not hang: its producer can still end it, and the coordinator aborts \
         it after its timeout of {timeout_s} s; `quipu txn describe {id}` shows it. `quipu txn \
         abort --force` aborts it in {partition} alone"
    )]
    NotHanging {
        /// The timeout of the transaction, in seconds.
        timeout_s: f64,
        /// The transactional id.
        id: String,
        /// The partition.
        partition: TopicPartition,
    },

    /// A producer epoch does not fit into a marker.
    #[error("the broker sent an invalid producer epoch: {epoch}")]
    InvalidProducerEpoch {
        /// The epoch that the broker has sent.
        epoch: i32,
    },

    /// The marker cannot be written for now.
    #[error("{partition}: {cause} Run the command again")]
    AbortInterrupted {
        /// The partition.
        partition: TopicPartition,
        /// The cause.
        cause: BrokerError,
    },

    /// The transaction has ended before the operator's marker.
    #[error("the transaction in {partition} has just ended by itself; nothing was changed")]
    TransactionEnded {
        /// The partition.
        partition: TopicPartition,
    },

    /// The value of a quota is not a number.
    #[error("{key} must be a number without a unit")]
    QuotaNotANumber {
        /// The name of the quota.
        key: String,
    },

    /// An ACL is malformed.
    #[error("{reason}")]
    InvalidAcl {
        /// The message of the check in `quipu-core`.
        reason: String,
    },

    /// An entity is malformed, or has no such quota.
    #[error("{reason}")]
    InvalidQuota {
        /// The message of the check in `quipu-core`.
        reason: String,
    },

    /// The name of a user or the number of iterations is not allowed.
    #[error("{reason}")]
    InvalidCredential {
        /// The message of the check in `quipu-core`.
        reason: String,
    },

    /// A password must not be empty.
    #[error("the password is empty")]
    EmptyPassword,

    /// The system gives no random bytes for a salt.
    #[error("cannot get random bytes")]
    NoRandomBytes,
}

impl AdminError {
    /// Returns whether a broker has refused the user or the password.
    pub fn is_login_refused(&self) -> bool {
        let AdminError::Unanswered(CallError::Failed(failure)) = self else { return false };
        failure.connection == Some(ConnectionFailure::LoginRefused)
    }

    /// Returns whether the user lacks an ACL for the operation.
    pub fn is_denial(&self) -> bool {
        match self {
            AdminError::Unanswered(CallError::Failed(failure))
            | AdminError::BrokerDown(CallError::Failed(failure)) => failure.code.is_denial(),
            AdminError::Refused(cause)
            | AdminError::Metadata(cause)
            | AdminError::Topic { cause, .. }
            | AdminError::TopicConfigs { cause, .. }
            | AdminError::Partition { cause, .. }
            | AdminError::Offsets { cause, .. }
            | AdminError::AgeUnread { cause, .. }
            | AdminError::Group { cause, .. }
            | AdminError::GroupOffsets { cause, .. }
            | AdminError::Commit { cause, .. }
            | AdminError::Transaction { cause, .. }
            | AdminError::Producers { cause, .. } => cause.is_denial(),
            AdminError::AtBroker { cause, .. } => cause.is_denial(),
            AdminError::Several(errors) => errors.iter().any(AdminError::is_denial),
            _ => false,
        }
    }

    /// Fails with all of these errors, if there are any.
    pub(crate) fn check_all(errors: Vec<AdminError>) -> Result<(), AdminError> {
        if errors.is_empty() { Ok(()) } else { Err(AdminError::Several(errors)) }
    }
}

/// Fails with the error of a response, if it has one.
pub(crate) fn accepted(code: ErrorCode, message: &Option<String>) -> Result<(), AdminError> {
    Ok(BrokerError::check(code, message.as_deref())?)
}

/// Returns the likely remedy for a request without a response.
fn hint(error: &CallError) -> &'static str {
    let CallError::Failed(Failure { code, connection, .. }) = error else { return "" };

    match connection {
        Some(ConnectionFailure::ClosedByBroker) => {
            " (does this listener want TLS or SASL? see --command-config. A broker also closes \
             connections beyond its limits, and while it has no controller; its log says why)"
        }
        Some(ConnectionFailure::Handshake) => {
            " (check security.protocol and ssl.truststore.location in --command-config)"
        }
        Some(ConnectionFailure::LoginRefused) => {
            " (check the user and the password, and sasl.mechanism, in --command-config)"
        }
        None if *code == ErrorCode::NONE => " (is --bootstrap right?)",
        None => "",
    }
}

/// Names the ACL that a request needs, if the broker has denied it without a message.
fn needed_acl(cause: &BrokerError, acl: &str) -> String {
    if cause.is_denial() && cause.message.is_none() {
        format!(" (this user needs an ACL for {acl})")
    } else {
        String::new()
    }
}

fn joined(errors: &[AdminError]) -> String {
    errors.iter().map(AdminError::to_string).collect::<Vec<_>>().join("; ")
}

fn wrong_start(start_offset: &Option<i64>) -> String {
    match start_offset {
        Some(offset) => format!("no open transaction begins at offset {offset}"),
        None => "--start-offset is missing".into(),
    }
}

fn starts(open: &[ProducerState]) -> String {
    let one = |p: &ProducerState| {
        format!(
            "{} (producer {} in epoch {})",
            p.current_txn_start_offset, p.producer_id, p.producer_epoch
        )
    };
    open.iter().map(one).collect::<Vec<_>>().join(", ")
}
