//! The claims: what must hold for brokers after every step, and for what clients saw at the end of
//! a run. Each has a file, which begins with the id that a failure prints: `S4`, `H12`.
//!
//! Damage excuses a replica, not the whole run. A partition is *impaired* only if one of its
//! committed records has no intact replica that was in sync and is still assigned, or if its only
//! in-sync replica has an emptied disk. A claim skips only the impaired partitions that it depends
//! on.
//!
//! Committed metadata may be lost only in these cases:
//! - No voter has an intact copy.
//! - A snapshot of a volume that was started without `--restored` has left the metadata to a
//!   minority.
//! - An operator restores backups, or recovers the quorum on a broker that lacks the metadata.
//!
//! Most claims end with such a loss. But after an operator's recovery, all brokers must serve
//! again. After a restore of all backups, each partition that was not moved meanwhile must serve
//! the records of its newest backup.

pub mod applied;
pub(crate) mod balancing;
pub(crate) mod connections;
pub mod history;
mod labels;
pub(crate) mod load;
pub(crate) mod of_runs;
pub mod state;
pub(crate) mod tiering;

use std::collections::{BTreeMap, BTreeSet};

use quipu_core::broker::Broker;
use quipu_protocol::ids::LogId;
use quipu_protocol::wire::Response;
use quipu_step::interface::{Effect, Input};
use quipu_storage::ops::Recovered;

use crate::committed_metadata::CommittedMetadata;
use crate::committed_partitions::CommittedPartitions;
use crate::disk::SimDisk;
use crate::log_model::BrokerModel;
use crate::scene::Scene;

pub use labels::{NAMES, label};

/// The result of a check. An error names the records, offsets and members involved.
pub type Verdict = Result<(), String>;

/// What the simulator knows of all brokers, where there are several.
pub struct Cluster<'a> {
    /// The logs of each broker, as it has ordered them to be written.
    pub models: &'a [BrokerModel],
    /// The committed metadata.
    pub metadata: &'a CommittedMetadata,
    /// The committed records of the partitions.
    pub partitions: &'a CommittedPartitions,
    /// The disk of each broker.
    pub disks: &'a [SimDisk],
}

