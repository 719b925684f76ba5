//! UpdateFeatures (KIP-584): no operator can set a level, and the response says why.

use quipu_metadata::Metadata;
use quipu_protocol::quoted::quoted;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::api_versions::{Feature, features};
use quipu_protocol::wire::messages::update_features::{
    FeatureUpdateKey, UpdatableFeatureResult, UpdateFeaturesRequest, UpdateFeaturesResponse,
};
use quipu_step::request_context::RequestContext;

use crate::ActiveController;

/// Handles UpdateFeatures. Operators cannot set any level: the active controller raises the
/// only one that can change. A request for the current levels succeeds, and any other is
/// refused with the reason.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    request: UpdateFeaturesRequest,
) {
    let refused = request.feature_updates.iter().find_map(|update| refuse_update(metadata, update));
    let response = match refused {
        Some(why) => UpdateFeaturesResponse {
            error_code: ErrorCode::INVALID_UPDATE_VERSION,
            error_message: Some(format!(
                "The update failed for all features since the following feature had an error: \
                 {why}"
            )),
            ..Default::default()
        },
        None => UpdateFeaturesResponse {
            error_message: None,
            results: request.feature_updates.into_iter().map(updated).collect(),
            ..Default::default()
        },
    };

    controller.decide_and_answer(context, metadata, Vec::new(), response.into());
}

/// Returns why a feature cannot have the requested level (Kafka:
/// `FeatureControlManager.updateFeature`).
fn refuse_update(metadata: &Metadata, update: &FeatureUpdateKey) -> Option<String> {
    let FeatureUpdateKey { feature, max_version_level: asked, .. } = update;
    let me = metadata.me();
    let mut itself = metadata.itself();
    itself.feature_level = metadata.draft().level().0;

    let why = match features(&itself).into_iter().find(|known| known.name == feature) {
        None => format!("Local controller {me} does not support this feature."),
        Some(Feature { min, max, .. }) if !(min..=max).contains(asked) => {
            format!("Local controller {me} only supports versions {min}-{max}")
        }
        Some(Feature { level, .. }) if level == *asked => return None,
        Some(Feature { level, .. }) if *asked < level => {
            format!("It is at {level}, and no feature of this cluster can be downgraded.")
        }
        Some(Feature { level, .. }) => {
            format!(
                "It is at {level}, and is raised automatically once every broker supports the \
                 next version."
            )
        }
    };

    Some(format!("Invalid update version {asked} for feature {}. {why}", quoted(feature)))
}

fn updated(update: FeatureUpdateKey) -> UpdatableFeatureResult {
    UpdatableFeatureResult { feature: update.feature, error_message: None, ..Default::default() }
}
