//! Client metrics (KIP-714): each client gets an instance id, and a subscription that asks for no
//! metrics.

use crate::broker::cluster::Cluster;
use crate::wire::Response;
use crate::wire::error::ErrorCode;
use crate::wire::messages::get_telemetry_subscriptions::{
    GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse,
};
use crate::wire::messages::push_telemetry::{PushTelemetryRequest, PushTelemetryResponse};

/// The id of the only subscription. All brokers use it, so they keep no state for a client.
const SUBSCRIPTION: i32 = 1;
/// When a client asks again, as in Kafka.
const INTERVAL_MS: i32 = 300_000;
/// Kafka's default of `telemetry.max.bytes`.
const MAX_BYTES: i32 = 1 << 20;
const NO_INSTANCE: [u8; 16] = [0; 16];

impl Cluster {
    /// Answers GetTelemetrySubscriptions.
    pub(crate) fn telemetry_subscription(
        &mut self,
        request: &GetTelemetrySubscriptionsRequest,
    ) -> Response {
        let client_instance_id = match request.client_instance_id {
            NO_INSTANCE => {
                (u128::from(self.draw() | 1) << 64 | u128::from(self.draw())).to_be_bytes()
            }
            known => known,
        };
        Response::from(GetTelemetrySubscriptionsResponse {
            client_instance_id,
            subscription_id: SUBSCRIPTION,
            push_interval_ms: INTERVAL_MS,
            telemetry_max_bytes: MAX_BYTES,
            delta_temporality: true,
            ..Default::default()
        })
    }
}

/// Answers PushTelemetry. A client that still has another cluster's subscription is told to ask for
/// the current one.
pub(crate) fn push_telemetry(request: &PushTelemetryRequest) -> Response {
    let error_code = if request.client_instance_id == NO_INSTANCE {
        ErrorCode::INVALID_REQUEST
    } else if request.subscription_id != SUBSCRIPTION {
        ErrorCode::UNKNOWN_SUBSCRIPTION_ID
    } else if request.metrics.len() > MAX_BYTES as usize {
        ErrorCode::TELEMETRY_TOO_LARGE
    } else {
        ErrorCode::NONE
    };
    PushTelemetryResponse { error_code, ..Default::default() }.into()
}