/// A claim about the state of brokers, which must be true of every broker at every moment. It keeps
/// what it needs to know of earlier steps itself.
pub trait Claim {
    /// Returns the id that a failure prints, as `S4`.
    fn id(&self) -> &'static str;
    /// Returns the claim in one sentence.
    fn says(&self) -> &'static str;
    /// Returns whether the run has given it something to judge, if only the claim can tell.
    fn has_applied(&self) -> bool {
        false
    }
    /// Called when a process is about to open its log directory.
    fn starting(&mut self, _server: usize, _disk: &SimDisk) -> Verdict {
        Ok(())
    }
    /// Called when any data on a broker's disk may be damaged.
    fn damaged(&mut self, _server: usize) {}
    /// Called when only the files of one partition were damaged. [`BrokerModel::damaged`] names it.
    fn log_damaged(&mut self, _server: usize) {}
    /// Called when an operator replaces one of a broker's disks, even if no log had files there.
    fn disk_replaced(&mut self) {}
    /// Called when a broker's disk has lost, or may have lost, data that it had acknowledged, and
    /// is not empty. The broker does not know of the loss.
    fn forgets(&mut self, _server: usize) {}
    /// Called when a broker's disk was replaced by an older copy. Other brokers know that, and must
    /// not count on anything that the broker says by mistake.
    fn is_older(&mut self, _server: usize) {}
    /// Called when an operator requests an unclean leader election: committed records of the
    /// partition may be lost.
    fn let_go(&mut self, _log: LogId) {}
    /// Called when all in-sync replicas of a partition have lost some of its records.
    fn lost(&mut self, _log: LogId) {}
    /// Called when a committed record of a topic, or of the metadata, is left without an intact
    /// replica.
    fn impaired(&mut self, _topic: &str) {}
    /// Called when a process has opened its log directory. `before` is the model as it was until
    /// then. `damaged` is true if any file on this disk may be damaged: the broker may then refuse
    /// data that was on it.
    fn started(
        &mut self,
        _server: usize,
        _before: &BrokerModel,
        _disk: &SimDisk,
        _found: &Recovered,
        _damaged: bool,
    ) -> Verdict {
        Ok(())
    }
    /// Called when an input is about to be given to a broker.
    fn asking(&mut self, _server: usize, _broker: &Broker, _input: &Input) {}
    /// Called for each effect of a broker. `before` does not include the effect yet.
    fn told(&mut self, _scene: &Scene<'_>, _before: &BrokerModel, _effect: &Effect) -> Verdict {
        Ok(())
    }
    /// Called when a broker has handled an input.
    fn stepped(&mut self, _scene: &Scene<'_>, _model: &BrokerModel) -> Verdict {
        Ok(())
    }
    /// The same as `told`, where there are several brokers.
    fn told_among(
        &mut self,
        _scene: &Scene<'_>,
        _cluster: &Cluster<'_>,
        _effect: &Effect,
    ) -> Verdict {
        Ok(())
    }
    /// The same as `stepped`, where there are several brokers.
    fn stepped_among(&mut self, _scene: &Scene<'_>, _cluster: &Cluster<'_>) -> Verdict {
        Ok(())
    }
    /// Called when a response is sent, with all its records.
    fn sending(&mut self, _scene: &Scene<'_>, _model: &BrokerModel, _answer: &Response) -> Verdict {
        Ok(())
    }
    /// Called when a process has ended, in an orderly shutdown or otherwise.
    fn ended(&mut self, _server: usize, _in_order: bool) {}
}

/// Returns the sentence of each claim, by its id.
pub fn statements() -> BTreeMap<&'static str, &'static str> {
    let single = [
        load::bounded_backlog::CLAIM,
        load::metadata_does_not_wait::CLAIM,
        load::syncs_in_series::CLAIM,
        load::work_per_step::CLAIM,
        state::last_copies_stay::CLAIM,
    ];

    state_claims(3, 0)
        .iter()
        .map(|claim| (claim.id(), claim.says()))
        .chain(history::ALL.iter().map(|claim| (claim.id, claim.says)))
        .chain(connections::all(0).iter().map(|claim| claim.name()))
        .chain(single)
        .chain(of_runs::ALL)
        .chain(balancing::ALL)
        .chain(tiering::ALL)
        .collect()
}

/// Returns the ids of all claims.
pub fn names() -> BTreeSet<&'static str> {
    statements().into_keys().collect()
}

