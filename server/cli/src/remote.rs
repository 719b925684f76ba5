//! What all commands that talk to a cluster share: its address, the output format, and the timeout.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::io::{self, Write};
use std::time::Duration;

use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{ArgMatches, Args, FromArgMatches, ValueEnum, ValueHint};
use quipu_admin::brokers::api_versions;
use quipu_admin::connection::{Connection, responsive};
use quipu_client::{Address, ClientSettings, Event, Target};
use quipu_registry_client::requests::RegistryClient;
use quipu_transport::client::{ConnectError, Events, dial};
use quipu_transport::security::Security;
use serde_json::{Value, json};

use crate::arguments::seconds;
use crate::client_file::ClientFile;
use crate::error::CommandError;
use crate::schema::error::SchemaError;
use crate::schema::location::RegistryFlag;
use crate::table::printable_lines;
use crate::warning::{warn, without_effect};

/// The client id of `quipu audit`, which the faults of a test cluster spare.
pub const AUDIT_CLIENT_ID: &str = "quipu-audit";

/// How long refused connections are retried without `--timeout`. A broker that was started a moment
/// before the command opens its port within that time.
const REFUSED_PATIENCE: Duration = Duration::from_secs(2);

/// The cluster of a command, and how to talk to it. It may be any Kafka cluster, not only Quipu.
#[derive(Clone, Debug)]
pub(crate) struct Remote {
    pub(crate) bootstrap: Vec<Address>,
    pub(crate) format: Format,
    pub(crate) timeout: Duration,
    /// True if the user has chosen the timeout. It then applies to refused connections too.
    pub(crate) has_own_timeout: bool,
    /// The flags that name the cluster, for commands that are suggested.
    pub(crate) cluster_flags: String,
    file: ClientFile,
}

// No doc comment: clap would show it as the description of each command.
#[derive(Args, Debug)]
struct RemoteFlags {
    /// The brokers to connect to first; the other brokers are found through them. Overrides
    /// bootstrap.servers of --command-config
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
    bootstrap: Vec<Address>,

    /// The output format
    #[arg(long, value_enum, default_value_t = Format::Text)]
    format: Format,

    /// How long to try, in seconds; unless it is given, a refused connection is tried for 2 s
    #[arg(
        long,
        short_alias = 'm',
        value_name = "SECONDS",
        default_value = "30",
        value_parser = seconds
    )]
    timeout: Duration,

    /// A file with properties of Kafka's Java client or of kcat: bootstrap.servers, client.id,
    /// security.protocol, ssl.*, sasl.*
    #[arg(
        long,
        value_name = "FILE",
        value_hint = ValueHint::AnyPath,
        env = "QUIPU_COMMAND_CONFIG",
        value_parser = ClientFile::read
    )]
    command_config: Option<ClientFile>,
}

impl Args for Remote {
    fn augment_args(command: clap::Command) -> clap::Command {
        RemoteFlags::augment_args(command)
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        RemoteFlags::augment_args_for_update(command)
    }
}

impl FromArgMatches for Remote {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Remote, clap::Error> {
        let flags = RemoteFlags::from_arg_matches(matches)?;
        let file = flags.command_config.unwrap_or_default();
        let bootstrap = choose_bootstrap(matches, flags.bootstrap, &file)?;

        Ok(Remote {
            cluster_flags: cluster_flags(&bootstrap, matches),
            bootstrap,
            format: flags.format,
            timeout: flags.timeout,
            has_own_timeout: matches.value_source("timeout") == Some(ValueSource::CommandLine),
            file,
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Remote::from_arg_matches(matches)?;
        Ok(())
    }
}

/// Returns the flags with which any command, also one of Kafka's scripts, reaches the same cluster.
fn cluster_flags(bootstrap: &[Address], matches: &ArgMatches) -> String {
    let brokers = Vec::from_iter(bootstrap.iter().map(Address::to_string)).join(",");
    let file = matches.get_raw("command_config").and_then(|mut paths| paths.next()?.to_str());

    let flags = [Some(["-b", &brokers]), file.map(|path| ["--command-config", path])];
    shlex::try_join(flags.into_iter().flatten().flatten()).unwrap_or_default()
}

/// Chooses between the brokers of the flag or its variable, and those of the file. Fails if either
/// may be meant: a wrong guess could change another cluster.
pub fn choose_bootstrap(
    matches: &ArgMatches,
    of_flag: Vec<Address>,
    file: &ClientFile,
) -> Result<Vec<Address>, clap::Error> {
    let of_file = &file.bootstrap;
    let is_file_named = matches.value_source("command_config") == Some(ValueSource::CommandLine);
    let is_same = of_flag.iter().any(|address| of_file.contains(address));

    match matches.value_source("bootstrap") {
        Some(ValueSource::DefaultValue) if of_file.is_empty() => {
            refuse_misspelt_servers(file, &of_flag[0]).map(|()| of_flag)
        }
        _ if of_file.is_empty() => Ok(of_flag),
        Some(ValueSource::DefaultValue) => Ok(of_file.to_vec()),
        Some(ValueSource::EnvVariable) if is_file_named && !is_same => {
            let text = format!(
                "QUIPU_BOOTSTRAP names {}, but bootstrap.servers of --command-config names {}; \
                 choose one with --bootstrap",
                of_flag[0], of_file[0]
            );
            Err(clap::Error::raw(ErrorKind::ArgumentConflict, printable_lines(&text)))
        }
        _ => Ok(of_flag),
    }
}

/// Fails if the file or a variable was meant to name the cluster, so that the default does not.
fn refuse_misspelt_servers(file: &ClientFile, default: &Address) -> Result<(), clap::Error> {
    let in_file = file.properties.0.keys().find(|name| name.to_lowercase().contains("bootstrap"));
    let mut variables = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());

