//! Kafka's scripts, such as `kafka-topics.sh`, with the flags, standard output and exit codes of
//! Kafka 4.3.

mod acls;
mod broker_api_versions;
mod client_configs;
mod cluster;
mod configs;
mod connection;
mod console_consumer;
mod console_producer;
mod consumer_groups;
mod cub;
pub(super) mod error;
mod get_offsets;
mod metadata_quorum;
mod pattern;
mod properties;
mod server_start;
mod storage;
mod topics;

use std::ffi::{OsStr, OsString};
use std::future::Future;
use std::path::Path;
use std::process::ExitCode;

use clap::error::{ContextKind, ErrorKind};
use clap::{Args, CommandFactory, FromArgMatches, Parser};

use super::error::CommandError;
use super::exit_code;
use super::remote::put;
use crate::local_broker::LocalBroker;

/// Flags of `quipu kafka`.
#[derive(Args, Debug)]
pub struct KafkaArgs {
    /// Show the names of all scripts
    #[arg(long, conflicts_with = "line")]
    list: bool,
    /// The script, with or without .sh, and its arguments
    #[arg(value_name = "SCRIPT", trailing_var_arg = true, required_unless_present = "list")]
    line: Vec<OsString>,
}

#[derive(Debug, Parser)]
#[command(multicall = true, infer_long_args = true, disable_help_subcommand = true)]
enum Script {
    #[command(subcommand)]
    Cub(cub::Cub),
    KafkaAcls(acls::Acls),
    KafkaBrokerApiVersions(broker_api_versions::BrokerApiVersions),
    #[command(subcommand)]
    KafkaCluster(cluster::ClusterTool),
    KafkaConfigs(configs::Configs),
    KafkaConsoleConsumer(console_consumer::ConsoleConsumer),
    KafkaConsoleProducer(console_producer::ConsoleProducer),
    KafkaConsumerGroups(consumer_groups::ConsumerGroups),
    KafkaGetOffsets(get_offsets::GetOffsets),
    KafkaMetadataQuorum(metadata_quorum::MetadataQuorum),
    KafkaServerStart(server_start::ServerStart),
    #[command(subcommand)]
    KafkaStorage(storage::Storage),
    KafkaTopics(topics::Topics),
}

/// Runs a script if the binary was started under its name, through a link.
pub fn run_if_linked(broker: &dyn LocalBroker) -> Option<ExitCode> {
    run(&std::env::args_os().collect::<Vec<_>>(), broker)
}

impl KafkaArgs {
    /// Runs the script, and returns its exit code.
    pub fn run(self, broker: &dyn LocalBroker) -> ExitCode {
        if self.list {
            Script::command().get_subcommands().for_each(|script| put(script.get_name()));
            return ExitCode::SUCCESS;
        }

        run(&self.line, broker).unwrap_or_else(|| {
            eprintln!(
                "error: Quipu has no script {}; `quipu kafka --list` lists all",
                self.line[0].display()
            );
            ExitCode::FAILURE
        })
    }
}

/// Runs a command line. Returns `None` if it does not begin with the name of a script.
fn run(line: &[OsString], broker: &dyn LocalBroker) -> Option<ExitCode> {
    let (program, args) = line.split_first()?;
    let name = Path::new(program).file_name()?.to_str()?;
    let name = name.strip_suffix(".sh").unwrap_or(name);
    let version = concat!("of Quipu ", env!("CARGO_PKG_VERSION"));
    let all = Script::command().mut_subcommands(|script| script.version(version));
    let script = all.find_subcommand(name)?;
    let mut line = vec![OsString::from(name)];

    line.extend(args.iter().map(|arg| with_two_dashes(script, arg)));
    Some(
        match all.try_get_matches_from(line).and_then(|matches| Script::from_arg_matches(&matches))
        {
            Ok(script) => script.run(broker),
            Err(error) => explain(name, &error),
        },
    )
}

/// Converts `-topic` to `--topic`: Kafka's scripts accept both.
fn with_two_dashes(script: &clap::Command, arg: &OsStr) -> OsString {
    let is_flag = |name: &&str| script.get_arguments().any(|flag| flag.get_long() == Some(name));
    let name = arg.to_str().and_then(|arg| arg.strip_prefix('-')).filter(is_flag);
    name.map_or(arg.into(), |name| format!("--{name}").into())
}

/// Prints the help, or what is wrong with a command line. Kafka's exit code for wrong flags is 1,
/// and not 2.
fn explain(script: &str, error: &clap::Error) -> ExitCode {
    let unknown = match error.kind() {
        ErrorKind::UnknownArgument => error.get(ContextKind::InvalidArg),
        ErrorKind::InvalidSubcommand => error.get(ContextKind::InvalidSubcommand),
        _ => None,
    };

    match unknown.map(ToString::to_string).as_deref() {
        Some(flag @ ("--zookeeper" | "-z" | "zk-ready")) => {
            eprintln!(
                "error: {flag}: Quipu has no ZooKeeper; name a broker, as in --bootstrap-server \
                 localhost:9092"
            );
        }
        Some(flag) => eprintln!(
            "error: Quipu's {script} does not support '{flag}'; see `{script} --help`, or run the \
             original script against this broker"
        ),
        // If the message cannot be written, the exit code is all that is left.
        None => drop(error.print()),
    }

    ExitCode::from(u8::from(error.use_stderr()))
}

impl Script {
    fn run(self, broker: &dyn LocalBroker) -> ExitCode {
        match self {
            Script::Cub(script) => finish(script.run()),
            Script::KafkaAcls(script) => finish(script.run()),
            Script::KafkaBrokerApiVersions(script) => finish(script.run()),
            Script::KafkaCluster(script) => finish(script.run()),
            Script::KafkaConfigs(script) => finish(script.run()),
            Script::KafkaConsoleConsumer(script) => finish(script.run()),
            Script::KafkaConsoleProducer(script) => finish(script.run()),
            Script::KafkaConsumerGroups(script) => finish(script.run()),
            Script::KafkaGetOffsets(script) => finish(script.run()),
            Script::KafkaMetadataQuorum(script) => finish(script.run()),
            Script::KafkaServerStart(script) => finish(async { script.run() }),
            Script::KafkaStorage(script) => finish(async { script.run(broker) }),
            Script::KafkaTopics(script) => finish(script.run()),
        }
    }
}

fn finish(script: impl Future<Output = Result<(), CommandError>>) -> ExitCode {
    exit_code::run(async { script.await.map(|()| ExitCode::SUCCESS) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_of_all_scripts_are_well_formed() {
        Script::command().debug_assert();
    }
}
