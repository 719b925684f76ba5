//! The command line: its commands and flags, with the defaults that `--help` shows.

mod console;
mod doctor_local;
pub(crate) mod local_broker;
mod ready;
pub(crate) mod registry;
mod web_service;

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};
use quipu_cli::{scripts, tools};
use quipu_disk::test_mode::TestMode;

use crate::console::flags::ConsoleFlags;
use crate::dev::flags::DevArgs;
use crate::generate::Generate;
use crate::kept_logs::LogCommand;
use crate::logs::LogFormat;
use crate::restore::RestoreArgs;
use crate::restore::undelete::UndeleteArgs;

/// A replicated commit log that speaks Kafka's protocol.
#[derive(Debug, Parser)]
#[command(name = "quipu", version, propagate_version = true, arg_required_else_help = true)]
pub(crate) struct Cli {
    /// What to do.
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// The commands.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a broker.
    Serve(ServeArgs),
    /// `quipu dev`, and the processes that it starts.
    #[command(flatten)]
    Local(LocalCommand),
    /// Prepare a new cluster from the remote storage of an old one.
    Restore(RestoreArgs),
    /// Bring a deleted topic back from the remote storage into a running cluster.
    Undelete(UndeleteArgs),
    /// List, print or remove the records that a broker has set aside.
    #[command(subcommand)]
    Log(LogCommand),
    /// Serve the web console for a cluster of Quipu or of any other Kafka.
    Console(console::ConsoleArgs),
    /// Serve the schema registry for a cluster of Quipu or of any other Kafka.
    SchemaRegistry(registry::RegistryArgs),
    /// Ask the broker on this machine whether it is ready, as a container's health check.
    Ready(ready::ReadyArgs),
    /// Generate shell completion or man pages.
    #[command(subcommand)]
    Generate(Generate),
    /// The commands that talk to a cluster.
    #[command(flatten)]
    Tool(tools::Tool),
    /// Run one of Kafka's scripts, such as kafka-topics, with its flags and its output.
    Kafka(scripts::KafkaArgs),
}

/// The commands of a cluster on this machine.
#[derive(Debug, Parser)]
pub(crate) enum LocalCommand {
    /// Run a test cluster on this machine: several brokers that start and stop together.
    Dev(DevArgs),
    /// Run a broker of a cluster for tests.
    #[command(hide = true)]
    DevBroker {
        #[command(flatten)]
        disk: TestMode,
        #[command(flatten)]
        serve: ServeArgs,
    },
    /// End an ephemeral cluster and remove its directory when standard input ends.
    #[command(hide = true)]
    DevCleanup { name: String },
}

impl Command {
    /// Reads the command line, or exits with help or an error.
    pub(crate) fn read() -> Command {
        // The parser for all commands takes milliseconds to build, and a cluster for a test would
        // wait for it in each of its processes.
        let is_local =
            std::env::args_os().nth(1).is_some_and(|it| it.as_encoded_bytes().starts_with(b"dev"));
        let local = is_local.then(|| LocalCommand::try_parse().ok()).flatten();

        local.map_or_else(|| Cli::parse().command, Command::Local)
    }
}

/// Flags of `quipu serve`. A flag overrides the environment, the environment overrides the config
/// file, and the file overrides the default.
#[derive(Args, Debug, Default)]
#[command(
    after_help = "Every broker config of Kafka can be set: with --set, in the file, or in the \
                  environment, where log.retention.ms is QUIPU_LOG_RETENTION_MS. Quipu's own \
                  begin with quipu. The variables of Kafka's images (KAFKA_*, KAFKA_CFG_*) apply \
                  where nothing else sets a config."
)]
pub(crate) struct ServeArgs {
    /// The data directory, created if it is missing [default: ./quipu-data] [env: QUIPU_DATA_DIR]
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,

