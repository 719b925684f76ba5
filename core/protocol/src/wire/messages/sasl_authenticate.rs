//! SaslAuthenticate: one message of a SASL mechanism (KIP-152).

use bytes::Bytes;

use crate::wire::error::ErrorCode;
use crate::wire::table::messages;

messages! {
    /// The client's message. It may contain a password.
    struct SaslAuthenticateRequest {
        auth_bytes: Bytes, 0..;
    }

    /// The broker's message, and the time within which the client must authenticate again
    /// (KIP-368).
    struct SaslAuthenticateResponse {
        error_code: ErrorCode, 0..;
        error_message: Option<String>, 0.., null 0..;
        auth_bytes: Bytes, 0..;
        session_lifetime_ms: i64, 1.. => ignorable;
    }
}
