//! PushTelemetry (KIP-714): a client's metrics are kept for the metrics page.

use quipu_metadata::Metadata;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::push_telemetry::PushTelemetryResponse;
use quipu_step::interface::Telemetry;
use quipu_step::request_context::RequestContext;

use crate::broker::client_metrics::ClientMetrics;
use crate::broker::client_metrics::pushes::ClientPush;
use crate::broker::client_metrics::subscriptions::NO_INSTANCE;

/// Handles PushTelemetry.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    client_metrics: &mut ClientMetrics,
    pushed: Telemetry,
) {
    let kept = keep(&context, metadata, client_metrics, pushed);
    let error_code = kept.err().unwrap_or(ErrorCode::NONE);

    context.reply(metadata, PushTelemetryResponse { error_code, ..Default::default() }.into());
}

fn keep(
    context: &RequestContext,
    metadata: &Metadata,
    client_metrics: &mut ClientMetrics,
    pushed: Telemetry,
) -> Result<(), ErrorCode> {
    let Telemetry { instance_id, subscription_id, is_last, metrics } = pushed;
    let ClientMetrics { subscriptions, pushes } = client_metrics;
    let now = context.step.now.mono;

    if instance_id == NO_INSTANCE {
        return Err(ErrorCode::INVALID_REQUEST);
    }

    // After this error, a client asks for its current subscription.
    let requested = subscriptions.requested(metadata.image(), instance_id, context.client);
    if subscription_id != requested.id() {
        return Err(ErrorCode::UNKNOWN_SUBSCRIPTION_ID);
    }
    if !is_last && pushes.is_early(now, instance_id) {
        return Err(ErrorCode::THROTTLING_QUOTA_EXCEEDED);
    }

    let kept = metrics.and_then(|metrics| {
        if requested.metrics.is_empty() {
            return Ok(());
        }
        pushes.keep(now, ClientPush::new(instance_id, context.client, requested, metrics))
    });
    kept.inspect_err(|_| pushes.refused += 1)
}
