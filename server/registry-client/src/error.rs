//! The reasons why a request to a registry fails.

use std::io;
use std::time::Duration;

use hyper::StatusCode;
use quipu_transport::security::HandshakeFailure;

/// The reason why a registry has not done what was asked.
#[derive(Debug, thiserror::Error)]
pub enum RegistryError {
    /// It has answered with an error.
    #[error("the schema registry answers {status}{}{message}", if message.is_empty() { "" } else { ": " })]
    Refused {
        /// The HTTP status.
        status: StatusCode,
        /// Confluent's error code, if the body has one.
        code: Option<u32>,
        /// The message in the body, if it has one.
        message: String,
    },
    /// It has not answered in time.
    #[error("the schema registry does not answer within {} s", .0.as_secs_f64())]
    TimedOut(Duration),
    /// There is no connection.
    #[error("the schema registry cannot be reached: {0}")]
    Io(#[from] io::Error),
    /// The handshake has failed.
    #[error("no TLS with the schema registry: {0}")]
    Tls(#[from] HandshakeFailure),
    /// The response is no HTTP, too large, or not the JSON of a registry.
    #[error("the response of the schema registry cannot be read: {0}")]
    Response(Box<dyn std::error::Error + Send + Sync>),
    /// The schema is beyond a limit, or does not compile.
    #[error("{0}")]
    Schema(String),
}

impl RegistryError {
    /// Returns the HTTP status of a refusal.
    pub fn status(&self) -> Option<u16> {
        if let RegistryError::Refused { status, .. } = self { Some(status.as_u16()) } else { None }
    }

    /// Returns whether the registry has said that it has no such subject.
    pub fn is_unknown_subject(&self) -> bool {
        matches!(self, RegistryError::Refused { code: Some(40401), .. })
    }
}
