//! Raising the feature level once all brokers support the next one.

use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_metadata::cluster::balancer::state::BalancerRecord;
use quipu_metadata::cluster::features::FeatureLevel;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::ErrorCode;
use quipu_step::step_context::StepContext;

use crate::decide::decide;
use crate::{ActiveController, NodeView};

/// Returns the newest level that all brokers with a report support, and a registered broker
/// without a report, if there is one.
pub(crate) fn supported_by_all(
    metadata: &Metadata,
    controller: &ActiveController,
) -> (FeatureLevel, Option<BrokerId>) {
    let Some(active) = &controller.active else { return (FeatureLevel::FIRST, None) };
    let mut level = metadata.supports();
    let mut silent = None;

    for (id, registration) in metadata.draft().brokers() {
        match active.reports.get(id).filter(|(run, _)| *run == registration.incarnation) {
            Some((_, report)) => level = level.min(report.supports),
            None => silent = Some(*id),
        }
    }

    (level, silent)
}

/// Raises the feature level, as the active controller, once every registered broker supports a
/// later one.
pub(crate) fn raise_feature_level(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    step: &mut StepContext,
) {
    let (level, blocked_by) = supported_by_all(metadata, controller);
    let now = metadata.draft().level();
    if level > now && blocked_by.is_none() {
        step.info(format!("every broker supports feature level {level}: it is raised from {now}"));
        let is_new = metadata.draft().brokers().is_empty() && level >= FeatureLevel::BALANCER;
        let needs_default = is_new && metadata.config().cluster.balancer.mode.is_none();

        let mut records = vec![MetadataRecord::FeatureLevelRaised { level }];
        records.extend(needs_default.then(|| BalancerRecord::OnByDefault.into()));
        decide(metadata, controller, step, records);
    }
}

/// Raises the feature level of a new cluster before its first broker registers, if all voters
/// run this release. Otherwise a broker that dies between its registration and its first report
/// would hold the level back, and with it the comparison of logs after a crash.
pub(crate) fn set_first_feature_level(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    node: NodeView,
    step: &mut StepContext,
) {
    if !metadata.draft().brokers().is_empty() {
        return;
    }

    let protocol = metadata.supports().oldest_protocol();
    let is_current =
        |voter: &BrokerId| *voter == metadata.me() || node.peers.reads(*voter, protocol);
    let has_older_peer = node.peers.first_below(protocol).is_some();
    if metadata.config().voters.keys().all(is_current) && !has_older_peer {
        raise_feature_level(metadata, controller, step);
    }
}

/// Checks that all brokers can read the records of a feature level.
pub(crate) fn require(metadata: &Metadata, level: FeatureLevel) -> Result<(), ApiError> {
    if metadata.draft_has_feature(level) {
        return Ok(());
    }

    let why = "Not all brokers support this yet; finish the upgrade first.";
    Err((ErrorCode::UNSUPPORTED_VERSION, why.into()))
}
