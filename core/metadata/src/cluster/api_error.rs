//! Errors of requests that the controller refuses.

use quipu_protocol::wire::error::ErrorCode;

/// The error code and a message for the client (Kafka: `ApiError`).
pub type ApiError = (ErrorCode, String);
