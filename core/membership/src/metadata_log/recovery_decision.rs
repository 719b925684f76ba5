//! The beginning and the end of a recovery of the quorum, and the records that it decides.

use std::collections::BTreeMap;

use quipu_base::config::BrokerConfig;
use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::heartbeats::fence_together;
use quipu_metadata::cluster::image::MetadataImage;
use quipu_metadata::cluster::records::{ConfigOwner, MetadataRecord};
use quipu_metadata::cluster::view::ControllerView;
use quipu_metadata::quorum::Quorum;
use quipu_protocol::ids::LeaderEpoch;
use quipu_replicas::{MetadataStore, Replicas};
use quipu_step::step_context::StepContext;
use quipu_storage::ops::StateFile;

use crate::Membership;
use crate::metadata_log::MetadataLog;
use crate::metadata_log::newer_observers::observers;
use crate::metadata_log::recovery_state::{Recovery, Survey};
use crate::metadata_log::skipped_epochs::{Skip, newest_leader_epoch};

/// The producer ids that a recovery skips. Lost metadata may have given them out, and the batches of
/// a second producer with such an id would pass for duplicates. Ids also grow with the clock, but
/// that may be wrong.
const SKIPPED_PRODUCER_IDS: i64 = 1 << 32;

/// A leader epoch beyond this one is damage, which no checksum covers.
const MAX_LEADER_EPOCH: LeaderEpoch = LeaderEpoch(i32::MAX / 2);

/// Lets `--recover-quorum` count only once, however many starts have it.
pub(crate) fn check_flag(
    replicas: &mut dyn MetadataStore,
    metadata_log: &mut MetadataLog,
    step: &mut StepContext,
) {
    if !metadata_log.has_used_recovery_flag {
        return;
    }

    if std::mem::take(&mut metadata_log.options.recover_quorum) {
        step.warn(
            "--recover-quorum is ignored, because the last start had it too: remove the flag. To \
             recover the quorum again, start once without it, and then with it",
        );
    } else {
        replicas.store_flag(step, StateFile::UsedRecoveryFlag, false);
    }
}

/// Begins to look at the other nodes, if this one is told to recover or runs on a copy.
pub(crate) fn begin(
    metadata: &Metadata,
    replicas: &Replicas,
    metadata_log: &mut MetadataLog,
    step: &mut StepContext,
    quorum: &mut Quorum,
) {
    let wait = metadata.config().cluster.recovery_wait;
    let has_other_nodes = metadata.draft().brokers().keys().any(|id| *id != metadata.me());

    let written = replicas.metadata_log().segments().max_timestamp();
    metadata_log.skip = Skip::between(written, step.now.wall);

    if replicas.found().is_copy() && !metadata.is_alone() {
        quorum.skip_to(metadata_log.skip.beyond(metadata_log.epoch_at_start));
        quorum.await_observers(observers(metadata, quorum.voters()).collect());
    }

    if metadata_log.options.recover_quorum {
        step.warn(format!(
            "--recover-quorum: for {} s, this broker looks for a working quorum and for newer \
             metadata. Start all other nodes that are left now",
            wait.as_secs()
        ));
        if quorum.voters().ids() == [metadata.me()] && has_other_nodes {
            quorum.abstain();
        }
    } else if !(replicas.found().is_copy() && (has_other_nodes || metadata.has_other_voters())) {
        return;
    }

    metadata_log.recovery = Recovery::Surveying(Survey {
        until: step.now.mono + wait,
        nodes: BTreeMap::new(),
        fetching: None,
        obstacle: None,
    });
}

/// Returns whether a stored snapshot is the metadata that a recovery waits for.
pub(crate) fn awaits_snapshot(metadata_log: &MetadataLog, of: OffsetAndEpoch) -> bool {
    let Recovery::Surveying(survey) = &metadata_log.recovery else { return false };

    survey.fetching.as_ref().is_some_and(|it| it.of == of)
        && metadata_log.quorum().is_some_and(|quorum| !quorum.has_leader())
}

