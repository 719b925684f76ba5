//! This broker's part in the quorum that replicates the metadata log (Kafka: `KafkaRaftManager`).

pub(crate) mod batches;
pub(crate) mod crash_distrust;
pub(crate) mod current_voters;
pub(crate) mod driver;
pub(crate) mod errors;
pub(crate) mod fetches;
pub(crate) mod foreign_bucket;
pub(crate) mod join_quorum;
pub(crate) mod new_cluster;
pub(crate) mod newer_observers;
pub(crate) mod recovery_decision;
pub(crate) mod recovery_state;
pub(crate) mod recovery_survey;
pub(crate) mod replay;
pub(crate) mod skipped_epochs;
pub(crate) mod snapshots;
pub(crate) mod start_options;
pub(crate) mod unfinished_upgrade;
pub(crate) mod vote_checks;

use bytes::Bytes;
use quipu_metadata::quorum::Quorum;
use quipu_protocol::ids::{BrokerId, LeaderEpoch};
use quipu_protocol::time::Instant;
use quipu_storage::ops::{BothSlotsDamaged, Recovered, StateFile};

use crate::metadata_log::recovery_state::Recovery;
use crate::metadata_log::skipped_epochs::Skip;
use crate::metadata_log::snapshots::{Kept, Snapshots};
use crate::metadata_log::start_options::StartOptions;
use crate::metadata_log::vote_checks::LostVotes;

/// The replication of the metadata log: the quorum, and the snapshots.
pub(crate) struct MetadataLog {
    /// The leader of the metadata log, and what of the log is committed. Set from when the log has
    /// been replayed until the broker stops or its disk fails. A change that has outputs goes through
    /// `drive_quorum`.
    pub(crate) quorum: Option<Quorum>,
    pub(crate) snapshots: Snapshots,
    /// The election state that was found on disk at startup, until the quorum takes it.
    pub(crate) election_kept: Result<Option<Bytes>, BothSlotsDamaged>,
    /// The operator's options for this start.
    pub(crate) options: StartOptions,
    /// The newest epoch in the log or its snapshot when this run began.
    pub(crate) epoch_at_start: LeaderEpoch,
    pub(crate) skip: Skip,
    pub(crate) recovery: Recovery,
    /// True if `--recover-quorum` had its turn in an earlier start, and every start since had the flag.
    pub(crate) has_used_recovery_flag: bool,
    /// The snapshot of the whole log that a recovering node is fetching.
    pub(crate) offered: Option<Kept>,
    pub(crate) lost_votes: LostVotes,
    /// The heartbeats that may still come early, since this broker forms a new cluster.
    pub(crate) early_beats: u8,
    /// When this node refuses to run, if it has caught up with a leader below the oldest feature level.
    pub(crate) refuses_at: Option<Instant>,
}

impl MetadataLog {
    /// Returns the state before the log is replayed, with the election state from disk.
    pub(crate) fn new(found: Recovered) -> MetadataLog {
        MetadataLog {
            quorum: None,
            snapshots: Snapshots::default(),
            election_kept: found.election,
            options: StartOptions::default(),
            epoch_at_start: LeaderEpoch::default(),
            skip: Skip::default(),
            recovery: Recovery::Unneeded,
            has_used_recovery_flag: found.state_files.contains_key(&StateFile::UsedRecoveryFlag)
                && !found.is_copy,
            offered: None,
            lost_votes: LostVotes::default(),
            early_beats: 0,
            refuses_at: None,
        }
    }

    /// Returns whether this node looks at the others, because it may have to recover the quorum.
    pub(crate) fn is_surveying(&self) -> bool {
        matches!(self.recovery, Recovery::Surveying(_))
    }

    /// Returns the quorum, while this broker takes part in it.
    pub(crate) fn quorum(&self) -> Option<&Quorum> {
        self.quorum.as_ref()
    }

    /// Returns the active controller, as far as this broker knows: the leader of the metadata log.
    pub(crate) fn known_controller(&self) -> Option<BrokerId> {
        self.quorum.as_ref().and_then(Quorum::leader)
    }
}
