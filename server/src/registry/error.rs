//! The reasons why the schema registry does not start.

use std::io;
use std::str::FromStr;

use quipu_cli::entropy::EntropyError;
use quipu_cli::signals::SignalError;
use quipu_client::Address;
use quipu_security::error::SecurityError;

use super::names::{CLIENT_CONFIG, COMPATIBILITY, TOPIC};
use crate::console::error::PemError;
use crate::logs::LogError;
use crate::web_service::error::ServiceError;

#[derive(Debug, thiserror::Error)]
pub(crate) enum RegistryError {
    #[error(transparent)]
    Service(#[from] ServiceError),
    #[error(
        "{COMPATIBILITY}: '{0}' is not NONE, or BACKWARD, FORWARD or FULL with or without _TRANSITIVE"
    )]
    Level(String),
    #[error("{TOPIC}: {0}")]
    Topic(String),
    #[error(
        "the schema registry cannot connect to brokers with these settings: {0}. Its login belongs \
         in {CLIENT_CONFIG} (--command-config of `quipu schema-registry`)"
    )]
    Client(#[from] SecurityError),
    #[error(
        "{0} would have no effect on `quipu schema-registry`; remove it. \
         `quipu schema-registry --help` names its flags and variables"
    )]
    WithoutEffect(String),
    #[error(transparent)]
    Pem(#[from] PemError),
    #[error(
        "{0} would have no effect on this registry; remove it. docs/reference/schema-registry.md lists the variables"
    )]
    ImageVariable(String),
    #[error("SCHEMA_REGISTRY_LISTENERS: '{0}' is not one URL such as http://0.0.0.0:8081")]
    ImageListener(String),
    #[error("{name}: {cause}")]
    ImageBroker { name: String, cause: <Address as FromStr>::Err },
    #[error("name the brokers of this registry in SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS")]
    ImageWithoutBrokers,
    #[error(
        "SCHEMA_REGISTRY_SSL_KEYSTORE_LOCATION needs an https URL in SCHEMA_REGISTRY_LISTENERS"
    )]
    ImageWithoutTls,
    #[error("cannot start the schema registry's thread: {0}")]
    Thread(io::Error),
    #[error(transparent)]
    Entropy(#[from] EntropyError),
    #[error(transparent)]
    Log(#[from] LogError),
    #[error(transparent)]
    Signal(#[from] SignalError),
}
