//! `quipu console`: serves the web console for any cluster, in a process of its own.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{ArgMatches, Args, FromArgMatches, ValueHint};
use quipu_cli::client_file::ClientFile;
use quipu_cli::remote::{choose_bootstrap, put};
use quipu_cli::settings::is_of_a_service;
use quipu_cli::signals::Signals;
use quipu_client::Address;
use quipu_net::security::Security;
use quipu_security::dynamic_stores::DynamicStores;
use quipu_security::settings::SecuritySettings;
use quipu_security::{CONSOLE_LISTENER, of_http};

use crate::console::error::ConsoleError;
use crate::console::flags::ConsoleFlags;
use crate::console::names::{ALLOW_ANONYMOUS, DEFAULT_ADDRESS, LISTEN, PREFIX, URL};
use crate::console::plan::ConsolePlan;

/// The flags, and the brokers that they or the file name.
#[derive(Debug)]
pub(crate) struct ConsoleArgs {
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

    /// A file with properties of Kafka's Java client or of kcat. If it has SASL and no password,
    /// each visitor logs in
    #[arg(
        long,
        value_name = "FILE",
        value_hint = ValueHint::AnyPath,
        env = "QUIPU_COMMAND_CONFIG",
        value_parser = ClientFile::read_properties
    )]
    command_config: Option<ClientFile>,

    /// The address of the console
    #[arg(long, value_name = "HOST:PORT", env = "QUIPU_CONSOLE", default_value = DEFAULT_ADDRESS)]
    listen: String,

    /// The URL at which browsers reach the console by a name or through a proxy, with its path
    /// prefix; may be given more than once
    #[arg(long, value_name = "URL", env = "QUIPU_CONSOLE_URL", value_delimiter = ',')]
    url: Vec<String>,

    /// Listen beyond loopback although visitors do not log in
    #[arg(long, env = "QUIPU_CONSOLE_ALLOW_ANONYMOUS")]
    allow_anonymous: bool,

    /// Serve with TLS: a PEM file with the certificate and its chain
    #[arg(long, value_name = "FILE")]
    tls_certificate: Option<PathBuf>,

    /// A PEM file with the key, unless it is in the file of the certificate
    #[arg(long, value_name = "FILE", requires = "tls_certificate")]
    tls_key: Option<PathBuf>,

    #[command(flatten)]
    console_flags: ConsoleFlags,
}

impl Args for ConsoleArgs {
    fn augment_args(command: clap::Command) -> clap::Command {
        Flags::augment_args(command)
            .mut_arg("read_only", |flag| flag.env("QUIPU_CONSOLE_READ_ONLY"))
            .mut_arg("schema_registry", |flag| flag.env("QUIPU_CONSOLE_SCHEMA_REGISTRY"))
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        ConsoleArgs::augment_args(command)
    }
}

impl FromArgMatches for ConsoleArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<ConsoleArgs, clap::Error> {
        let flags = Flags::from_arg_matches(matches)?;
        let file = flags.command_config.clone().unwrap_or_default();

        Ok(ConsoleArgs {
            bootstrap: choose_bootstrap(matches, flags.bootstrap.clone(), &file)?,
            flags,
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = ConsoleArgs::from_arg_matches(matches)?;
        Ok(())
    }
}

impl ConsoleArgs {
    /// Serves the console until the process is asked to stop.
    pub(crate) fn run(self) -> ExitCode {
        match self.serve() {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => {
                eprintln!("error: {error}");
                ExitCode::FAILURE
            }
        }
    }

    fn serve(self) -> Result<(), ConsoleError> {
        let ConsoleArgs { flags, bootstrap } = self;
        crate::logs::start("info", None)?;

        let mut settings = BTreeMap::from([
            (LISTEN.to_owned(), flags.listen.clone()),
            (URL.to_owned(), flags.url.join(",")),
            (ALLOW_ANONYMOUS.to_owned(), flags.allow_anonymous.to_string()),
        ]);
        settings.extend(flags.console_flags.given().map(|given| (given.name, given.value)));

        let tls = flags.tls()?;
        let properties = flags.command_config.unwrap_or_default().properties;
        check_variables(std::env::vars_os(), flags.tls_certificate.is_some())?;
        if let Some(name) = properties.0.keys().find(|name| name.starts_with(PREFIX)) {
            return Err(ConsoleError::OnlyOfBrokers(name.clone()));
        }

        let console = ConsolePlan::new(&settings, bootstrap, &properties, tls)?.bind()?;

        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.map_err(ConsoleError::Thread)?.block_on(async {
            let mut signals = Signals::listen()?;
            put(format_args!("console     {}", console.start()?));

            signals.next().await;
            Ok(())
        })
    }
}

impl Flags {
    fn tls(&self) -> Result<Security, ConsoleError> {
        let Some(certificate) = &self.tls_certificate else { return Ok(Security::default()) };
        let read = |path: &PathBuf| {
            let bytes = std::fs::read(path)
                .map_err(|cause| ConsoleError::Read { path: path.clone(), cause })?;
            String::from_utf8(bytes).map_err(|_| ConsoleError::NotPem(path.clone()))
        };

        // A file with both is read again when it changes, as the keystore of a listener is.
        let stores = match &self.tls_key {
            None => vec![("ssl.keystore.location", certificate.display().to_string())],
            Some(key) => vec![
                ("ssl.keystore.certificate.chain", read(certificate)?),
                ("ssl.keystore.key", read(key)?),
            ],
        };
        let stores: BTreeMap<String, String> =
            stores.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();

        of_http(CONSOLE_LISTENER, &SecuritySettings::new(&stores), &DynamicStores::default())
            .map_err(ConsoleError::Tls)
    }
}

/// Refuses a variable for the console that would have no effect, since it may be a protection.
fn check_variables(
    variables: impl IntoIterator<Item = (OsString, OsString)>,
    has_tls: bool,
) -> Result<(), ConsoleError> {
    for (name, value) in variables {
        let name = name.to_string_lossy();
        let Some(rest) = name.strip_prefix("QUIPU_CONSOLE_") else { continue };

        let takes_effect = match rest {
            "URL" | "ALLOW_ANONYMOUS" | "READ_ONLY" | "SCHEMA_REGISTRY" => true,
            "TLS" => has_tls || value.eq_ignore_ascii_case("false"),
            _ => value.is_empty() || is_of_a_service(rest, &value),
        };
        if !takes_effect {
            return Err(ConsoleError::OnlyOfBrokers(name.into_owned()));
        }
    }

    Ok(())
}

#[test]
fn variable_without_effect_is_refused() {
    let is_refused = |name: &str, value: &str| {
        check_variables([(format!("QUIPU_CONSOLE_{name}").into(), value.into())], false).is_err()
    };

    assert!(is_refused("READONLY", "true") && is_refused("TLS", "true"));
    assert!(!is_refused("READ_ONLY", "true") && !is_refused("PORT", "tcp://10.0.0.7:9080"));
}
