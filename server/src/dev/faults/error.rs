//! The errors of faults.

use std::io;
use std::net::SocketAddr;

use quipu_admin::error::{AdminError, BrokerError};
use quipu_client::CallError;

/// The reason why a fault is not caused.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FaultError {
    /// The fault is wrong, whatever the state of the cluster.
    #[error("{0}")]
    Invalid(String),
    /// The fault does not fit the present state of the cluster.
    #[error("{0}")]
    NotNow(String),
    #[error("the cluster is not ready after 30 s: {0}; its log may say why")]
    NotWhole(String),
    #[error(transparent)]
    Admin(#[from] AdminError),
    #[error(transparent)]
    Refused(#[from] BrokerError),
    #[error("cannot listen at {address}: {cause}")]
    Listen { address: SocketAddr, cause: io::Error },
    #[error("cannot reach {url}: {cause}; is its `quipu dev` still running?")]
    Unreachable { url: String, cause: String },
}

impl From<CallError> for FaultError {
    fn from(error: CallError) -> FaultError {
        FaultError::Admin(error.into())
    }
}
