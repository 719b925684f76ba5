//! The errors that clients get, with Confluent's codes. Clients match some of the messages, too.

use std::fmt::Display;

use quipu_protocol::quoted::quoted;
use serde_json::json;

/// The refusal of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiError {
    /// The HTTP status, or that with two more digits.
    pub code: u32,
    /// The cause and the remedy.
    pub message: String,
    /// If there are any, this is no answer yet: the request must be sent again, with the user's
    /// [rights](crate::request::Request::with_all_rights) on these topics.
    pub unknown_topics: Vec<String>,
}

impl ApiError {
    /// Returns an error with this code.
    pub fn new(code: u32, message: impl Into<String>) -> ApiError {
        ApiError { code, message: message.into(), unknown_topics: Vec::new() }
    }

    /// Returns the HTTP status.
    pub fn status(&self) -> u16 {
        (if self.code < 1000 { self.code } else { self.code / 100 }) as u16
    }

    /// Returns the body of the response.
    pub fn body(&self) -> String {
        json!({ "error_code": self.code, "message": self.message }).to_string()
    }

    /// Returns the error of a request that may succeed if it is sent again.
    pub fn unavailable(why: impl Into<String>) -> ApiError {
        ApiError::new(50301, why)
    }

    pub(crate) fn is_about_rights(&self) -> bool {
        self.status() == 403 || !self.unknown_topics.is_empty()
    }

    pub(crate) fn lacks_rights(unknown_topics: Vec<String>) -> ApiError {
        ApiError { unknown_topics, ..ApiError::unavailable("The user's rights are not known") }
    }

    pub(crate) fn denied(needed: impl Display) -> ApiError {
        ApiError::new(
            40301,
            format!("The user is denied this request: it needs an ACL for {needed}"),
        )
    }

    pub(crate) fn subject_not_found(subject: &str) -> ApiError {
        ApiError::new(40401, format!("Subject '{}' not found.", quoted(subject)))
    }

    pub(crate) fn version_not_found(version: impl Display) -> ApiError {
        ApiError::new(40402, format!("Version {version} not found."))
    }

    pub(crate) fn schema_not_found() -> ApiError {
        ApiError::new(40403, "Schema not found")
    }

    pub(crate) fn invalid_schema(why: impl Display) -> ApiError {
        ApiError::new(42201, format!("Invalid schema: {why}"))
    }

    pub(crate) fn not_permitted(why: impl Into<String>) -> ApiError {
        ApiError::new(42205, why)
    }

    pub(crate) fn unsupported(what: impl Display) -> ApiError {
        ApiError::new(422, format!("This registry does not support {what}"))
    }

    /// Returns the error of a change that the topic cannot take until an operator acts.
    pub(crate) fn store(why: impl Into<String>) -> ApiError {
        ApiError::new(50001, why)
    }
}
