//! What all commands that talk to a cluster share: its address, the output format, and the timeout.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::future::Future;
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, ValueEnum};
use quipu_client::{Address, CallError, ClientSettings, Event, Failure, Target};
use quipu_core::ids::BrokerId;
use quipu_core::wire::messages::metadata::{MetadataResponse, MetadataResponseBroker};
use quipu_core::wire::{ErrorCode, Request, Response};
use quipu_net::client::{Events, Kafka};

use super::table::{printable, printable_lines};
use crate::security::client;
use crate::security::settings::SecuritySettings;
use crate::settings::{from_file, resolve_for_client};

/// The flags of every command that talks to a cluster. They work with any Kafka cluster, not only
/// with Quipu.
#[derive(Args, Clone, Debug)]
pub(crate) struct Remote {
    /// The brokers to connect to first; the other brokers are found through them
    #[arg(
        short = 'b',
        long,
        visible_alias = "bootstrap-server",
        aliases = ["bootstrap-servers", "broker-list", "brokers"],
        value_name = "HOST[:PORT],...",
        env = "QUIPU_BOOTSTRAP",
        default_value = "127.0.0.1:9092",
        value_delimiter = ','
    )]
    pub(crate) bootstrap: Vec<Address>,

    /// The output format
    #[arg(long, value_enum, default_value_t = Format::Text)]
    pub(crate) format: Format,

    /// How long to try, in seconds
    #[arg(long, short_alias = 'm', value_name = "SECONDS", default_value = "30", value_parser = seconds)]
    pub(crate) timeout: Duration,

    /// A file with the settings of Kafka's Java client for TLS and SASL: security.protocol, ssl.*,
    /// sasl.*
    #[arg(long, value_name = "FILE", env = "QUIPU_COMMAND_CONFIG", value_parser = secure_clients)]
    pub(crate) command_config: Option<PathBuf>,
}

/// Applies `--command-config` to all clients of the process.
fn secure_clients(path: &str) -> Result<PathBuf, String> {
    let given = resolve_for_client(from_file(path.as_ref())?)?;
    client::configure(&SecuritySettings::new(
        given.iter().map(|given| (&given.name, &given.value)),
    ))?;
    Ok(path.into())
}

/// The output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Readable text
    Text,
    /// JSON, for programs
    Json,
}

/// The reasons why a command failed, one line each.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Failed(pub(crate) Vec<String>);

impl Failed {
    pub(crate) fn one(why: impl Into<String>) -> Failed {
        Failed(vec![why.into()])
    }
}

impl From<String> for Failed {
    fn from(why: String) -> Failed {
        Failed::one(why)
    }
}

/// Runs a command and returns its exit code. Errors are written to standard error, and their exit
/// code is 1.
pub(crate) fn run(command: impl Future<Output = Result<ExitCode, Failed>>) -> ExitCode {
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            eprintln!("error: cannot start: {error}");
            return ExitCode::FAILURE;
        }
    };
    match runtime.block_on(command) {
        Ok(code) => code,
        Err(Failed(reasons)) => {
            for reason in reasons {
                eprintln!("error: {}", printable(&reason));
            }
            ExitCode::FAILURE
        }
    }
}

/// Writes a line of a result. If that fails, the process ends with an error, unless the reader has
/// closed standard output.
pub(crate) fn put(line: impl Display) {
    let written = writeln!(std::io::stdout(), "{}", printable_lines(&line.to_string()));
    if let Some(why) = written.err().and_then(|error| unwritten(&error)) {
        eprintln!("error: {why}");
        std::process::exit(1);
    }
}

/// Returns why standard output could not be written. `None` if its reader has closed it, as
/// `| head` does: that is no error.
pub(crate) fn unwritten(error: &io::Error) -> Option<String> {
    (error.kind() != io::ErrorKind::BrokenPipe).then(|| format!("cannot write: {error}"))
}

impl Remote {
    /// Returns the settings for a client of this cluster.
    pub(crate) fn settings(&self) -> ClientSettings {
        let timeout_ms = i64::try_from(self.timeout.as_millis()).unwrap_or(i64::MAX);
        let usual = ClientSettings::new(self.bootstrap.clone());
        ClientSettings {
            client_id: "quipu-cli".into(),
            seed: u64::from(std::process::id()),
            request_timeout_ms: timeout_ms.min(usual.request_timeout_ms),
            connect_timeout_ms: timeout_ms.min(usual.connect_timeout_ms),
            unknown_topic_timeout_ms: timeout_ms.min(usual.unknown_topic_timeout_ms),
            auto_create_topics: false,
            ..usual
        }
    }

