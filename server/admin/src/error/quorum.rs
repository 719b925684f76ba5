//! Why the metadata quorum cannot be described.

use quipu_client::CallError;
use quipu_protocol::wire::ApiKey;

use super::BrokerError;

/// The reason why the state of the quorum is unknown.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QuorumError {
    /// The cluster is a Kafka before 3.3, or one with ZooKeeper.
    #[error("{reason}")]
    Unsupported {
        /// The message of the client.
        reason: String,
    },
    /// No broker has answered.
    #[error("{0}")]
    Unreachable(CallError),
    /// The broker has answered with an error.
    #[error(transparent)]
    Refused(#[from] BrokerError),
    /// The response belongs to another request.
    #[error("the broker sent an unexpected response: {0}")]
    UnexpectedResponse(ApiKey),
    /// The response lacks the metadata log.
    #[error("the broker's response does not contain the metadata quorum")]
    Missing,
}

impl QuorumError {
    /// Returns whether the cluster has no quorum that it could describe.
    pub fn is_unsupported(&self) -> bool {
        matches!(self, QuorumError::Unsupported { .. })
    }

    /// Returns whether the user may not describe the quorum. That says nothing about its state.
    pub fn is_denial(&self) -> bool {
        matches!(self, QuorumError::Refused(cause) if cause.is_denial())
    }
}
