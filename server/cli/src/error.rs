//! The errors of commands, of their flags and of their input.

#![allow(missing_docs, reason = "the message of each error says what it is")]

use std::io;
use std::path::PathBuf;

use quipu_admin::error::{AdminError, QuorumError};
use quipu_admin::moment::TimeError;
use quipu_base::security::acl::{Operation, ResourceType};
use quipu_base::text::counted;
use quipu_client::maintenance::Hindrance;
use quipu_client::{Failure, TopicPartition};
use quipu_protocol::ids::Offset;
use quipu_security::error::SecurityError;

use crate::client_file_error::ClientFileError;
use crate::entropy::EntropyError;
use crate::local_broker::LocalError;
use crate::schema::error::SchemaError;
use crate::scripts::error::ScriptError;
use crate::settings::error::SettingsError;
use crate::signals::SignalError;

/// The reason why the value of a flag or a property is invalid.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ArgumentError {
    #[error("'{text}' is not NAME=VALUE")]
    NotAPair { text: String },
    #[error("'{text}' is not a number of seconds")]
    NotSeconds { text: String },
    #[error("{text} seconds: must lie between 0.001 and 86400")]
    SecondsOutOfRange { text: String },
    #[error(transparent)]
    Time(#[from] TimeError),
    #[error("the name is empty")]
    EmptyPrincipal,
    #[error("the operations are {known:?}")]
    UnknownOperation { known: &'static [Operation] },
    #[error("a {resource:?} has only the operations {known:?}")]
    OperationOfOtherResource { resource: ResourceType, known: &'static [Operation] },
    #[error("name a resource: --topic, --group, --transactional-id or --cluster")]
    MissingResource,
    #[error("the pattern of a new ACL is literal or prefixed")]
    PatternOfFilter,
    #[error(
        "'{text}' is none of beginning, end, OFFSET, -N, stored, or a time such as 2026-11-22 or \
         -2h"
    )]
    InvalidStart { text: String },
    #[error("'{text}' is none of 0, 1, all")]
    InvalidAcks { text: String },
    #[error("'{text}' is none of earliest, latest, OFFSET, or a time such as 2026-11-22 or -2h")]
    InvalidResetTarget { text: String },
    #[error("'{text}' is none of end, OFFSET, or a time such as 2026-11-22 or -7d")]
    InvalidDeletionEnd { text: String },
    #[error("'{text}' lies in the future; `end` deletes all records")]
    DeletionInFuture { text: String },
    #[error("'{text}' is none of {known}")]
    UnknownState { text: String, known: String },
    #[error("write SCRAM-SHA-256 or SCRAM-SHA-512")]
    UnknownMechanism,
    #[error("{text} is an invalid regex: {reason}")]
    InvalidRegex { text: String, reason: String },
    #[error("'{text}' is not a partition")]
    NotAPartition { text: String },
    #[error("expected a duration such as PT30M or P1DT2H")]
    NotADuration,
    #[error("expected milliseconds, or a name such as latest or earliest; --help lists them")]
    InvalidOffsetTime,
    #[error("'{id}' is not a broker id")]
    NotABrokerId { id: String },
    #[error("expected earliest, latest or an offset")]
    InvalidOffset,
    #[error("expected read_committed or read_uncommitted")]
    InvalidIsolation,
    #[error("it contradicts --from-beginning; remove one of both")]
    ContradictsFromBeginning,
    #[error("expected earliest or latest")]
    InvalidAutoReset,
    #[error("expected none, gzip, snappy, lz4 or zstd")]
    UnknownCodec,
    #[error("only Kafka's RoundRobinPartitioner is supported")]
    UnsupportedPartitioner,
    #[error("expected a number from 0 to 2147483647")]
    NumberOutOfRange,
    #[error(
        "only Kafka's String, Integer, Long and Double deserializers are supported; remove it to \
         get the bytes"
    )]
    UnsupportedDeserializer,
    #[error("name a user: --allow-principal or --deny-principal")]
    MissingPrincipal,
    #[error("{reason}")]
    InvalidAddress { reason: String },
}

