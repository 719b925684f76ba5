//! GetTelemetrySubscriptions (KIP-714): each client gets an instance id, and a subscription that
//! asks for no metrics.

use crate::broker::metadata::state::Metadata;
use crate::broker::request_context::RequestContext;
use crate::wire::messages::get_telemetry_subscriptions::{
    GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse,
};

/// The id of the only subscription. All brokers use it, so they keep no state for a client.
pub(crate) const SUBSCRIPTION: i32 = 1;

/// When a client asks again, as in Kafka.
const INTERVAL_MS: i32 = 300_000;

/// Kafka's default of `telemetry.max.bytes`.
pub(crate) const MAX_BYTES: i32 = 1 << 20;

pub(crate) const NO_INSTANCE: [u8; 16] = [0; 16];

/// Handles GetTelemetrySubscriptions.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    request: &GetTelemetrySubscriptionsRequest,
) {
    let client_instance_id = match request.client_instance_id {
        NO_INSTANCE => (u128::from(context.step.draw() | 1) << 64
            | u128::from(context.step.draw()))
        .to_be_bytes(),
        known => known,
    };

    let response = GetTelemetrySubscriptionsResponse {
        client_instance_id,
        subscription_id: SUBSCRIPTION,
        push_interval_ms: INTERVAL_MS,
        telemetry_max_bytes: MAX_BYTES,
        delta_temporality: true,
        ..Default::default()
    };
    context.reply(metadata, response.into());
}
