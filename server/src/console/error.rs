//! The reasons why the console does not start.

use std::io;
use std::path::PathBuf;

use quipu_cli::schema::error::SchemaError;
use quipu_cli::signals::SignalError;
use quipu_http::url::UrlError;
use quipu_security::error::SecurityError;

use crate::logs::LogError;
use crate::web_service::error::ServiceError;

#[derive(Debug, thiserror::Error)]
pub(crate) enum ConsoleError {
    #[error(transparent)]
    Service(#[from] ServiceError),
    #[error("--read-only is for the console, which is off; turn it on with --console HOST:PORT")]
    ReadOnlyWithoutConsole,
    #[error(
        "{0} would have no effect on `quipu console`; remove it. `quipu console --help` names its \
         flags and variables, such as --read-only and --tls-certificate"
    )]
    OnlyOfBrokers(String),
    #[error("{name}: {cause}")]
    Url { name: &'static str, cause: UrlError },
    #[error("the console cannot connect to brokers with these settings: {0}")]
    Client(#[from] SecurityError),
    #[error(transparent)]
    Registry(Box<SchemaError>),
    #[error(transparent)]
    Pem(#[from] PemError),
    #[error("cannot start the console's thread: {0}")]
    Thread(io::Error),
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
