//! The flags of `quipu dev`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use quipu_admin::topics::NewTopic;

use super::faults::command::FaultArgs;
use crate::console::flags::ConsoleFlags;
use crate::endpoint::Endpoint;

/// Flags of `quipu dev`.
#[derive(Args, Debug)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct DevArgs {
    #[command(subcommand)]
    pub(super) command: Option<DevCommand>,

    /// The number of brokers
    #[arg(
        long,
        value_name = "COUNT",
        default_value_t = 3,
        value_parser = clap::value_parser!(u16).range(1..=9)
    )]
    pub(crate) nodes: u16,

    /// The data directory; each broker has a subdirectory, named after its id
    #[arg(long, value_name = "DIR", default_value = "./quipu-dev")]
    pub(crate) data_dir: PathBuf,

    /// The address that clients connect to on the first broker; the other brokers use the ports
    /// after it, and brokers connect to one another on the ports 10000 above. With port 0, all
    /// get free ports
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:9092")]
    pub(crate) listen: String,

    /// Keep the data in a temporary directory, never sync it, and remove it at the end; also end
    /// when the parent process does
    #[arg(long, conflicts_with = "data_dir")]
    pub(super) ephemeral: bool,

    /// Offer faults to `quipu dev fault`; --ephemeral, --topic, --format json and port 0 imply it
    #[arg(long)]
    pub(super) faults: bool,

    /// Create this topic before the cluster is reported as ready; may be given more than once
    #[arg(long = "topic", value_name = "NAME[:PARTITIONS[:REPLICAS]]", value_parser = topic)]
    pub(super) topics: Vec<NewTopic>,

    /// How the addresses are printed; json is one line
    #[arg(long, value_enum, default_value_t = Format::Text)]
    pub(super) format: Format,

    /// The first broker's address for /metrics, /health/live and /health/ready; the other brokers
    /// use the ports after it [default: none]
    #[arg(long, value_name = "HOST:PORT", env = "QUIPU_HTTP_LISTEN")]
    pub(crate) http_listen: Option<String>,

    /// The address of the web console, or off; if its port is taken, another one is used [default:
    /// 127.0.0.1:9080; off with --ephemeral] [env: QUIPU_CONSOLE]
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) console: Option<String>,

    #[command(flatten)]
    pub(crate) console_flags: ConsoleFlags,

    /// The address of the schema registry, or off; if its port is taken, another one is used [default:
    /// 127.0.0.1:8081; any port with --ephemeral] [env: QUIPU_SCHEMA_REGISTRY_LISTEN]
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) schema_registry_listen: Option<String>,

    /// Set one config of all brokers; may be given more than once
    #[arg(long, value_name = "NAME=VALUE")]
    pub(crate) set: Vec<String>,

    /// The log level: error, warn, info, debug or trace, also for single modules, as in
    /// info,quipu_net=debug
    #[arg(long, value_name = "LEVEL", env = "QUIPU_LOG_LEVEL", default_value = "info")]
    pub(crate) log_level: String,
}

#[derive(Debug, Subcommand)]
pub(super) enum DevCommand {
    /// Cause a fault in a running `quipu dev`
    Fault(FaultArgs),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Format {
    Text,
    Json,
}

impl DevArgs {
    /// Returns whether the flags ask for a cluster for tests.
    pub(super) fn is_for_tests(&self) -> bool {
        self.ephemeral
            || self.faults
            || self.format == Format::Json
            || !self.topics.is_empty()
            || Endpoint::parse(&self.listen).is_ok_and(|first| first.port == 0)
    }
}

fn topic(text: &str) -> Result<NewTopic, &'static str> {
    const FORM: &str = "write NAME, NAME:PARTITIONS or NAME:PARTITIONS:REPLICAS, as in orders:6";
    let count = |part: &str| part.parse::<i32>().ok().filter(|count| *count > 0).ok_or(FORM);

    let mut parts = text.splitn(3, ':');
    let name = parts.next().filter(|name| !name.is_empty()).ok_or(FORM)?;
    let partitions = parts.next().map(count).transpose()?;
    let replicas = parts.next().map(count).transpose()?;

    Ok(NewTopic {
        name: name.to_owned(),
        partitions,
        replication_factor: replicas.map(i16::try_from).transpose().map_err(|_| FORM)?,
        ..NewTopic::default()
    })
}

#[test]
fn topic_may_have_partitions_and_replicas() {
    let counts = |text| topic(text).map(|it| (it.partitions, it.replication_factor)).ok();

    assert_eq!(counts("orders"), Some((None, None)));
    assert_eq!(counts("orders:6:1"), Some((Some(6), Some(1))));
    for wrong in ["", ":6", "orders:", "orders:0", "orders:six", "orders:1:1:1"] {
        assert_eq!(counts(wrong), None, "{wrong}");
    }
}
