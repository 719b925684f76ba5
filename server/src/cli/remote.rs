//! What all commands that talk to a cluster share: its address, the output format, and the timeout.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::io::{self, Write};
use std::time::Duration;

use clap::{Args, ValueEnum, ValueHint};
use quipu_admin::connection::Connection;
use quipu_client::{Address, ClientSettings, Event};
use quipu_net::client::Events;
use quipu_net::security::Security;

use super::arguments::seconds;
use super::error::CommandError;
use super::table::{printable, printable_lines};
use crate::security::of_client;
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
    #[arg(
        long,
        short_alias = 'm',
        value_name = "SECONDS",
        default_value = "30",
        value_parser = seconds
    )]
    pub(crate) timeout: Duration,

    /// A file with the settings of Kafka's Java client for TLS and SASL: security.protocol, ssl.*,
    /// sasl.*
    #[arg(
        long,
        value_name = "FILE",
        value_hint = ValueHint::AnyPath,
        env = "QUIPU_COMMAND_CONFIG",
        value_parser = read_security
    )]
    pub(crate) command_config: Option<Security>,
}

/// Loads the certificates and the login of `--command-config`.
fn read_security(path: &str) -> Result<Security, CommandError> {
    let given = resolve_for_client(from_file(path.as_ref())?)?;
    let settings = SecuritySettings::new(given.iter().map(|given| (&given.name, &given.value)));
    Ok(of_client(&settings)?)
}

/// The output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Readable text
    Text,
    /// JSON, for programs
    Json,
}

/// Writes a line of a result. If that fails, the process ends with an error, unless the reader has
/// closed standard output.
pub(crate) fn put(line: impl Display) {
    let written = writeln!(std::io::stdout(), "{}", printable_lines(&line.to_string()));
    if let Some(why) = written.err().and_then(unwritten) {
        eprintln!("error: {why}");
        std::process::exit(1);
    }
}

/// Returns why standard output could not be written. `None` if its reader has closed it, as
/// `| head` does: that is no error.
pub(crate) fn unwritten(error: io::Error) -> Option<CommandError> {
    (error.kind() != io::ErrorKind::BrokenPipe).then_some(CommandError::Output(error))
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
    pub(crate) fn open(&self) -> Connection {
        self.open_with(self.settings())
    }

    /// Does the same, with other settings.
    pub(crate) fn open_with(&self, settings: ClientSettings) -> Connection {
        let (cluster, events) = self.connect(settings);
        tokio::spawn(complain(events));
        cluster
    }

    /// Opens a client, and leaves its events to the caller.
    pub(crate) fn connect(&self, settings: ClientSettings) -> (Connection, Events) {
        Connection::open(settings, self.command_config.clone().unwrap_or_default(), self.timeout)
    }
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