/// Makes this node the only voter. Returns the epoch in which it is to stand for election.
pub(crate) fn decide(metadata_log: &mut MetadataLog) -> Option<LeaderEpoch> {
    let Recovery::Surveying(survey) = &metadata_log.recovery else { return None };
    let nodes = || survey.nodes.values().map(|(_, node)| node);

    let epoch = nodes().map(|node| node.epoch).fold(metadata_log.quorum()?.epoch(), Ord::max);
    let of_logs =
        nodes().map(|node| node.newest_leader_epoch).filter(|it| *it < MAX_LEADER_EPOCH).max();
    metadata_log.recovery = Recovery::Decided(of_logs.unwrap_or_default());
    Some(metadata_log.skip.beyond(epoch))
}

impl Membership {
    /// Returns the first records of a recovered quorum, if this node has just been elected for that.
    /// No partition has a leader after them, so that each one's logs are compared.
    pub fn recovery_records(
        &mut self,
        metadata: &mut Metadata,
        step: &mut StepContext,
    ) -> Vec<MetadataRecord> {
        let Recovery::Decided(of_logs) = self.metadata_log.recovery else { return Vec::new() };
        self.metadata_log.recovery = Recovery::Recorded;
        metadata.complete_draft();

        let image = metadata.draft();
        let cluster_id =
            image.cluster_id().unwrap_or(&self.lifecycle.identity().cluster_id).to_owned();
        step.warn(format!(
            "the quorum is recovered: this broker is now the only voter of the cluster {cluster_id}, \
             with the newest metadata of all running nodes. The other brokers in --voters get their \
             votes back once they have caught up"
        ));

        let voters = [(metadata.me(), self.lifecycle.identity().directory_id)].into();
        let mut records = vec![
            MetadataRecord::QuorumFormed { cluster_id, voters },
            MetadataRecord::ProducerIdsAllocated {
                next: image.next_producer_id() + SKIPPED_PRODUCER_IDS,
            },
        ];

        let first_epoch = self.metadata_log.skip.beyond(newest_leader_epoch(image).max(of_logs));
        records.extend(safeguards(image, metadata.config(), first_epoch));
        records
    }
}

/// Returns the records that protect the logs from metadata that may be older than they are.
fn safeguards(
    image: &MetadataImage,
    config: &BrokerConfig,
    first_epoch: LeaderEpoch,
) -> Vec<MetadataRecord> {
    let runs: Vec<_> = image.brokers().iter().map(|(id, it)| (*id, it.incarnation)).collect();
    let mut records = fence_together(&ControllerView { image, config }, &runs);

    records.push(MetadataRecord::LeaderEpochsRaised(first_epoch));

    // A longer retention may be among the changes that are lost.
    records.push(MetadataRecord::ConfigSet {
        of: ConfigOwner::Cluster,
        name: "quipu.cleanup.paused".into(),
        value: Some("true".into()),
    });
    records
}

/// Ends a recovery, or the wait for one, because a leader has committed records. Only the
/// registration of this run proves that another leader still has a majority.
pub(crate) fn quorum_works(
    metadata: &Metadata,
    replicas: &mut dyn MetadataStore,
    metadata_log: &mut MetadataLog,
    step: &mut StepContext,
) {
    metadata_log.offered = None;

    if metadata_log.is_surveying() && !metadata.is_registered() {
        return;
    }

    if let Some(quorum) = &mut metadata_log.quorum {
        quorum.await_observers(Vec::new());
    }

    let stage = std::mem::take(&mut metadata_log.recovery);
    if !std::mem::take(&mut metadata_log.options.recover_quorum) {
        return;
    }

    if !matches!(stage, Recovery::Recorded) {
        step.warn("--recover-quorum has no effect, because the quorum works: remove the flag");
    }
    replicas.store_flag(step, StateFile::UsedRecoveryFlag, true);
}