    /// Opens a client of this cluster that reports unreachable brokers on standard error.
    pub(crate) fn open(&self) -> Cluster {
        self.open_with(self.settings())
    }

    /// Does the same, with other settings.
    pub(crate) fn open_with(&self, settings: ClientSettings) -> Cluster {
        let (kafka, events) = client::open(settings);
        tokio::spawn(complain(events));
        Cluster { kafka, timeout: self.timeout }
    }
}

/// A client of a cluster, and its timeout.
#[derive(Clone, Debug)]
pub(crate) struct Cluster {
    pub(crate) kafka: Kafka,
    pub(crate) timeout: Duration,
}

impl Cluster {
    /// Sends a request, and returns its response.
    pub(crate) async fn ask<R>(
        &self,
        target: Target,
        request: impl Into<Request>,
    ) -> Result<R, Failed>
    where
        Response: Answer<R>,
    {
        let response = self
            .kafka
            .call(target, request, self.timeout)
            .await
            .map_err(|e| Failed::one(words(&e)))?;
        let key = response.key();
        response
            .into_answer()
            .ok_or_else(|| Failed::one(format!("the broker sent an unexpected response: {key}")))
    }

    /// Sends a request to each of these brokers. Returns the responses with the brokers' ids, and
    /// why others failed.
    pub(crate) async fn ask_each<R>(
        &self,
        brokers: &[MetadataResponseBroker],
        request: &Request,
        code: fn(&R) -> ErrorCode,
    ) -> (Vec<(i32, R)>, Vec<String>)
    where
        Response: Answer<R>,
    {
        let mut found = Vec::new();
        let mut wrong = Vec::new();
        for id in brokers.iter().map(|broker| broker.node_id) {
            match self.ask::<R>(Target::Broker(BrokerId(id)), request.clone()).await {
                Ok(response) if code(&response).is_none() => found.push((id, response)),
                Ok(response) => wrong.push(format!("broker {id}: {}", told(code(&response), None))),
                Err(Failed(reasons)) => {
                    wrong.extend(reasons.iter().map(|why| format!("broker {id}: {why}")))
                }
            }
        }
        (found, wrong)
    }

    /// Requests the metadata of these topics, or of all topics.
    pub(crate) async fn metadata(
        &self,
        topics: Option<&[String]>,
    ) -> Result<MetadataResponse, Failed> {
        let r: MetadataResponse = self.ask(Target::Any, quipu_client::metadata_of(topics)).await?;
        match r.error_code {
            ErrorCode::NONE => Ok(r),
            code => Err(Failed::one(format!("metadata: {}", told(code, None)))),
        }
    }
}

/// The conversion of any response to one of type `R`.
pub(crate) trait Answer<R> {
    /// Returns the response, or `None` if it has another type.
    fn into_answer(self) -> Option<R>;
}

macro_rules! answers {
    ($($name:ident: $module:ident::$type:ident,)*) => {$(
        impl Answer<quipu_core::wire::messages::$module::$type> for Response {
            fn into_answer(self) -> Option<quipu_core::wire::messages::$module::$type> {
                match self {
                    Response::$name(answer) => Some(answer),
                    _ => None,
                }
            }
        }
    )*};
}

