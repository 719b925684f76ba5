//! PushTelemetry (KIP-714): a client's metrics are checked and dropped.

use crate::broker::api::get_telemetry_subscriptions::{MAX_BYTES, NO_INSTANCE, SUBSCRIPTION};
use crate::broker::metadata::state::Metadata;
use crate::broker::request_context::RequestContext;
use crate::wire::ErrorCode;
use crate::wire::messages::push_telemetry::{PushTelemetryRequest, PushTelemetryResponse};

/// Handles PushTelemetry. A client that still has another cluster's subscription is told to ask for
/// the current one.
pub(crate) fn handle(context: RequestContext, metadata: &Metadata, request: &PushTelemetryRequest) {
    let error_code = if request.client_instance_id == NO_INSTANCE {
        ErrorCode::INVALID_REQUEST
    } else if request.subscription_id != SUBSCRIPTION {
        ErrorCode::UNKNOWN_SUBSCRIPTION_ID
    } else if request.metrics.len() > MAX_BYTES as usize {
        ErrorCode::TELEMETRY_TOO_LARGE
    } else {
        ErrorCode::NONE
    };

    context.reply(metadata, PushTelemetryResponse { error_code, ..Default::default() }.into());
}
