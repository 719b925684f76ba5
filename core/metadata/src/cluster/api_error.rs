//! Errors of requests that the controller refuses.

use quipu_protocol::wire::error::ErrorCode;

/// The error code and a message for the client (Kafka: `ApiError`).
pub type ApiError = (ErrorCode, String);

/// Splits a result into its value, which is empty after an error, and the two fields that a response
/// has for the error.
pub fn split_result<T: Default>(result: Result<T, ApiError>) -> (T, ErrorCode, Option<String>) {
    match result {
        Ok(value) => (value, ErrorCode::NONE, None),
        Err((code, why)) => (T::default(), code, Some(why)),
    }
}
