//! The replicas on a broker and their disks: appends, fetches, replication, cleanup and repair
//! (Kafka: `ReplicaManager` and `LogManager`).
//!
//! It also stores the metadata log for the quorum. It calls no other part: what they must learn
//! leaves as an [`Event`].

#![forbid(unsafe_code)]

mod api;
mod cleanup;
mod completion;
mod condition;
mod counters;
mod damage;
mod disks;
mod events;
mod fetch;
mod found_at_start;
mod handles;
mod leader_check;
mod log_append;
mod log_loads;
mod lost_contact;
mod metadata_changes;
mod metadata_replica;
mod periodic_tasks;
mod produce;
mod read_completions;
mod replica;
mod replica_map;
mod replication;
mod roles;
mod scheduling;
mod startup;
mod status;
mod task_timers;
mod tiered;
mod waiting;
mod write_completions;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::{Bound, Index};

pub use condition::Condition;
pub use counters::{Produced, ReplicaChanges};
pub use damage::scrubber::ScrubProgress;
pub use disks::disk_budget::Writer;
pub use disks::failing_logs::Access;
pub use events::{Event, Loaded, Looked, MetadataEvent};
pub use found_at_start::FoundAtStart;
pub use handles::{CoordinatorLogs, CopiedLogs, MetadataStore};
pub use leader_check::IN_DOUBT;
pub use produce::produce_appends::Refusals;
use quipu_base::config::BrokerConfig;
use quipu_base::topic_names::CLUSTER_METADATA;
use quipu_lanes::lanes::Lanes;
use quipu_lanes::log_dirs::{LogDir, LogDirs};
use quipu_lanes::stall::DiskStall;
use quipu_log::log::Log;
use quipu_log::log::tail::TailSpace;
use quipu_log::replica::overload::FollowerLags;
use quipu_log::replica::refused_batches::Gaps;
use quipu_protocol::ids::{LogDirId, LogId, TopicId};
use quipu_protocol::time::Instant;
use quipu_step::peer::message::ToController;
use quipu_storage::lanes::LaneLayout;
use quipu_storage::ops::{KeptRecords, Recovered, StateFile};
pub use replica::Replica;
pub use tiered::deleted_logs::DeletedLog;
pub use tiered::purpose;
pub use tiered::reads::Location;
pub use tiered::time_search::Wanted;
pub use waiting::delayed_answers::{AnswerPart, CommitWait, TakeBack};

use crate::cleanup::clock_steps::ClockSteps;
use crate::cleanup::compaction_state::Compactions;
use crate::cleanup::unassigned::Unassigned;
use crate::completion::Completion;
use crate::counters::Counters;
use crate::damage::loss_ledger::LossLedger;
use crate::damage::scrub_state::Scrubber;
use crate::disks::failing_logs::FailingLogs;
use crate::disks::move_state::Moves;
use crate::fetch::parked_fetch_table::Fetches;
use crate::log_loads::Loads;
use crate::lost_contact::LostContact;
use crate::produce::forgotten_producers::ForgottenProducers;
use crate::replica::MetadataReplica;
use crate::replica_map::ReplicaMap;
use crate::replication::Replication;
use crate::task_timers::PeriodicTasks;
use crate::waiting::delayed_answers::Answers;
use crate::waiting::offset_lookups::OffsetLookups;

/// The replicas on this broker, and their disks.
pub struct Replicas {
    partitions: ReplicaMap,
    /// This broker's copy of the metadata log, once the start has opened it.
    metadata_replica: Option<MetadataReplica>,
    found: FoundAtStart,
    /// The replicas that may have to be reported to the active controller. Each one's own state decides.
    to_report: BTreeSet<LogId>,

    // Requests that wait.
    answers: Answers,
    fetches: Fetches,
    lookups: OffsetLookups,

    // Producers and followers.
    /// The batches that this broker has refused with a retriable error.
    gaps: Gaps,
    forgotten: ForgottenProducers,
    tails: TailSpace,
    replication: Replication,
    /// The lags of the followers of the partitions that are led here.
    follower_lags: FollowerLags,
    /// Set while no controller answers this broker.
    lost_contact: Option<LostContact>,
    counters: Counters,

    // The disks.
    dirs: LogDirs,
    lanes: Lanes<Completion>,
    loads: Loads,
    stall: DiskStall,
    failing: FailingLogs,
    /// The earliest time for the next request that other replicas lead.
    next_hand_over: Instant,
    /// The records that are set aside, in each directory.
    set_aside: BTreeMap<LogDirId, Vec<KeptRecords>>,
    /// The logs of deleted topics that stay until the bucket has their ends.
    deleted: BTreeMap<LogId, DeletedLog>,
    /// The open logs that are not assigned to this broker any more.
    unassigned: BTreeMap<LogId, Unassigned>,
    losses: LossLedger,

    // Work in the background.
    tasks: PeriodicTasks,
    scrubber: Scrubber,
    clock_steps: ClockSteps,
    compactions: Compactions,
    moves: Moves,
    /// The logs whose truncation is retried, and when.
    truncate_retries: BTreeMap<LogId, Instant>,