/// The reason why a line is not a record. The message continues "record 7".
#[derive(Debug, thiserror::Error)]
pub enum LineError {
    #[error("has text between a closing quote and the separator")]
    TextBeforeSeparator,
    #[error("has text after the closing quote")]
    TextAfterQuote,
    #[error("has no closing quote on its line: remove line breaks from cells")]
    UnclosedQuote,
    #[error("is longer than {max_bytes} bytes; --max-bytes raises the limit")]
    AboveMaxBytes { max_bytes: usize },
    #[error("is longer than {max_bytes} bytes; max.request.size raises the limit")]
    AboveRequestSize { max_bytes: usize },
    #[error("has no {property} {separator:?}; ignore.error=true accepts such lines")]
    MissingSeparator { property: String, separator: String },
    #[error("has no headers.key.separator in the header {text:?}")]
    HeaderWithoutValue { text: String },
    #[error("has the null.marker as the name of a header")]
    NullHeaderName,
    #[error("is not a JSON object: {reason}")]
    NotJson { reason: String },
    #[error("has neither payload nor payload_base64; `quipu consume --json` shows the form")]
    MissingPayload,
    #[error("has an invalid {field}: expected {expected}")]
    InvalidField { field: String, expected: &'static str },
    #[error("has a {part} that does not fit the schema: {why}")]
    Misfit { part: &'static str, why: String },
}

/// The reason why a line of a file of offsets is wrong. The message continues "line 7 of FILE".
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum PositionError {
    #[error("is not TOPIC,PARTITION,WHERE: three cells between commas, semicolons or tabs")]
    WrongCells,
    #[error(
        "is neither a position, such as orders,0,42, nor a header with the words topic, partition \
         and offset once each; remove titles, comments, a line sep=; and a column of groups"
    )]
    WrongHeader,
    #[error("has '{text}' where a partition belongs")]
    NotAPartition { text: String },
    #[error("has no position: {0}; write numbers with digits only")]
    NotAPosition(ArgumentError),
    #[error("gives {partition} another position than line {first}")]
    Contradiction { partition: TopicPartition, first: usize },
}

/// The reason why a record cannot be written in the requested form.
#[derive(Debug, thiserror::Error)]
pub enum DeserializeError {
    #[error("the deserializer needs {expected} bytes, and got {actual}; choose another")]
    WrongLength { expected: usize, actual: usize },
}

