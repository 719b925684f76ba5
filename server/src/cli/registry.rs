//! `quipu schema-registry`: serves the schema registry for any cluster, in a process of its own.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::process::ExitCode;

use clap::{ArgMatches, Args, FromArgMatches, ValueHint};
use quipu_cli::client_file::ClientFile;
use quipu_cli::remote::{choose_bootstrap, put};
use quipu_cli::settings::is_of_a_service;
use quipu_cli::signals::Signals;
use quipu_client::Address;

use crate::registry::error::RegistryError;
use crate::registry::names::{
    ALLOW_ANONYMOUS, COMPATIBILITY, DEFAULT_ADDRESS, FOREIGN_GROUP, LISTEN, TOPIC,
};
use crate::registry::plan::RegistryPlan;

/// The flags, and the brokers that they or the file name.
#[derive(Debug)]
pub(crate) struct RegistryArgs {
    flags: Flags,
    bootstrap: Vec<Address>,
}

// No doc comment: clap would show it as the description of the command.
#[derive(Args, Debug)]
struct Flags {
    /// The brokers to connect to first. Overrides bootstrap.servers of --command-config
    #[arg(
        short = 'b',
        long,
        visible_alias = "bootstrap-server",
        value_name = "HOST[:PORT],...",
        env = "QUIPU_BOOTSTRAP",
        default_value = "127.0.0.1:9092",
        value_delimiter = ','
    )]
    bootstrap: Vec<Address>,

    /// A file with properties of Kafka's Java client or of kcat: the registry's TLS and login
    #[arg(
        long,
        value_name = "FILE",
        value_hint = ValueHint::AnyPath,
        env = "QUIPU_COMMAND_CONFIG",
        value_parser = ClientFile::read_properties
    )]
    command_config: Option<ClientFile>,

    /// The address of the registry
    #[arg(long, value_name = "HOST:PORT", env = "QUIPU_SCHEMA_REGISTRY_LISTEN", default_value = DEFAULT_ADDRESS)]
    listen: String,

    /// Listen beyond loopback although clients do not log in
    #[arg(long, env = "QUIPU_SCHEMA_REGISTRY_ALLOW_ANONYMOUS")]
    allow_anonymous: bool,

    /// The topic with the schemas
    #[arg(long, env = "QUIPU_SCHEMA_REGISTRY_TOPIC", default_value = "_schemas")]
    topic: String,

    /// The group of Confluent's registry or Karapace. Changes are refused while it has members
    #[arg(
        long,
        value_name = "GROUP",
        env = "QUIPU_SCHEMA_REGISTRY_FOREIGN_GROUP",
        default_value = "schema-registry"
    )]
    foreign_group: String,

    /// The compatibility level, until one is set with PUT /config
    #[arg(
        long,
        value_name = "LEVEL",
        env = "QUIPU_SCHEMA_REGISTRY_COMPATIBILITY",
        default_value = "BACKWARD"
    )]
    compatibility: String,
}

impl Args for RegistryArgs {
    fn augment_args(command: clap::Command) -> clap::Command {
        Flags::augment_args(command)
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        Flags::augment_args(command)
    }
}

impl FromArgMatches for RegistryArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<RegistryArgs, clap::Error> {
        let flags = Flags::from_arg_matches(matches)?;
        let file = flags.command_config.clone().unwrap_or_default();

        Ok(RegistryArgs {
            bootstrap: choose_bootstrap(matches, flags.bootstrap.clone(), &file)?,
            flags,
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = RegistryArgs::from_arg_matches(matches)?;
        Ok(())
    }
}

impl RegistryArgs {
    /// Serves the registry until the process is asked to stop.
    pub(crate) fn run(self) -> ExitCode {
        self.serve().map_or_else(
            |error| {
                eprintln!("error: {error}");
                ExitCode::FAILURE
            },
            |()| ExitCode::SUCCESS,
        )
    }

    fn serve(self) -> Result<(), RegistryError> {
        let RegistryArgs { flags, bootstrap } = self;
        crate::logs::start("info", None)?;
        check_variables(std::env::vars_os())?;

        let settings = [
            (LISTEN, flags.listen),
            (ALLOW_ANONYMOUS, flags.allow_anonymous.to_string()),
            (TOPIC, flags.topic),
            (FOREIGN_GROUP, flags.foreign_group),
            (COMPATIBILITY, flags.compatibility),
        ];
        let settings = BTreeMap::from(settings.map(|(name, value)| (name.to_owned(), value)));
        let properties = flags.command_config.unwrap_or_default().properties;
        let registry = RegistryPlan::new(&settings, bootstrap, &properties)?.bind()?;

        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.map_err(RegistryError::Thread)?.block_on(async {
            let mut signals = Signals::listen()?;
            put(format_args!("registry    {}", registry.start()?));

            signals.next().await;
            Ok(())
        })
    }
}

/// Refuses a variable that would have no effect. It may be a protection, or name another topic.
fn check_variables(
    variables: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<(), RegistryError> {
    let own = ["LISTEN", "ALLOW_ANONYMOUS", "TOPIC", "FOREIGN_GROUP", "COMPATIBILITY"];

    for (name, value) in variables {
        let name = name.to_string_lossy();
        let is_without_effect = match name.strip_prefix("QUIPU_SCHEMA_REGISTRY_") {
            Some(rest) => !own.contains(&rest) && !is_of_a_service(rest, &value),
            None => name.starts_with("SCHEMA_REGISTRY_KAFKA"),
        };

        if is_without_effect && !value.is_empty() {
            return Err(RegistryError::WithoutEffect(name.into_owned()));
        }
    }
    Ok(())
}

#[test]
fn variable_without_effect_is_refused() {
    let is_refused =
        |name: &str, value: &str| check_variables([(name.into(), value.into())]).is_err();

    assert!(is_refused("QUIPU_SCHEMA_REGISTRY_TLS", "true"));
    assert!(is_refused("SCHEMA_REGISTRY_KAFKASTORE_TOPIC", "other"));
    assert!(!is_refused("QUIPU_SCHEMA_REGISTRY_TOPIC", "other"));
    assert!(!is_refused("QUIPU_SCHEMA_REGISTRY_PORT", "tcp://10.0.0.7:8081"));
}
