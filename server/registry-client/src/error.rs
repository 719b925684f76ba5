//! The reasons why a request to a registry fails.

use std::time::Duration;

use hyper::StatusCode;
use quipu_http::client::HttpError;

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
    /// There is no connection, or the response is not that of a registry.
    #[error("{}: {}", failure(.0), .0)]
    Http(#[from] HttpError),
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

fn failure(error: &HttpError) -> &'static str {
    match error {
        HttpError::Connect(_) | HttpError::TimedOut(_) => "the schema registry cannot be reached",
        HttpError::Tls(_) => "no TLS with the schema registry",
        HttpError::Exchange(_) => "the response of the schema registry cannot be read",
    }
}