    // Work that the step has yet to do.
    events: VecDeque<Event>,
    /// The logs whose high watermark has advanced.
    committed: BTreeSet<LogId>,
    /// The partitions to check, since something about them has changed.
    touched: BTreeSet<LogId>,
    /// The partitions led here that may have something new for their followers.
    changed_for_followers: Vec<LogId>,
}

impl Replicas {
    /// Returns the state after a start has scanned the disk, before any log is open.
    pub fn new(config: &BrokerConfig, found: &mut Recovered) -> Replicas {
        let dirs = LogDirs::new(config, found);
        let mut lanes =
            Lanes::new(LaneLayout { dirs: dirs.iter().count() as u32, ..LaneLayout::SINGLE });

        let mut intact_dirs = Vec::new();
        if let Some(found) = found.log_dirs.take() {
            intact_dirs = found.intact;
            lanes.placements.found(found.placements, found.unplaced);
        }

        Replicas {
            partitions: ReplicaMap::default(),
            metadata_replica: None,
            found: FoundAtStart::new(found, intact_dirs),
            to_report: BTreeSet::new(),
            answers: Answers::default(),
            fetches: Fetches::default(),
            lookups: OffsetLookups::default(),
            gaps: Gaps::default(),
            forgotten: ForgottenProducers::default(),
            tails: TailSpace::new(usize::try_from(config.hot_tail_bytes).unwrap_or(usize::MAX)),
            replication: Replication::new(&config.cluster),
            follower_lags: FollowerLags::default(),
            lost_contact: None,
            counters: Counters::default(),
            dirs,
            lanes,
            loads: Loads::default(),
            stall: DiskStall::default(),
            failing: FailingLogs::default(),
            next_hand_over: Instant::default(),
            set_aside: std::mem::take(&mut found.set_aside),
            deleted: BTreeMap::new(),
            unassigned: BTreeMap::new(),
            losses: LossLedger::load(found.state_files.get(&StateFile::Losses)),
            tasks: PeriodicTasks::default(),
            clock_steps: ClockSteps::new(found),
            scrubber: Scrubber::new(found.state_files.get(&StateFile::ScrubPosition)),
            compactions: Compactions::default(),
            moves: Moves::default(),
            truncate_retries: BTreeMap::new(),
            events: VecDeque::new(),
            committed: BTreeSet::new(),
            touched: BTreeSet::new(),
            changed_for_followers: Vec::new(),
        }
    }

    /// Sets the lanes, before any operation is sent.
    pub fn set_lanes(&mut self, layout: LaneLayout) {
        assert_eq!(layout.dirs, self.lanes.layout.dirs, "the lanes are for other directories");
        let before = std::mem::replace(&mut self.lanes, Lanes::new(layout));
        self.lanes.placements = before.placements;

        for (dir, _) in self.dirs.iter().filter(|(_, dir)| !dir.is_online()) {
            self.lanes.take_offline(dir);
        }
    }

    /// Takes the oldest event.
    #[inline]
    pub fn next_event(&mut self) -> Option<Event> {
        self.events.pop_front()
    }

    /// Returns this broker's replica of a partition.
    #[inline]
    pub fn get(&self, log: LogId) -> Option<&Replica> {
        self.partitions.get(&log)
    }

    /// Returns the replicas from a bound on, in order.
    pub fn range(&self, from: Bound<LogId>) -> impl Iterator<Item = &Replica> {
        self.partitions.range((from, Bound::Unbounded)).map(|(_, replica)| replica)
    }

    /// Returns the partitions of a topic that are on this broker.
    pub fn logs_of(&self, topic: TopicId) -> Vec<LogId> {
        self.partitions.range(LogId::all_of(topic)).map(|(log, _)| *log).collect()
    }

    /// Returns an open log, which may be the metadata log.
    #[inline]
    pub fn log(&self, id: LogId) -> Option<&Log> {
        match id {
            LogId::METADATA => self.metadata_replica.as_ref().map(|it| &it.log),
            _ => self.partitions.get(&id).map(|it| &it.log),
        }
    }

    /// Returns the number of open logs, with the metadata log.
    pub fn log_count(&self) -> usize {
        self.partitions.len() + usize::from(self.metadata_replica.is_some())
    }

    /// Returns the name of the topic of an open log.
    fn topic_of(&self, id: LogId) -> Option<&str> {
        match id {
            LogId::METADATA => Some(CLUSTER_METADATA),
            _ => self.partitions.get(&id).map(|it| it.topic.as_str()),
        }
    }

    /// Returns the directory of a log.
    #[inline]
    fn dir_of(&self, log: LogId) -> &LogDir {
        self.dirs.get(self.lanes.placements.dir_of(log))
    }

    fn report_to_controller(&mut self, message: ToController) {
        self.events.push_back(Event::ToController(Box::new(message)));
    }
}

impl Index<LogId> for Replicas {
    type Output = Replica;

    fn index(&self, log: LogId) -> &Replica {
        &self.partitions[&log]
    }
}
