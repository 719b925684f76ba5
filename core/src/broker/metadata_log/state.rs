//! This broker's part in the quorum that replicates the metadata log (Kafka: `KafkaRaftManager`).

use bytes::Bytes;

use crate::broker::metadata_log::lost_votes::LostVotes;
use crate::broker::metadata_log::recovery_state::Recovery;
use crate::broker::metadata_log::stored_snapshots::{Kept, Snapshots};
use crate::broker::startup_checks::StartOptions;
use crate::ids::{BrokerId, Offset};
use crate::quorum::Quorum;
use crate::storage::ops::{BothSlotsDamaged, Recovered, StateFile};

/// The replication of the metadata log: the quorum, and the snapshots.
pub(crate) struct MetadataLog {
    /// The leader of the metadata log, and what of the log is committed. Set from when the log has
    /// been replayed until the broker stops or its disk fails.
    pub(super) quorum: Option<Quorum>,
    pub(super) snapshots: Snapshots,
    /// The election state that was found on disk at startup, until the quorum takes it.
    pub(super) election_kept: Result<Option<Bytes>, BothSlotsDamaged>,
    /// The operator's options for this start.
    pub(super) options: StartOptions,
    /// The log end offset when this run began, or the offset to which the log was truncated since.
    pub(super) end_at_start: Offset,
    /// True if a log here may be one that a lowered replication factor has left behind below feature
    /// level 14, when the other replicas were not checked first.
    pub(crate) has_unreviewed_logs: bool,
    pub(super) recovery: Recovery,
    /// True if `--recover-quorum` had its turn in an earlier start, and every start since had the flag.
    pub(super) has_used_recovery_flag: bool,
    /// The snapshot of the whole log that a recovering node is fetching.
    pub(super) offered: Option<Kept>,
    pub(super) lost_votes: LostVotes,
    /// The heartbeats that may still come early, since this broker forms a new cluster.
    pub(super) early_beats: u8,
}

impl MetadataLog {
    /// Returns the state before the log is replayed, with the election state from disk.
    pub(crate) fn new(found: Recovered) -> MetadataLog {
        MetadataLog {
            quorum: None,
            snapshots: Snapshots::default(),
            election_kept: found.election,
            options: StartOptions::default(),
            end_at_start: Offset(0),
            has_unreviewed_logs: found.state_files.contains_key(&StateFile::UnreviewedLogs),
            recovery: Recovery::Unneeded,
            has_used_recovery_flag: found.state_files.contains_key(&StateFile::UsedRecoveryFlag)
                && !found.is_copy,
            offered: None,
            lost_votes: LostVotes::default(),
            early_beats: 0,
        }
    }

    /// Returns whether this node looks at the others, because it may have to recover the quorum.
    pub(crate) fn is_surveying(&self) -> bool {
        matches!(self.recovery, Recovery::Surveying(_))
    }

    /// Sets the operator's options, before the first step.
    pub(crate) fn set_options(&mut self, options: StartOptions) {
        self.options = options;
    }

    /// Returns the quorum, while this broker takes part in it.
    pub(crate) fn quorum(&self) -> Option<&Quorum> {
        self.quorum.as_ref()
    }

    /// Returns the quorum for a change that has no outputs. Any other goes through `drive_quorum`.
    pub(crate) fn quorum_mut(&mut self) -> Option<&mut Quorum> {
        self.quorum.as_mut()
    }

    /// Stops taking part in the quorum, for the rest of this run.
    pub(crate) fn leave_quorum(&mut self) {
        self.quorum = None;
    }

    /// Returns the log end offset when this run began, or the offset to which the log was truncated
    /// since.
    pub(crate) fn end_at_start(&self) -> Offset {
        self.end_at_start
    }

    /// Returns whether too few voters have their votes to elect a leader.
    pub(crate) fn lost_votes(&self) -> &LostVotes {
        &self.lost_votes
    }

    /// Returns the active controller, as far as this broker knows: the leader of the metadata log.
    pub(crate) fn known_controller(&self) -> Option<BrokerId> {
        self.quorum.as_ref().and_then(Quorum::leader)
    }
}
