//! The reasons why the console does not start.

use std::io;
use std::path::PathBuf;

use quipu_cli::schema::error::SchemaError;
use quipu_cli::signals::SignalError;
use quipu_http::url::UrlError;
use quipu_security::error::SecurityError;

use super::names::{ALLOW_ANONYMOUS, CLIENT_CONFIG, LISTEN, LISTENER};
use crate::addresses::ResolveError;
use crate::endpoint::{Endpoint, EndpointError};
use crate::logs::LogError;

#[derive(Debug, thiserror::Error)]
pub(crate) enum ConsoleError {
    #[error("the console's address '{0}' has no port; write {0}:9080")]
    WithoutPort(String),
    #[error("the console's address: {0}")]
    Address(#[from] EndpointError),
    #[error("--read-only is for the console, which is off; turn it on with --console HOST:PORT")]
    ReadOnlyWithoutConsole,
    #[error(
        "{0} would have no effect on `quipu console`; remove it. `quipu console --help` names its \
         flags and variables, such as --read-only and --tls-certificate"
    )]
    OnlyOfBrokers(String),
    #[error("{name}: {cause}")]
    Url { name: &'static str, cause: UrlError },
    #[error(
        "the console has no logins, so whoever reaches {0} could read and change all that it may. \
         Use 127.0.0.1 or a listener with SASL, or accept that with {ALLOW_ANONYMOUS}=true \
         (--allow-anonymous of `quipu console`)"
    )]
    Anonymous(Endpoint),
    #[error("cannot serve the console at {endpoint}: {cause}; choose another address ({LISTEN})")]
    Listen { endpoint: Endpoint, cause: io::Error },
    #[error("{LISTENER}: this broker has no listener {0}")]
    UnknownListener(String),
    #[error(
        "the console needs a listener for clients, which this node lacks; name other brokers as \
         bootstrap.servers in {CLIENT_CONFIG}"
    )]
    NoListener,
    #[error(
        "listener {0} requires a certificate, and the console does not use the broker's own. Give it \
         one in {CLIENT_CONFIG}, or choose another listener with {LISTENER}"
    )]
    NeedsCertificate(String),
    #[error("{CLIENT_CONFIG}: {0}")]
    ClientConfig(String),
    #[error("the console cannot connect to brokers with these settings: {0}")]
    Client(#[from] SecurityError),
    #[error("the console's TLS: {0}")]
    Tls(SecurityError),
    #[error(transparent)]
    Registry(Box<SchemaError>),
    #[error(transparent)]
    Pem(#[from] PemError),
    #[error("cannot start the console's thread: {0}")]
    Thread(io::Error),
    #[error(transparent)]
    Resolve(#[from] ResolveError),
    #[error(transparent)]
    Log(#[from] LogError),
    #[error(transparent)]
    Signal(#[from] SignalError),
}

impl From<SchemaError> for ConsoleError {
    fn from(error: SchemaError) -> ConsoleError {
        ConsoleError::Registry(Box::new(error))
    }
}

/// The reason why the file of a certificate or a key cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PemError {
    #[error("{}: {cause}", .path.display())]
    Read { path: PathBuf, cause: io::Error },
    #[error("{} is not in PEM format; `openssl x509` and `openssl pkey` convert it with -inform DER", .0.display())]
    NotPem(PathBuf),
}