/// Returns all claims about state for `servers` brokers, which may forget producers that are silent
/// for `silent_ms`.
pub fn state_claims(servers: usize, silent_ms: i64) -> Vec<Box<dyn Claim>> {
    let mut all: Vec<Box<dyn Claim>> = vec![
        Box::new(state::committed_records_stay::CommittedRecordsStay::new(servers)),
        Box::new(state::high_watermark_never_falls::HighWatermarkNeverFalls::new(servers)),
        Box::new(state::log_offsets_in_order::LogOffsetsInOrder::new(servers)),
        Box::new(state::reads_below_high_watermark::ReadsBelowHighWatermark),
        Box::new(state::acknowledged_is_durable::AcknowledgedIsDurable),
        Box::new(state::offsets_are_dense::OffsetsAreDense::default()),
        Box::new(state::producer_sequences::ProducerSequences::new(silent_ms)),
        Box::new(state::producer_state_matches_log::ProducerStateMatchesLog::new(
            servers, silent_ms,
        )),
        Box::new(state::last_stable_offset::LastStableOffset::new(servers)),
        Box::new(state::one_group_member_per_partition::OneGroupMemberPerPartition::new(servers)),
        Box::new(state::offset_commit_needs_generation::OffsetCommitNeedsGeneration::new(servers)),
        Box::new(state::retention_and_delete_records::RetentionAndDeleteRecords::new(servers)),
        Box::new(state::keys_have_newest_values::KeysHaveNewestValues::new(servers)),
        Box::new(state::compaction_needs_two_segments::CompactionNeedsTwoSegments::new(servers)),
        Box::new(state::recovery_is_idempotent::RecoveryIsIdempotent::default()),
        Box::new(state::no_false_losses::NoFalseLosses),
        Box::new(state::acks_1_losses_are_reported::Acks1LossesAreReported::default()),
        Box::new(state::losses_stay_reported::LossesStayReported::default()),
        Box::new(state::losses_have_a_cause::LossesHaveACause::default()),
        Box::new(state::logs_stay_on_their_disk::LogsStayOnTheirDisk::new(servers)),
        Box::new(state::failed_disk_acknowledges_nothing::FailedDiskAcknowledgesNothing::new(
            servers,
        )),
        Box::new(state::fetch_max_wait::FetchMaxWait::new(servers)),
        Box::new(state::one_response_per_request::OneResponsePerRequest::new(servers)),
        Box::new(state::no_false_sequence_gaps::NoFalseSequenceGaps::new(servers)),
        Box::new(state::no_endless_repetition::NoEndlessRepetition::new(servers)),
        Box::new(state::expired_records_are_gone::ExpiredRecordsAreGone::new(servers)),
        Box::new(state::clean_checkpoint_is_last::CleanCheckpointIsLast::new(servers)),
        Box::new(state::metadata_image_matches_log::MetadataImageMatchesLog::new(servers)),
        Box::new(state::acls_decide::AclsDecide::default()),
        Box::new(state::partitions_are_released::PartitionsAreReleased::default()),
        Box::new(state::share_deliveries::ShareDeliveries::default()),
        Box::new(state::dead_letters_arrive::DeadLettersArrive::default()),
        Box::new(state::fetches_begin_at_their_offset::FetchesBeginAtTheirOffset::default()),
        Box::new(state::answers_keep_time::AnswersKeepTime::default()),
        Box::new(state::reserve_is_kept::ReserveIsKept::default()),
        Box::new(state::backlogs_do_not_wait::BacklogsDoNotWait::default()),
        Box::new(state::protections_stay::ProtectionsStay::new(servers)),
    ];
    if servers > 1 {
        all.extend(cluster_claims(servers));
    }
    all
}

/// Returns the claims that need several brokers.
fn cluster_claims(servers: usize) -> Vec<Box<dyn Claim>> {
    vec![
        Box::new(state::replicas_match::ReplicasMatch::default()),
        Box::new(state::leaders_have_committed::LeadersHaveCommitted::new(servers)),
        Box::new(state::isr_has_committed::IsrHasCommitted),
        Box::new(state::isr_among_replicas::IsrAmongReplicas),
        Box::new(state::min_insync_replicas::MinInsyncReplicas),
        Box::new(state::new_topics_get_copies::NewTopicsGetCopies::default()),
        Box::new(state::latest_offset_is_committed::LatestOffsetIsCommitted::default()),
        Box::new(state::committed_metadata_matches::CommittedMetadataMatches),
        Box::new(state::one_controller_per_epoch::OneControllerPerEpoch::new(servers)),
        Box::new(state::one_vote_per_epoch::OneVotePerEpoch::new(servers)),
        Box::new(state::metadata_committed_by_majority::MetadataCommittedByMajority::new(servers)),
        Box::new(state::quorum_epoch_never_falls::QuorumEpochNeverFalls::new(servers)),
        Box::new(state::controller_needs_majority::ControllerNeedsMajority::new(servers)),
        Box::new(state::deletions_reach_the_isr::DeletionsReachTheIsr::default()),
        Box::new(state::markers_follow_decisions::MarkersFollowDecisions::default()),
    ]
}
