//! Decisions about altered subscriptions to client metrics (KIP-714).

use crate::broker::metadata::state::Metadata;
use crate::cluster::api_error::ApiError;
use crate::cluster::features::FeatureLevel;
use crate::cluster::image::Configs;
use crate::cluster::records::MetadataRecord;
use crate::config::AlterOp;
use crate::config::client_metrics::{Subscription, SubscriptionError, alter_subscription};
use crate::wire::ErrorCode;

/// The longest name of a subscription.
const MAX_NAME_BYTES: usize = 255;

/// Applies alterations to `configs`, and returns the record that gives a subscription the result.
pub(super) fn alter(
    metadata: &Metadata,
    name: &str,
    mut configs: Configs,
    alterations: &[(String, AlterOp, Option<String>)],
) -> Result<MetadataRecord, ApiError> {
    if !metadata.draft_has_feature(FeatureLevel::CLIENT_METRICS) {
        let why = "Not all brokers support client metrics yet; finish the upgrade first.";
        return Err((ErrorCode::INVALID_REQUEST, why.into()));
    }

    for (config, op, value) in alterations {
        alter_subscription(&mut configs, config, *op, value.as_deref()).map_err(refusal)?;
    }
    Subscription::parse(&configs).map_err(refusal)?;

    if !(1..=MAX_NAME_BYTES).contains(&name.len()) {
        let why = format!("A subscription needs a name of 1 to {MAX_NAME_BYTES} bytes.");
        return Err((ErrorCode::INVALID_REQUEST, why));
    }

    Ok(MetadataRecord::ClientMetricsConfigured { name: name.into(), configs })
}

/// Returns the error with the code that Kafka has for it.
fn refusal(error: SubscriptionError) -> ApiError {
    let code = match &error {
        SubscriptionError::Interval(text) if text.parse::<i32>().is_err() => {
            ErrorCode::INVALID_CONFIG
        }
        SubscriptionError::UnknownConfig(_)
        | SubscriptionError::NullValue(_)
        | SubscriptionError::Interval(_) => ErrorCode::INVALID_REQUEST,
        SubscriptionError::NotAList(_)
        | SubscriptionError::TooLong(_)
        | SubscriptionError::Selector(_)
        | SubscriptionError::Pattern(..) => ErrorCode::INVALID_CONFIG,
    };

    (code, error.to_string())
}