/// The reason why a command has failed.
#[derive(Debug, thiserror::Error)]
pub enum CommandError {
    #[error("a topic always equals itself; --against names the topic that the pipeline has read")]
    AuditAgainstItself,
    #[error("there is no such ACL; `quipu acl list` shows all")]
    NoSuchAcl,
    #[error(
        "--share allows only beginning, end and stored; `quipu group reset-offsets {group}` sets \
         other offsets"
    )]
    StartOfShareGroup { group: String },
    #[error(
        "a group resumes at its committed offsets, so --group allows only beginning, end and \
         stored; `quipu group reset-offsets {group} --topic {topic}` sets other offsets"
    )]
    StartOfGroup { group: String, topic: String },
    #[error(
        "topic {topic} has {}; there is no partition {missing}",
        counted(.partitions, "partition")
    )]
    NoSuchPartition { topic: String, partitions: usize, missing: i32 },
    #[error("stored needs --group, the group whose committed offsets to start at")]
    StoredWithoutGroup,
    #[error(
        "{addresses}: connection refused: nobody listens there (is --bootstrap right? --timeout \
         waits for a broker that is starting)"
    )]
    ConnectionRefused { addresses: String },
    #[error("nothing was deleted")]
    NotConfirmed,
    #[error(
        "{partitions}: not read to the end, and nothing has arrived for {seconds} s. `quipu \
         cluster health` tells whether a leader is missing or a log is damaged"
    )]
    ReadingStalled { partitions: String, seconds: f64 },
    #[error(
        "topic {topic} does not exist, and the broker has not created it \
         (auto.create.topics.enable); `quipu topic create {topic}` creates it"
    )]
    TopicNotCreated { topic: String },
    #[error(
        "topic '{topic}' cannot be written: a name has 1 to 249 of the characters a-z, A-Z, 0-9, \
         '.', '_' and '-', and only brokers write to internal topics"
    )]
    TopicNotWritable { topic: String },
    #[error("this user needs an ACL for Write on topic {topic}, and for Create if it is new")]
    WriteDenied { topic: String },
    #[error("one check failed")]
    OneCheckFailed,
    #[error("{count} checks failed")]
    ChecksFailed { count: usize },
    #[error("cannot open {path}: {cause}")]
    OpenInput { path: PathBuf, cause: io::Error },
    #[error("cannot read the input: {cause}")]
    ReadInput { cause: io::Error },
    #[error("record {number} {cause}")]
    InvalidLine { number: u64, cause: LineError },
    #[error("and {}", counted(.count, "more record"))]
    MoreRecords { count: u64 },
    #[error("record {number} was not written: {cause}")]
    NotWritten { number: u64, cause: Failure },
    #[error("record {number} may or may not have been written: {cause}")]
    PerhapsWritten { number: u64, cause: Failure },
    #[error("no answer within {seconds} s")]
    NoAnswer { seconds: f64 },
    #[error("the client has ended")]
    ClientEnded,
    #[error("cannot read {partition}: {cause}")]
    Unreadable { partition: TopicPartition, cause: Failure },
    #[error("cannot read as a member of the group: {cause}")]
    Expelled { cause: Failure },
    #[error("{partition}, offset {offset}: {cause}")]
    Deserialize { partition: TopicPartition, offset: Offset, cause: DeserializeError },
    #[error(
        "{summary}; nothing has moved for {seconds} s. `quipu cluster health` tells whether all \
         brokers run. The reassignment continues by itself; --cancel cancels it"
    )]
    ReassignmentStalled { summary: String, seconds: f64 },
    #[error("the plan {path} cannot be used: {reason}")]
    InvalidPlan { path: PathBuf, reason: String },
    #[error(
        "nothing has moved for {seconds} s: {why}. The controller keeps trying; run this again, with a \
         longer --timeout if need be"
    )]
    BalancerStalled { why: String, seconds: f64 },
    #[error("somebody has cancelled the decommission of broker {broker}")]
    DecommissionCancelled { broker: i32 },
    #[error("broker {broker} is not {expected}; its state: {state}")]
    NotSetAside { broker: i32, expected: &'static str, state: String },
    #[error(
        "broker {broker} is in maintenance, but not safe to stop: {why}. Run this again later, or end \
         the maintenance with --end"
    )]
    UnsafeToStop { broker: i32, why: Hindrance },
    #[error(
        "no broker reports that it has this command. It needs brokers of Quipu, and the ACLs \
         DescribeConfigs, AlterConfigs and Alter on the cluster"
    )]
    NoBucketCommands,
    #[error("the take-over has not ended, and the cluster keeps trying: {0}")]
    NotTakenOver(String),
    #[error(
        "the remote storage was not taken over, because its owner is running. To replace that \
         cluster, stop it first"
    )]
    OwnerIsAlive,
    #[error("the topic {topic} exists; choose another name")]
    NameTaken { topic: String },
    #[error(
        "the topic {topic} is unfinished: an earlier run of this command was filling it. Unless that \
         still runs, delete the topic, and run this command again"
    )]
    UnfinishedImport { topic: String },
    #[error("a record could not be written: {cause}")]
    NotImported { cause: quipu_client::Failure },
    #[error("cannot start threads: {0}")]
    Threads(std::io::Error),
    #[error(
        "broker {broker} stays in maintenance: it has {replicas} out of sync. Start it, or let it \
         catch up, and run this again"
    )]
    StillBehind { broker: i32, replicas: String },
    #[error("{path}: {cause}")]
    ReadPositions { path: PathBuf, cause: io::Error },
    #[error("line {line} of {path} {cause}")]
    InvalidPosition { line: usize, path: PathBuf, cause: PositionError },
    #[error("{path} names no partition")]
    NoPositions { path: PathBuf },
    #[error("group {group}: {cause}")]
    ShareGroup { group: String, cause: Failure },
    #[error("'{user}' has no such password; `quipu user list` shows all")]
    NoSuchPassword { user: String },
    #[error("cannot read the password from standard input: {cause}")]
    ReadPassword { cause: io::Error },
    #[error(
        "{topic} has more than {most} records, or too many long ids to keep in memory; --max-records raises the limit"
    )]
    TooManyToAudit { topic: String, most: usize },
    #[error("cannot write: {0}")]
    Output(io::Error),
    #[error(transparent)]
    Admin(#[from] AdminError),
    #[error(transparent)]
    Quorum(#[from] QuorumError),
    #[error(transparent)]
    Argument(#[from] ArgumentError),
    #[error(transparent)]
    ClientFile(#[from] ClientFileError),
    #[error(transparent)]
    Script(#[from] ScriptError),
    #[error(transparent)]
    Settings(#[from] SettingsError),
    #[error(transparent)]
    Security(#[from] SecurityError),
    #[error(transparent)]
    Local(LocalError),
    #[error(transparent)]
    Entropy(#[from] EntropyError),
    #[error(transparent)]
    Schema(#[from] SchemaError),
    #[error(transparent)]
    Signals(#[from] SignalError),
    #[error("{}", self.lines().join("; "))]
    Several(Vec<CommandError>),
}

impl CommandError {
    pub(crate) fn all(errors: Vec<impl Into<CommandError>>) -> CommandError {
        CommandError::Several(errors.into_iter().map(Into::into).collect())
    }

    /// Fails with all of these errors, if there are any.
    pub(crate) fn check_all(errors: Vec<impl Into<CommandError>>) -> Result<(), CommandError> {
        if errors.is_empty() { Ok(()) } else { Err(CommandError::all(errors)) }
    }

    /// Returns one line for each reason.
    pub(crate) fn lines(&self) -> Vec<String> {
        match self {
            CommandError::Several(errors) => errors.iter().flat_map(CommandError::lines).collect(),
            CommandError::Admin(AdminError::Several(errors)) => {
                errors.iter().map(AdminError::to_string).collect()
            }
            error => vec![error.to_string()],
        }
    }
}
