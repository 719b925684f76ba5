//! The partitions on this broker, and their disk.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::broker::counters::Counters;
use crate::broker::lifecycle::phase::Phase;
use crate::broker::partitions::compaction_state::Compactions;
use crate::broker::partitions::disk_stall::DiskStall;
use crate::broker::partitions::election_report_state::LogReports;
use crate::broker::partitions::failing_logs::FailingLogs;
use crate::broker::partitions::forgotten_producers::ForgottenProducers;
use crate::broker::partitions::known_damage::DamagedLogs;
use crate::broker::partitions::lanes::Lanes;
use crate::broker::partitions::log_dirs::{LogDir, LogDirs};
use crate::broker::partitions::lost_contact::LostContact;
use crate::broker::partitions::move_state::Moves;
use crate::broker::partitions::pending_truncations::TruncateRetries;
use crate::broker::partitions::replica_map::ReplicaMap;
use crate::broker::partitions::replica_type::Replica;
use crate::broker::partitions::scrub_state::Scrubber;
use crate::broker::partitions::task_schedule::PeriodicTasks;
use crate::broker::partitions::truncation_reports::Truncations;
use crate::caller::ReplyTo;
use crate::config::BrokerConfig;
use crate::ids::{LogDirId, LogId, Offset, TopicId};
use crate::log::Log;
use crate::log::tail::TailSpace;
use crate::replica::overload::FollowerLags;
use crate::replica::refused_batches::Gaps;
use crate::storage::lanes::LaneLayout;
use crate::storage::ops::{KeptRecords, Recovered, StateFile};
use crate::wire::Response;

/// The partitions on this broker, and their disk.
pub(crate) struct Logs {
    pub(crate) phase: Phase,
    pub(crate) partitions: ReplicaMap<Replica>,
    /// The batches that this broker has refused with a retriable error.
    pub(crate) gaps: Gaps,
    pub(crate) forgotten: ForgottenProducers,
    pub(crate) tails: TailSpace,
    pub(crate) lanes: Lanes,
    /// The high watermarks that an earlier run stored: of logs that are not open yet, and of those
    /// that have lost records below them and may still be elected.
    pub(crate) marks: BTreeMap<LogId, Offset>,
    pub(crate) tasks: PeriodicTasks,
    pub(crate) damaged: DamagedLogs,
    pub(crate) scrubber: Scrubber,
    pub(crate) reports: LogReports,
    pub(crate) truncations: Truncations,
    /// The records that are set aside, in each directory.
    pub(super) set_aside: BTreeMap<LogDirId, Vec<KeptRecords>>,
    pub(crate) compactions: Compactions,
    pub(crate) truncate_retries: TruncateRetries,
    /// The logs whose high watermark has advanced in this step.
    pub(crate) moved: BTreeSet<LogId>,
    /// The partitions to check before the step ends, since something about them has changed.
    pub(crate) touched: BTreeSet<LogId>,
    /// The partitions led here that may have something new for their followers.
    pub(crate) changed_for_followers: Vec<LogId>,
    /// The lags of the followers of the partitions that are led here.
    pub(crate) follower_lags: FollowerLags,
    pub(crate) counters: Counters,
    pub(crate) dirs: LogDirs,
    pub(crate) moves: Moves,
    pub(crate) stall: DiskStall,
    pub(crate) failing: FailingLogs,
    /// Set while no controller answers this broker.
    pub(crate) lost_contact: Option<LostContact>,
    /// True if the metadata log has changed since the quorum last looked at it.
    pub(crate) metadata_changed: bool,
    /// Answers to decisions of this step, which wait until those are committed.
    pub(crate) answers: VecDeque<DecisionAnswer>,
}

/// An answer that waits until the metadata log is committed up to an offset.
pub(crate) struct DecisionAnswer {
    pub(crate) to: ReplyTo,
    pub(crate) response: Response,
    pub(crate) end: Offset,
}