    let mistake = match (in_file, variables.find(|name| name.starts_with("QUIPU_BOOTSTRAP_"))) {
        (Some(name), _) if name == "bootstrap.servers" => {
            format!("{name} of --command-config is empty")
        }
        (Some(name), _) => format!("--command-config has {name}, but not bootstrap.servers"),
        (None, Some(name)) => format!("{name} is set, but not QUIPU_BOOTSTRAP"),
        (None, None) => return Ok(()),
    };

    let text = format!("{mistake}; correct that, or pass --bootstrap {default} for the default");
    Err(clap::Error::raw(ErrorKind::ArgumentConflict, printable_lines(&text)))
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
pub fn put(line: impl Display) {
    let written = writeln!(std::io::stdout(), "{}", printable_lines(&line.to_string()));
    if let Some(why) = written.err().and_then(unwritten) {
        eprintln!("error: {why}");
        std::process::exit(1);
    }
}

/// Formats partitions for programs.
pub(crate) fn partitions_json(partitions: &[(String, i32)]) -> Value {
    partitions.iter().map(|(topic, index)| json!({"topic": topic, "partition": index})).collect()
}

/// Returns why standard output could not be written. `None` if its reader has closed it, as
/// `| head` does: that is no error.
pub(crate) fn unwritten(error: io::Error) -> Option<CommandError> {
    (error.kind() != io::ErrorKind::BrokenPipe).then_some(CommandError::Output(error))
}

impl Remote {
    /// Sets the client id, unless the user's file has one.
    pub(crate) fn default_client_id(&mut self, id: &str) {
        self.file.client_id.get_or_insert_with(|| id.into());
    }

    /// Returns the cluster of one of Kafka's scripts, which has read its properties itself.
    pub(crate) fn of_script(
        bootstrap: Vec<Address>,
        timeout: Duration,
        security: Security,
    ) -> Remote {
        let file = ClientFile { security, ..ClientFile::default() };
        Remote {
            bootstrap,
            format: Format::Text,
            timeout,
            has_own_timeout: true,
            cluster_flags: String::new(),
            file,
        }
    }

    /// Returns a client of the cluster's schema registry.
    pub(crate) fn registry(&self, flag: &RegistryFlag) -> Result<RegistryClient, SchemaError> {
        flag.client(&self.bootstrap, &self.file, self.timeout)
    }

    /// Warns of properties in the file for which the command has a flag instead.
    pub(crate) fn warn_of_properties(&self, flags: &[(&str, &str)]) {
        for (property, flag) in flags {
            if self.file.properties.0.contains_key(*property) {
                let name = format_args!("{property} in --command-config");
                without_effect(name, format_args!("this command takes {flag} instead"));
            }
        }
    }

    /// Returns the settings for a client of this cluster.
    pub(crate) fn settings(&self) -> ClientSettings {
        let timeout_ms = i64::try_from(self.timeout.as_millis()).unwrap_or(i64::MAX);
        let usual = ClientSettings::new(self.bootstrap.clone());
        ClientSettings {
            client_id: self.file.client_id.clone().unwrap_or_else(|| "quipu-cli".into()),
            seed: u64::from(std::process::id()),
            request_timeout_ms: timeout_ms.min(usual.request_timeout_ms),
            connect_timeout_ms: timeout_ms.min(usual.connect_timeout_ms),
            unknown_topic_timeout_ms: timeout_ms.min(usual.unknown_topic_timeout_ms),
            auto_create_topics: false,
            ..usual
        }
    }

    /// Returns the same, for a client that begins with a bootstrap server that answers.
    pub(crate) async fn settings_for_responsive(&self) -> ClientSettings {
        let first_bootstrap = responsive(&self.file.security, &self.bootstrap).await;

        ClientSettings { first_bootstrap, ..self.settings() }
    }

    /// Opens a client, and waits until a broker has accepted its connection and its login.
    pub(crate) async fn reach(&self) -> Result<Connection, CommandError> {
        let cluster = self.open_with(self.settings_for_responsive().await);
        self.greet(&cluster).await?;
        Ok(cluster)
    }

    /// Waits until a broker has accepted a connection and the login of a client.
    pub(crate) async fn greet(&self, cluster: &Connection) -> Result<(), CommandError> {
        tokio::select! {
            biased;
            versions = api_versions(cluster, Target::Any, "quipu-cli") => Ok(versions.map(drop)?),
            true = self.is_refused(), if !self.has_own_timeout => {
                let addresses: Vec<_> = self.bootstrap.iter().map(Address::to_string).collect();
                Err(CommandError::ConnectionRefused { addresses: addresses.join(",") })
            }
        }
    }

    /// Returns whether all bootstrap servers refuse connections after a short wait.
    async fn is_refused(&self) -> bool {
        tokio::time::sleep(REFUSED_PATIENCE).await;
        for address in &self.bootstrap {
            if !matches!(dial(address, self.timeout).await, Err(ConnectError::Refused)) {
                return false;
            }
        }

        true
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
        Connection::open(settings, self.file.security.clone(), self.timeout)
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
        warn(format_args!("{line}; trying again"));
    }
}
