//! `cub kafka-ready` of Confluent's images: waits until a cluster has enough brokers.

use std::path::PathBuf;
use std::time::Duration;

use clap::Subcommand;

use super::error::ScriptError;
use super::properties::Properties;
use crate::arguments::{address, seconds};
use crate::error::CommandError;
use crate::remote::Remote;

/// The time between two requests.
const PAUSE: Duration = Duration::from_millis(200);

/// Wait for a service
#[derive(Debug, Subcommand)]
pub(super) enum Cub {
    /// Wait until the cluster has enough brokers
    KafkaReady {
        /// The least number of brokers
        expected_brokers: usize,
        /// How long to wait, in seconds
        #[arg(value_parser = seconds)]
        timeout: Duration,
        /// The brokers to connect to [default: bootstrap.servers of the file]
        #[arg(short, long = "bootstrap_broker_list", value_name = "HOST:PORT,...")]
        bootstrap: Option<String>,
        /// A file with properties; only bootstrap.servers and the settings for TLS and SASL are
        /// read
        #[arg(short, long, value_name = "FILE")]
        config: Option<PathBuf>,
        /// Overrides security.protocol of the file
        #[arg(short, long, alias = "security_protocol")]
        security_protocol: Option<String>,
    },
}

impl Cub {
    pub(super) async fn run(self) -> Result<(), CommandError> {
        let Cub::KafkaReady { expected_brokers, timeout, bootstrap, config, security_protocol } =
            self;
        let protocol =
            security_protocol.map(|protocol| ("security.protocol".to_string(), protocol));
        let mut properties = Properties::read(config.as_deref(), protocol.as_slice())?;
        let security = properties.security()?;
        let bootstrap = bootstrap.or(properties.text("bootstrap.servers"));
        let bootstrap = bootstrap.ok_or(ScriptError::MissingBootstrap)?;
        let bootstrap = bootstrap.split(',').map(address).collect::<Result<_, _>>()?;
        let cluster = Remote::of_script(bootstrap, timeout, security).open();
        let mut found = 0;
        let waiting = async {
            loop {
                if let Ok(metadata) = cluster.metadata(Some(&[])).await {
                    found = metadata.brokers.len();
                    if found >= expected_brokers {
                        return;
                    }
                }
                tokio::time::sleep(PAUSE).await;
            }
        };

        let ready = tokio::time::timeout(timeout, waiting).await;
        ready.map_err(|_| ScriptError::TooFewBrokers { expected: expected_brokers, found }.into())
    }
}