impl Logs {
    /// Returns the state after a start has scanned the disk, before any log is open.
    pub(crate) fn new(config: &BrokerConfig, found: &mut Recovered) -> Logs {
        let dirs = LogDirs::new(config, found);
        let mut lanes =
            Lanes::new(LaneLayout { dirs: dirs.iter().count() as u32, ..LaneLayout::SINGLE });
        let mut intact_dirs = Vec::new();
        if let Some(found) = found.log_dirs.take() {
            intact_dirs = found.intact;
            lanes.placements.found(found.placements, found.unplaced);
        }

        Logs {
            phase: Phase::Found { logs: std::mem::take(&mut found.logs) },
            partitions: ReplicaMap::new(),
            gaps: Gaps::default(),
            forgotten: ForgottenProducers::default(),
            tails: TailSpace::new(usize::try_from(config.hot_tail_bytes).unwrap_or(usize::MAX)),
            lanes,
            marks: found.marks.clone(),
            tasks: PeriodicTasks::default(),
            damaged: DamagedLogs::new(std::mem::take(&mut found.unreadable)),
            scrubber: Scrubber::new(found.state_files.get(&StateFile::ScrubPosition)),
            reports: LogReports::new(found.crash, intact_dirs).on_copy(found.is_copy),
            truncations: Truncations::new(
                found.damaged_journal.take(),
                std::mem::take(&mut found.lost_ends),
            ),
            set_aside: std::mem::take(&mut found.set_aside),
            compactions: Compactions::default(),
            truncate_retries: TruncateRetries::default(),
            moved: BTreeSet::new(),
            touched: BTreeSet::new(),
            changed_for_followers: Vec::new(),
            follower_lags: FollowerLags::default(),
            counters: Counters::default(),
            dirs,
            moves: Moves::default(),
            stall: DiskStall::default(),
            failing: FailingLogs::default(),
            lost_contact: None,
            metadata_changed: false,
            answers: VecDeque::new(),
        }
    }

    /// Sets the lanes, before any operation is sent.
    pub(crate) fn set_lanes(&mut self, layout: LaneLayout) {
        assert_eq!(layout.dirs, self.lanes.layout.dirs, "the lanes are for other directories");
        let before = std::mem::replace(&mut self.lanes, Lanes::new(layout));
        self.lanes.placements = before.placements;

        for (dir, _) in self.dirs.iter().filter(|(_, dir)| !dir.is_online()) {
            self.lanes.take_offline(dir);
        }
    }

    /// Returns the directory of a log.
    #[inline]
    pub(crate) fn dir_of(&self, log: LogId) -> &LogDir {
        self.dirs.get(self.lanes.placements.dir_of(log))
    }

    /// Returns whether the directory with the metadata has failed, or the broker has refused to start.
    pub(crate) fn is_dead(&self) -> bool {
        matches!(self.phase, Phase::Dead(_))
    }

    /// Returns whether the broker is stopping or dead, so that nothing more may be appended.
    pub(crate) fn has_ended(&self) -> bool {
        matches!(self.phase, Phase::Stopping | Phase::Dead(_))
    }

    /// Returns whether the broker answers clients.
    pub(crate) fn is_ready(&self) -> bool {
        matches!(self.phase, Phase::Ready)
    }

    /// Returns whether the disk takes no writes, so that the broker's metadata stands still.
    pub(crate) fn cannot_write(&self) -> bool {
        let runs = matches!(self.phase, Phase::Starting { .. } | Phase::Ready);
        runs && (self.stall.is_stalled() || self.failing.refuses_metadata())
    }

    pub(crate) fn metadata_log(&mut self) -> &mut Log {
        &mut self.partitions.get_mut(&LogId::METADATA).expect("the quorum looks at it").log
    }

    /// Returns the partitions of a topic that are on this broker.
    pub(crate) fn logs_of(&self, topic: TopicId) -> Vec<LogId> {
        self.partitions.range(LogId::all_of(topic)).map(|(log, _)| *log).collect()
    }

    pub(crate) fn keep(&mut self, partition: Replica) {
        self.partitions.insert(partition.log.id(), partition);
    }
}
