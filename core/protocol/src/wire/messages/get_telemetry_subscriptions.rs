//! GetTelemetrySubscriptions: which of its metrics a client should send (KIP-714).

use crate::wire::error::ErrorCode;
use crate::wire::table::messages;

messages! {
    /// Asks for the subscription of a client. A client without an instance id sends zeros.
    struct GetTelemetrySubscriptionsRequest {
        client_instance_id: [u8; 16], 0..;
    }

    /// The client's instance id and subscription.
    struct GetTelemetrySubscriptionsResponse {
        throttle_time_ms: i32, 0..;
        error_code: ErrorCode, 0..;
        client_instance_id: [u8; 16], 0..;
        subscription_id: i32, 0..;
        accepted_compression_types: Vec<i8>, 0..;
        push_interval_ms: i32, 0..;
        telemetry_max_bytes: i32, 0..;
        delta_temporality: bool, 0..;
        requested_metrics: Vec<String>, 0..;
    }
}
