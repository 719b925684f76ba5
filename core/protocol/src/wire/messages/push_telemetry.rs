//! PushTelemetry: a client sends its metrics (KIP-714).

use bytes::Bytes;

use crate::wire::error::ErrorCode;
use crate::wire::table::messages;

messages! {
    /// Metrics in OpenTelemetry's format.
    struct PushTelemetryRequest {
        client_instance_id: [u8; 16], 0..;
        subscription_id: i32, 0..;
        terminating: bool, 0..;
        compression_type: i8, 0..;
        metrics: Bytes, 0..;
    }

    /// Whether the metrics were accepted.
    struct PushTelemetryResponse {
        throttle_time_ms: i32, 0..;
        error_code: ErrorCode, 0..;
    }
}
