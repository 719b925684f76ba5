//! Decisions about altered subscriptions to client metrics (KIP-714).

use quipu_base::config::AlterOp;
use quipu_base::config::client_metrics::{Subscription, SubscriptionError, alter_subscription};
use quipu_metadata::cluster::api_error::ApiError;
use quipu_metadata::cluster::image::Configs;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::wire::ErrorCode;

/// The longest name of a subscription.
const MAX_NAME_BYTES: usize = 255;

/// Applies alterations to `configs`, and returns the record that gives a subscription the result.
pub(crate) fn alter(
    name: &str,
    mut configs: Configs,
    alterations: &[(&str, AlterOp, Option<&str>)],
) -> Result<MetadataRecord, ApiError> {
    for (config, op, value) in alterations {
        alter_subscription(&mut configs, config, *op, *value).map_err(refusal)?;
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
