//! The errors of Kafka's scripts.

#![allow(missing_docs, reason = "the message of each error says what it is")]

use std::io;

use quipu_admin::error::BrokerError;
use quipu_security::error::SecurityError;

use crate::client_file_error::ClientFileError;
use crate::settings::error::SettingsError;

/// The reason why a script fails where `quipu` has no such case.
#[derive(Debug, thiserror::Error)]
pub enum ScriptError {
    #[error("nothing was removed: answer y, or add --force")]
    NotConfirmed,
    #[error("the cluster has no active broker yet; `quipu cluster health` may tell why")]
    NoActiveBroker,
    #[error("SCRAM credentials belong to one named user, and are not changed together with quotas")]
    CredentialsWithQuotas,
    #[error("write SCRAM-SHA-256=[iterations=8192,password=PASSWORD]")]
    InvalidCredential,
    #[error("the broker reports no cluster id")]
    NoClusterId,
    #[error("give each --entity-type one --entity-name or --entity-default")]
    UnpairedEntity,
    #[error("only users and clients can be named together")]
    MixedEntities,
    #[error("name an --entity-type")]
    MissingEntityType,
    #[error("the name of a broker is its id; `quipu cluster info` lists all")]
    BrokerNotAnId,
    #[error("name a topic; the defaults of topics are configs of --entity-type brokers")]
    MissingTopic,
    #[error("groups have no default entity: name one with --entity-name")]
    MissingGroup,
    #[error("--add-config: part {part} is not NAME=VALUE; write a value with commas as NAME=[A,B]")]
    InvalidConfigPair { part: usize },
    #[error("--group is {flag}, but group.id is {property}; remove one of both")]
    TwoGroups { flag: String, property: String },
    #[error("a group assigns the partitions of its members; remove --partition or the group")]
    PartitionInGroup,
    #[error("headers.separator is an invalid regex: {cause}")]
    InvalidHeadersSeparator { cause: regex::Error },
    #[error("--state takes a value only with --list")]
    StateWithoutList,
    #[error("name a broker with -b HOST:PORT")]
    MissingBootstrap,
    #[error("Expected {expected} brokers but found only {found}.")]
    TooFewBrokers { expected: usize, found: usize },
    #[error("Could not match any topic-partitions with the specified filters")]
    NoMatchingPartition,
    #[error("the metadata quorum has no leader now")]
    NoQuorumLeader,
    #[error("property {name}={value}: {cause}")]
    InvalidProperty {
        name: &'static str,
        value: String,
        cause: Box<dyn std::error::Error + Send + Sync>,
    },
    #[error(
        "property {name} is not supported here; remove it, or run the original script against \
         this broker. Supported: {supported}"
    )]
    UnsupportedProperty { name: String, supported: String },
    #[error("-daemon is not supported; leave it out, and end the command with &")]
    Daemon,
    #[error("cannot run `quipu serve`: {cause}")]
    Exec { cause: io::Error },
    #[error("--alter needs --partitions, and changes no configs; `kafka-configs --alter` does")]
    AlterWithoutPartitions,
    #[error("--replica-assignment sets the number of partitions; leave out --partitions")]
    AssignmentWithPartitions,
    #[error("Topic '{pattern}' does not exist as expected")]
    NoMatchingTopic { pattern: String },
    #[error("{}", bare_message(.0))]
    Refused(BrokerError),
    #[error(transparent)]
    ClientFile(#[from] ClientFileError),
    #[error(transparent)]
    Settings(#[from] SettingsError),
    #[error(transparent)]
    Security(#[from] SecurityError),
}

fn bare_message(error: &BrokerError) -> &str {
    error.message.as_deref().unwrap_or(error.code.message())
}
