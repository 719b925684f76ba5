//! GetTelemetrySubscriptions (KIP-714): a client gets an instance id, and the metrics that it should
//! send.

use quipu_metadata::Metadata;
use quipu_protocol::record::Codec;
use quipu_protocol::wire::messages::get_telemetry_subscriptions::{
    GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse,
};
use quipu_step::request_context::RequestContext;

use crate::broker::client_metrics::ClientMetrics;
use crate::broker::client_metrics::subscriptions::NO_INSTANCE;

/// The codecs that clients may use, the preferred one first.
const CODECS: [Codec; 4] = [Codec::Zstd, Codec::Lz4, Codec::Gzip, Codec::Snappy];

/// Handles GetTelemetrySubscriptions.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    client_metrics: &mut ClientMetrics,
    request: &GetTelemetrySubscriptionsRequest,
) {
    let client_instance_id = match request.client_instance_id {
        NO_INSTANCE => (u128::from(context.step.draw() | 1) << 64
            | u128::from(context.step.draw()))
        .to_be_bytes(),
        known => known,
    };

    let ClientMetrics { subscriptions, pushes } = client_metrics;
    let requested = subscriptions.requested(metadata.image(), client_instance_id, context.client);
    pushes.subscribed(context.step.now.mono, client_instance_id);

    let response = GetTelemetrySubscriptionsResponse {
        client_instance_id,
        subscription_id: requested.id(),
        accepted_compression_types: CODECS.map(|codec| codec.id() as i8).into(),
        push_interval_ms: requested.interval_ms,
        telemetry_max_bytes: metadata.config().limits.telemetry_bytes as i32,
        // Prometheus wants totals. They also stay right if a push is lost, or goes to another broker.
        delta_temporality: false,
        requested_metrics: requested.metrics,
        ..Default::default()
    };
    context.reply(metadata, response.into());
}