    /// The address that clients connect to [default: 127.0.0.1:9092] [env: QUIPU_LISTEN]
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) listen: Option<String>,

    /// The address that clients are told to connect to [default: that of --listen] [env:
    /// QUIPU_ADVERTISE]
    #[arg(long, value_name = "HOST[:PORT]")]
    pub(crate) advertise: Option<String>,

    /// This broker's id in its cluster [default: 1] [env: QUIPU_NODE_ID]
    #[arg(long, value_name = "ID")]
    pub(crate) node_id: Option<u32>,

    /// The address that other brokers connect to [default: this broker's address in --voters] [env:
    /// QUIPU_PEER_LISTEN]
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) peer_listen: Option<String>,

    /// The address that other brokers are told to connect to, if this broker is not in --voters
    /// [default: that of --peer-listen] [env: QUIPU_PEER_ADVERTISE]
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) peer_advertise: Option<String>,

    /// The brokers that elect the controller, the same list on every broker; brokers that are not
    /// listed have no vote [default: this broker alone] [env: QUIPU_VOTERS]
    #[arg(long, value_name = "ID@HOST:PORT,...")]
    pub(crate) voters: Option<String>,

    /// Join a running cluster, in place of --voters: the address at which any member listens for
    /// other brokers [env: QUIPU_JOIN]
    #[arg(long, value_name = "HOST:PORT,...")]
    pub(crate) join: Option<String>,

    /// The address for /metrics, /health/live and /health/ready [default: none] [env:
    /// QUIPU_HTTP_LISTEN]
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) http_listen: Option<String>,

    /// The address of the web console [default: none] [env: QUIPU_CONSOLE]
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) console: Option<String>,

    #[command(flatten)]
    pub(crate) console_flags: ConsoleFlags,

    /// The address of the schema registry [default: none] [env: QUIPU_SCHEMA_REGISTRY_LISTEN]
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) schema_registry_listen: Option<String>,

    /// Start without a usable recovery point: read every log in full, and truncate it at an invalid
    /// batch in its last segment; no effect while the file `recovery-point` is usable
    #[arg(long)]
    pub(crate) rescan: bool,
    /// Declare that the data directory is a restored snapshot of a volume, which may lack the newest
    /// records; copied files are noticed without this flag
    #[arg(long)]
    pub(crate) restored: bool,

    /// Truncate the logs of these partitions at their first damage, and keep the rest in a .damaged
    /// file; only for one start, where no replica is intact. TOPIC-PARTITION:OFFSET also gives up
    /// missing segments below that offset
    #[arg(long, value_name = "TOPIC-PARTITION,...", value_delimiter = ',')]
    pub(crate) salvage: Vec<String>,

    /// Declare that the log directory with this id is gone for good: its replicas are created again,
    /// and copied from other brokers
    #[arg(long, value_name = "ID", allow_hyphen_values = true)]
    pub(crate) replaced_log_dir: Vec<String>,

    /// Form a new cluster even if other brokers or the bucket belong to one; only for one start, with an
    /// empty data directory
    #[arg(long)]
    pub(crate) new_cluster: bool,

    /// Make this broker the only voter, with the newest metadata of all running nodes, when a majority
    /// of the voters is lost for good; it acts once, and does nothing beside a working quorum
    #[arg(long)]
    pub(crate) recover_quorum: bool,

    /// The config file: TOML, or Kafka's server.properties
    #[arg(long, value_name = "FILE", env = "QUIPU_CONFIG")]
    pub(crate) config: Option<PathBuf>,

    /// Set one config by its name; may be given more than once
    #[arg(long, alias = "override", value_name = "NAME=VALUE")]
    pub(crate) set: Vec<String>,

    /// The log level: error, warn, info, debug or trace, also for single modules, as in
    /// info,quipu_net=debug
    #[arg(long, value_name = "LEVEL", env = "QUIPU_LOG_LEVEL", default_value = "info")]
    pub(crate) log_level: String,

    /// The log format [default: text on a terminal, else json]
    #[arg(long, value_name = "FORMAT", env = "QUIPU_LOG_FORMAT")]
    pub(crate) log_format: Option<LogFormat>,

    /// Stop cleanly when standard input ends, as after a signal; for a parent process that may
    /// itself be killed
    #[arg(long, hide = true)]
    pub(crate) stop_at_eof: bool,
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory, Parser};

    use super::{Cli, Command};

    #[test]
    fn command_line_is_well_formed() {
        Cli::command().debug_assert();
    }

    #[test]
    fn help_shows_the_defaults() {
        let mut command = Cli::command();
        let help = command.find_subcommand_mut("serve").unwrap().render_long_help().to_string();
        for shown in
            ["./quipu-data", "127.0.0.1:9092", "[default: 1]", "[default: info]", "QUIPU_DATA_DIR"]
        {
            assert!(help.contains(shown), "{shown} is not in\n{help}");
        }
    }

    #[test]
    fn set_can_be_repeated() {
        let cli = Cli::parse_from([
            "quipu",
            "serve",
            "--set",
            "a=1",
            "--override",
            "b=2",
            "--node-id",
            "3",
        ]);
        let Command::Serve(args) = cli.command else { panic!("serve was asked for") };
        assert_eq!(args.set, ["a=1", "b=2"]);
        assert_eq!(args.node_id, Some(3));
    }
}
