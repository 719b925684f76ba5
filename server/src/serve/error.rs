//! The errors of `quipu serve`.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use quipu_cli::entropy::EntropyError;
use quipu_cli::signals::SignalError;
use quipu_net::Phase;

use crate::addresses::ResolveError;
use crate::console::error::ConsoleError;
use crate::data_dir::error::DataDirError;
use crate::logs::LogError;
use crate::monitoring::MonitoringError;
use crate::plan::error::PlanError;
use crate::registry::error::RegistryError;
use crate::remote_storage::error::StoreError;

/// The reason why a broker does not start, or has not stopped cleanly.
#[derive(Debug, thiserror::Error)]
pub(super) enum ServeError {
    #[error("cannot start threads: {cause}")]
    Threads { cause: io::Error },
    #[error("cannot use the data directory {path}: {reason}")]
    Storage { path: PathBuf, reason: String },
    #[error("cannot start: {cause}")]
    Start { cause: io::Error },
    #[error(
        "another process listens at {address} already; stop it, or choose another port with {flag}"
    )]
    AddressInUse { address: SocketAddr, flag: &'static str },
    #[error(
        "{address} is no address of this machine; choose one with {flag}, and what others are \
         told with {advertise_flag}"
    )]
    ForeignAddress { address: SocketAddr, flag: &'static str, advertise_flag: &'static str },
    #[error("this user may not listen at {address}; choose a port above 1023 with {flag}")]
    PrivilegedPort { address: SocketAddr, flag: &'static str },
    #[error(
        "the broker cannot continue after the error that is logged above; records that were not \
         acknowledged may be lost. Remove the cause, then start the broker again"
    )]
    Dead,
    #[error(
        "an internal invariant broke, as logged above; the next start recovers what was \
         acknowledged. Please report it"
    )]
    Broken,
    #[error(
        "the broker ended unexpectedly ({phase:?}); the next start recovers what was acknowledged"
    )]
    Ended { phase: Phase },
    #[error("ended before everything was on disk; nothing that was acknowledged is lost")]
    Interrupted,
    /// The broker must not take part in its cluster.
    #[error("{reason}")]
    Refused { reason: String },
    #[error(transparent)]
    Console(#[from] ConsoleError),
    #[error(transparent)]
    Registry(#[from] RegistryError),
    #[error(transparent)]
    RemoteStorage(#[from] StoreError),
    #[error(transparent)]
    Listen(io::Error),
    #[error(transparent)]
    Logs(#[from] LogError),
    #[error(transparent)]
    Plan(#[from] PlanError),
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error(transparent)]
    Monitoring(#[from] MonitoringError),
    #[error(transparent)]
    Resolve(#[from] ResolveError),
    #[error(transparent)]
    Signals(#[from] SignalError),
    #[error(transparent)]
    Entropy(#[from] EntropyError),
    #[error("{}", self.lines().join("; "))]
    Several(Vec<ServeError>),
}

impl ServeError {
    pub(super) fn all(errors: Vec<PlanError>) -> ServeError {
        ServeError::Several(errors.into_iter().map(ServeError::Plan).collect())
    }

    /// Returns one line for each reason.
    pub(super) fn lines(&self) -> Vec<String> {
        match self {
            ServeError::Several(errors) => errors.iter().flat_map(ServeError::lines).collect(),
            error => vec![error.to_string()],
        }
    }
}
