//! Raising the feature level: when a controller takes over, and once all brokers support the next one.

use quipu_metadata::Metadata;
use quipu_metadata::cluster::balancer::state::BalancerRecord;
use quipu_metadata::cluster::elect_leaders::settle_eligible;
use quipu_metadata::cluster::features::FeatureLevel;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_metadata::cluster::registered_broker::NO_MARK;
use quipu_step::step_context::StepContext;

use crate::decide::decide;
use crate::{ActiveController, NodeView};

/// Returns the records that must precede all others of a new controller, if the metadata is below the
/// oldest level: that of a new cluster, of a standalone broker, or of a release before 1.0.0.
pub(crate) fn first_records(metadata: &Metadata, node: NodeView) -> Vec<MetadataRecord> {
    let image = metadata.draft();
    if image.level() >= FeatureLevel::OLDEST {
        return Vec::new();
    }

    let is_new = image.brokers().is_empty();
    let has_older_peer = node.peers.below(metadata.supports()).next().is_some();
    let level = if is_new && !has_older_peer { metadata.supports() } else { FeatureLevel::OLDEST };
    let mut records = vec![MetadataRecord::FeatureLevelRaised { level }];

    if is_new && metadata.config().cluster.balancer.mode.is_none() {
        records.push(BalancerRecord::OnByDefault.into());
    }

    // The first release did not store its runs, so its directories would pass for older copies.
    if image.level() == FeatureLevel::FIRST {
        let members = image.brokers().iter().filter(|(_, known)| known.directory.is_some());

        records.extend(members.map(|(id, known)| MetadataRecord::DirectoryMarked {
            broker: *id,
            incarnation: known.incarnation,
            mark: NO_MARK,
        }));
    }

    records
}

/// Raises the feature level once every registered broker supports a later one.
pub(crate) fn raise_if_supported(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    node: NodeView,
    step: &mut StepContext,
) {
    let now = metadata.draft().level();

    if now < metadata.supports()
        && let Some(level) = supported_by_all(metadata, controller, node).filter(|it| *it > now)
    {
        step.info(format!("every broker supports feature level {level}: it is raised from {now}"));
        decide(metadata, controller, step, vec![MetadataRecord::FeatureLevelRaised { level }]);

        // A partition that is getting more replicas may need fewer in sync from now on.
        let settled = settle_eligible(&controller.view(metadata));
        decide(metadata, controller, step, settled);
    }
}

/// Returns the newest level that all registered brokers support, once all of them have reported it.
fn supported_by_all(
    metadata: &Metadata,
    controller: &ActiveController,
    node: NodeView,
) -> Option<FeatureLevel> {
    let active = controller.active.as_ref()?;
    let mut level = metadata.supports();

    // A broker of the previous release that helps to form the cluster gets the time to register.
    if active.awaits_voters_until.is_some() && node.peers.below(level).next().is_some() {
        return None;
    }

    for (id, registration) in metadata.draft().brokers() {
        let (_, report) =
            active.reports.get(id).filter(|(run, _)| *run == registration.incarnation)?;
        level = level.min(report.supports);
    }

    Some(level)
}
