//! What `quipu console` and `quipu schema-registry` share: the flags for their brokers and their
//! TLS, and running until a signal.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

use clap::{ArgMatches, Args, FromArgMatches, ValueHint};
use quipu_cli::client_file::{ClientFile, Properties};
use quipu_cli::remote::choose_bootstrap;
use quipu_cli::signals::{SignalError, Signals};
use quipu_client::Address;

use crate::console::error::PemError;

/// The brokers that the flags or their file name, and the properties in that file.
#[derive(Debug)]
pub(super) struct Brokers {
    pub(super) bootstrap: Vec<Address>,
    pub(super) properties: Properties,
}

// No doc comment: clap would show it as the description of each command.
#[derive(Args, Debug)]
struct BrokerFlags {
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

    /// A file with properties of Kafka's Java client or of kcat. If it has SASL, the clients of a
    /// registry log in as the cluster's users; so do the visitors of a console, unless it has a
    /// password
    #[arg(
        long,
        value_name = "FILE",
        value_hint = ValueHint::AnyPath,
        env = "QUIPU_COMMAND_CONFIG",
        value_parser = ClientFile::read_properties
    )]
    command_config: Option<ClientFile>,
}

#[derive(Args, Debug)]
pub(super) struct TlsFlags {
    /// Serve with TLS: a PEM file with the certificate and its chain
    #[arg(long, value_name = "FILE")]
    pub(super) tls_certificate: Option<PathBuf>,

    /// A PEM file with the key, unless it is in the file of the certificate
    #[arg(long, value_name = "FILE", requires = "tls_certificate")]
    tls_key: Option<PathBuf>,
}

impl Args for Brokers {
    fn augment_args(command: clap::Command) -> clap::Command {
        BrokerFlags::augment_args(command)
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        BrokerFlags::augment_args(command)
    }
}

impl FromArgMatches for Brokers {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Brokers, clap::Error> {
        let flags = BrokerFlags::from_arg_matches(matches)?;
        let file = flags.command_config.unwrap_or_default();

        Ok(Brokers {
            bootstrap: choose_bootstrap(matches, flags.bootstrap, &file)?,
            properties: file.properties,
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Brokers::from_arg_matches(matches)?;
        Ok(())
    }
}

impl TlsFlags {
    /// Returns the settings of a listener with this certificate, if the flags name one.
    pub(super) fn stores(&self) -> Result<Option<BTreeMap<String, String>>, PemError> {
        let Some(certificate) = &self.tls_certificate else { return Ok(None) };
        let read = |path: &PathBuf| {
            let bytes = std::fs::read(path)
                .map_err(|cause| PemError::Read { path: path.clone(), cause })?;
            String::from_utf8(bytes).map_err(|_| PemError::NotPem(path.clone()))
        };

        // A file with both is read again when it changes, as the keystore of a listener is.
        let stores = match &self.tls_key {
            None => vec![("ssl.keystore.location", certificate.display().to_string())],
            Some(key) => vec![
                ("ssl.keystore.certificate.chain", read(certificate)?),
                ("ssl.keystore.key", read(key)?),
            ],
        };
        Ok(Some(stores.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()))
    }
}

/// Calls `start`, and waits until the process is asked to stop.
pub(super) fn run_until_signal<E: From<SignalError>>(
    start: impl FnOnce() -> Result<(), E>,
    without_thread: fn(io::Error) -> E,
) -> Result<(), E> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();

    runtime.map_err(without_thread)?.block_on(async {
        let mut signals = Signals::listen()?;
        start()?;

        signals.next().await;
        Ok(())
    })
}