answers! {
    ApiVersions: api_versions::ApiVersionsResponse,
    Metadata: metadata::MetadataResponse,
    CreateTopics: create_topics::CreateTopicsResponse,
    DeleteTopics: delete_topics::DeleteTopicsResponse,
    CreatePartitions: create_partitions::CreatePartitionsResponse,
    IncrementalAlterConfigs: incremental_alter_configs::IncrementalAlterConfigsResponse,
    AlterPartitionReassignments: alter_partition_reassignments::AlterPartitionReassignmentsResponse,
    ListPartitionReassignments: list_partition_reassignments::ListPartitionReassignmentsResponse,
    UnregisterBroker: unregister_broker::UnregisterBrokerResponse,
    ElectLeaders: elect_leaders::ElectLeadersResponse,
    DescribeLogDirs: describe_log_dirs::DescribeLogDirsResponse,
    DescribeConfigs: describe_configs::DescribeConfigsResponse,
    DescribeTopicPartitions: describe_topic_partitions::DescribeTopicPartitionsResponse,
    FindCoordinator: find_coordinator::FindCoordinatorResponse,
    ListOffsets: list_offsets::ListOffsetsResponse,
    ListGroups: list_groups::ListGroupsResponse,
    DescribeGroups: describe_groups::DescribeGroupsResponse,
    DescribeShareGroupOffsets: describe_share_group_offsets::DescribeShareGroupOffsetsResponse,
    AlterShareGroupOffsets: alter_share_group_offsets::AlterShareGroupOffsetsResponse,
    DeleteGroups: delete_groups::DeleteGroupsResponse,
    OffsetFetch: offset_fetch::OffsetFetchResponse,
    OffsetCommit: offset_commit::OffsetCommitResponse,
    ListTransactions: list_transactions::ListTransactionsResponse,
    DescribeTransactions: describe_transactions::DescribeTransactionsResponse,
    DescribeProducers: describe_producers::DescribeProducersResponse,
    WriteTxnMarkers: write_txn_markers::WriteTxnMarkersResponse,
    DescribeAcls: describe_acls::DescribeAclsResponse,
    CreateAcls: create_acls::CreateAclsResponse,
    DeleteAcls: delete_acls::DeleteAclsResponse,
    DescribeClientQuotas: describe_client_quotas::DescribeClientQuotasResponse,
    AlterClientQuotas: alter_client_quotas::AlterClientQuotasResponse,
    DescribeUserScramCredentials: describe_user_scram_credentials::DescribeUserScramCredentialsResponse,
    AlterUserScramCredentials: alter_user_scram_credentials::AlterUserScramCredentialsResponse,
    AddRaftVoter: add_raft_voter::AddRaftVoterResponse,
    RemoveRaftVoter: remove_raft_voter::RemoveRaftVoterResponse,
}

/// Fails with the error of a response, if it has one.
pub(crate) fn accepted(code: ErrorCode, message: &Option<String>) -> Result<(), Failed> {
    if code.is_err() { Err(told(code, message.as_deref()).into()) } else { Ok(()) }
}

/// Formats an error code, with the broker's message or, if it sent none, with the usual one.
pub(crate) fn told(code: ErrorCode, message: Option<&str>) -> String {
    let message = message.filter(|m| !m.is_empty()).unwrap_or(code.message());
    format!("{code}: {message}")
}

/// Describes why a request failed, and what to do.
pub(crate) fn words(error: &CallError) -> String {
    let hint = match error {
        CallError::Failed(Failure { text, .. }) if text.contains("closed the connection") => {
            " (does this listener want TLS or SASL? see --command-config)"
        }
        CallError::Failed(Failure { code: ErrorCode::NONE, .. }) => " (is --bootstrap right?)",
        _ => "",
    };
    format!("{error}{hint}")
}

/// Reports unreachable brokers, each problem once.
async fn complain(mut events: Events) {
    let mut said = BTreeSet::new();
    while let Some(event) = events.next().await {
        complain_once(&mut said, &event);
    }
}

/// Reports an event about an unreachable broker on standard error, unless it was reported before.
pub(crate) fn complain_once(said: &mut BTreeSet<String>, event: &Event) {
    let line = match event {
        Event::Unreachable { addr, why } => format!("cannot reach {addr}: {why}"),
        Event::Astray { addr, why } => format!("the connection to {addr} was closed: {why}"),
        _ => return,
    };
    if said.insert(line.clone()) {
        eprintln!("warning: {}; trying again", printable(&line));
    }
}

/// Parses a time in seconds.
pub(crate) fn seconds(text: &str) -> Result<Duration, String> {
    let seconds: f64 = text.parse().map_err(|_| format!("'{text}' is not a number of seconds"))?;
    Duration::try_from_secs_f64(seconds)
        .ok()
        .filter(|d| *d >= Duration::from_millis(1) && *d <= Duration::from_secs(86_400))
        .ok_or_else(|| format!("{text} seconds: must lie between 0.001 and 86400"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeout_is_in_seconds_and_bounded() {
        assert_eq!(seconds("1.5"), Ok(Duration::from_millis(1500)));
        for bad in ["", "ten", "-1", "0", "NaN", "inf", "1e9"] {
            assert!(seconds(bad).is_err(), "{bad}");
        }
    }
}
