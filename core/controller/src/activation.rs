//! Taking over as the active controller.

use std::collections::BTreeMap;

use quipu_base::config::BrokerConfig;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::clock_check::Clocks;
use quipu_metadata::cluster::compaction_watermarks::CompactionReports;
use quipu_metadata::cluster::elect_leaders::settle_eligible;
use quipu_metadata::cluster::image::{Configs, MetadataImage};
use quipu_metadata::cluster::liveness::Liveness;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_metadata::cluster::remote::store_state::StoreChange;
use quipu_protocol::ids::LeaderEpoch;
use quipu_step::step_context::StepContext;

use crate::balancer::state::Balancer;
use crate::decide::decide;
use crate::fence_requests::FenceRequests;
use crate::log_comparisons::LogComparisons;
use crate::{Active, ActiveController, NodeView, feature_level, remote_logs, standalone};

/// The first records of an epoch.
pub struct Opening {
    /// The epoch of the quorum.
    pub epoch: LeaderEpoch,
    /// The records that form the quorum or recover it, if any.
    pub records: Vec<MetadataRecord>,
    /// Whether they recover the quorum.
    pub is_recovery: bool,
}

impl ActiveController {
    /// Takes over after this broker was elected. The first batch says so, and opens the epoch.
    pub fn take_office(
        &mut self,
        metadata: &mut Metadata,
        node: NodeView,
        step: &mut StepContext,
        opening: Opening,
    ) {
        let Opening { epoch, records: of_quorum, is_recovery } = opening;
        assert!(self.active.is_none(), "elected in epoch {epoch} without having resigned");
        self.epoch = epoch;
        self.has_granted_producer_ids = false;

        if metadata.is_alone() {
            return standalone::register(metadata, self, node, step);
        }

        let mut records = feature_level::first_records(metadata, node);
        records.extend(of_quorum);
        records.push(MetadataRecord::LeaderElected { leader: metadata.me(), epoch });
        if is_recovery || begins_on_copy(metadata, node) {
            records.push(MetadataRecord::restored_at(step.now.wall));
        }
        decide(metadata, self, step, records);

        // Lost metadata may name objects, and absent nodes may go on writing with it. They may
        // also be the real cluster, so only an operator orders the take-over.
        if is_recovery && !node.is_copy {
            remote_logs::await_take_over(metadata, self, step);
        }

        become_active(metadata, self, node, step);
    }
}

/// Returns whether this broker is elected on a copy of its directory, before it has served any cluster.
fn begins_on_copy(metadata: &Metadata, node: NodeView) -> bool {
    node.is_copy && !metadata.is_ready()
}

fn become_active(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    node: NodeView,
    step: &mut StepContext,
) {
    assert!(!metadata.is_alone(), "a standalone broker decides without an active controller");
    metadata.complete_draft();

    let session = metadata.config().cluster.session_ms;
    let mut liveness = Liveness::new(metadata.me(), metadata.draft(), session, step.now.mono)
        .with_heartbeat_interval(metadata.config().cluster.heartbeat_ms);
    node.peers.absent().for_each(|absent| liveness.lost(absent));

    if let Some((before, at)) = node.peers.previous_controller() {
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
        awaits_voters_until: Some(step.now.mono.after_ms(session)),
        comparisons: LogComparisons::default(),
        intact: BTreeMap::new(),
        fence_requests: FenceRequests::default(),
        relieved: BTreeMap::new(),
        compactions: CompactionReports::default(),
    });

    // A cluster that may be a copy must not write to the store of its original.
    if begins_on_copy(metadata, node) {
        remote_logs::decide_for_store(metadata, controller, step, StoreChange::Copied);
    }

    // The previous controller may have had another `min.insync.replicas` in its file.
    let settled = settle_eligible(&controller.view(metadata));
    decide(metadata, controller, step, settled);
}

/// Returns the configs that decisions about this metadata are based on.
pub(crate) fn common_config(metadata: &Metadata, image: &MetadataImage) -> BrokerConfig {
    BrokerConfig::new(image.effective_settings(metadata.config(), &Configs::new()).0)
}
