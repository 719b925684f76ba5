//! Taking over as the active controller.

use std::collections::BTreeMap;

use crate::broker::controller::balancer::state::Balancer;
use crate::broker::controller::log_reports::LogComparisons;
use crate::broker::controller::pending_fences::FenceRequests;
use crate::broker::controller::state::{Active, ActiveController, Relieved};
use crate::broker::controller::{decide, remote_logs};
use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::cluster::clock_check::Clocks;
use crate::cluster::compaction_watermarks::CompactionReports;
use crate::cluster::elect_leaders::settle_eligible;
use crate::cluster::features::FeatureLevel;
use crate::cluster::image::{Configs, MetadataImage};
use crate::cluster::liveness::Liveness;
use crate::cluster::remote::store_state::StoreChange;
use crate::config::BrokerConfig;

/// Applies a change of the dynamic configs of all brokers.
pub(crate) fn reconfigure_active(metadata: &Metadata, controller: &mut ActiveController) {
    let config = common_config(metadata, metadata.draft());
    if let Some(active) = &mut controller.active {
        active.config = config;
    }
}

/// Takes over as the active controller.
pub(crate) fn become_active(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    lifecycle: &mut Lifecycle,
    logs: &mut Logs,
    step: &mut StepContext,
) {
    assert!(!metadata.is_alone(), "a standalone broker decides without an active controller");
    metadata.complete_draft();

    let session = metadata.config().cluster.session_ms;
    let mut liveness = Liveness::new(metadata.me(), metadata.draft(), session, step.now.mono)
        .with_heartbeat_interval(metadata.config().cluster.heartbeat_ms);
    lifecycle.absent().for_each(|absent| liveness.lost(absent));

    if let Some((before, at)) = lifecycle.previous_controller() {
        liveness.silent_since(before, at);
    }

    let config = common_config(metadata, metadata.draft());
    controller.active = Some(Active {
        liveness,
        balancer: Balancer::new(metadata.image(), &config.cluster.balancer, step.now.mono),
        config,
        reports: BTreeMap::new(),
        clocks: Clocks::default(),
        returning: BTreeMap::new(),
        offered_settings: BTreeMap::new(),
        extends_later: !metadata.draft().safeguards().regrowth.factors.is_empty(),
        began_on_copy: logs.reports.is_copy() && !logs.is_ready(),
        awaits_voters_until: Some(step.now.mono.after_ms(session)),
        comparisons: LogComparisons::default(),
        intact: BTreeMap::new(),
        fence_requests: FenceRequests::default(),
        relieved: Relieved::new(),
        compactions: CompactionReports::default(),
    });

    note_copy(metadata, controller, logs, step);

    // The previous controller may have had another `min.insync.replicas` in its file.
    let settled = settle_eligible(&controller.view(metadata));
    decide::decide_some(metadata, logs, step, settled);
}

/// Keeps a cluster that may be a copy from writing to the store of its original, as soon as the feature
/// level allows that.
pub(super) fn note_copy(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    logs: &mut Logs,
    step: &mut StepContext,
) {
    if metadata.draft_has_feature(FeatureLevel::SAFEGUARDS)
        && controller
            .active
            .as_mut()
            .is_some_and(|active| std::mem::take(&mut active.began_on_copy))
    {
        remote_logs::decide_for_store(metadata, logs, step, StoreChange::Copied);
    }
}

/// Returns the configs that decisions about this metadata are based on.
pub(super) fn common_config(metadata: &Metadata, image: &MetadataImage) -> BrokerConfig {
    BrokerConfig::new(image.effective_settings(metadata.config(), &Configs::new()).0)
}
