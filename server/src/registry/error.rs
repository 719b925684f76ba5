//! The reasons why the schema registry does not start.

use std::io;
use std::str::FromStr;

use quipu_cli::entropy::EntropyError;
use quipu_cli::signals::SignalError;
use quipu_client::Address;
use quipu_security::error::SecurityError;

use super::names::{ALLOW_ANONYMOUS, CLIENT_CONFIG, COMPATIBILITY, LISTEN, TOPIC};
use crate::addresses::ResolveError;
use crate::console::error::PemError;
use crate::endpoint::{Endpoint, EndpointError};
use crate::logs::LogError;

#[derive(Debug, thiserror::Error)]
pub(crate) enum RegistryError {
    #[error("the schema registry's address '{0}' has no port; write {0}:8081")]
    WithoutPort(String),
    #[error("the schema registry's address: {0}")]
    Address(#[from] EndpointError),
    #[error(
        "the schema registry has no logins, since it connects to the brokers without SASL. So \
         whoever reaches {0} could read, add and delete schemas. Use 127.0.0.1 or a listener with \
         SASL, or accept that with {ALLOW_ANONYMOUS}=true (--allow-anonymous of `quipu schema-registry`)"
    )]
    Anonymous(Endpoint),
    #[error(
        "cannot serve the schema registry at {endpoint}: {cause}; choose another address ({LISTEN})"
    )]
    Listen { endpoint: Endpoint, cause: io::Error },
    #[error(
        "{COMPATIBILITY}: '{0}' is not NONE, or BACKWARD, FORWARD or FULL with or without _TRANSITIVE"
    )]
    Level(String),
    #[error("{TOPIC}: {0}")]
    Topic(String),
    #[error(
        "the schema registry needs a listener for clients, which this node lacks; name other \
         brokers as bootstrap.servers in {CLIENT_CONFIG}"
    )]
    NoListener,
    #[error("{CLIENT_CONFIG}: {0}")]
    ClientConfig(String),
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
    #[error(
        "listener {0} requires a certificate, and the schema registry does not use the broker's own. \
         Give it one in {CLIENT_CONFIG}"
    )]
    NeedsCertificate(String),
    #[error("the schema registry's TLS: {0}")]
    Tls(SecurityError),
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
    Resolve(#[from] ResolveError),
    #[error(transparent)]
    Log(#[from] LogError),
    #[error(transparent)]
    Signal(#[from] SignalError),
}
