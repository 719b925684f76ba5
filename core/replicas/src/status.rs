//! The state of the replicas and their disks, for health, metrics and checkers.

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::health::problem::{NamedPartition, Problem};
use quipu_base::text::counted;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{BrokerId, LogDirId, LogId, TopicId};
use quipu_protocol::time::Instant;
use quipu_storage::lanes::{LaneLayout, METADATA_DIR};
use quipu_storage::placement::{LogDirState, Placement};

use crate::Replicas;
use crate::cleanup::{collector, kept_records};
use crate::condition::Condition;
use crate::counters::{Produced, ReplicaChanges};
use crate::damage::scrubber;
use crate::disks::{offline_dirs, usage_reports};
use crate::replica::Replica;

/// A reassignment is a problem once it has copied nothing for so many intervals of the balancer.
const STALLED_INTERVALS: u32 = 2;
/// The most logs that are described because they are ahead of their leaders.
const AHEAD_DESCRIBED: usize = 20;

impl Replicas {
    /// Returns the directories that are offline or full, and the logs that keep failing.
    pub fn disk_problems(&self, metadata: &Metadata) -> Vec<Problem> {
        let config = metadata.config();
        let mut problems = offline_dirs::problems(metadata, self);

        let fullest = self.dirs.fullest();
        if fullest.is_low(config) {
            let reserve_bytes = config.disk_reserve_bytes;
            let directory = (!self.disk_is_low(metadata)).then(|| fullest.path.to_string());
            let is_led = |log: &LogId| directory.is_some() && metadata.is_leader_of(*log);
            let led = self.logs_without_space(metadata).into_iter().filter(is_led);
            let led = self.named(led).unwrap_or_default();
            problems.push(Problem::DiskFull {
                free_bytes: fullest.free,
                reserve_bytes,
                directory,
                led,
            });
        }

        let failing = self.named(self.failing.lasting());
        problems.extend(failing.map(|partitions| Problem::LogFailing { partitions }));

        problems
    }

    /// Returns the records that are lost, damaged or set aside.
    pub fn record_problems(&self, metadata: &Metadata) -> Vec<Problem> {
        let mut problems = Vec::from_iter(self.losses().map(Problem::Losses));

        let mut ahead = self.partitions.values().filter_map(|replica| {
            let Condition::AheadOfLeader { why, .. } = &replica.condition else { return None };
            let partition = Some((replica.topic.clone(), replica.log.id().partition));
            let report = format!("{replica} is offline: {why}");
            Some(Problem::LeaderLacksRecords { partition, report })
        });
        problems.extend(ahead.by_ref().take(AHEAD_DESCRIBED));
        if let more @ 1.. = ahead.count() {
            let report = format!("the same holds for {}", counted(more, "more partition"));
            problems.push(Problem::LeaderLacksRecords { partition: None, report });
        }

        let damaged = self.named(self.damaged_logs());
        problems.extend(damaged.map(|partitions| Problem::LogDamaged { partitions }));

        problems.extend(kept_records::problems(self, metadata.image()));
        problems
    }

    /// Returns the scrubbing, compactions and reassignments that make no progress.
    pub fn task_problems(&self, metadata: &Metadata, now: Instant) -> Vec<Problem> {
        let mut problems =
            Vec::from_iter(scrubber::is_too_slow(metadata, self).then_some(Problem::ScrubBehind));
        problems.extend(collector::problem(self, now));

        let compacted =
            || self.partitions.iter().filter(|(log, _)| metadata.topic_config(log.topic).compacts);
        let failed =
            || compacted().filter_map(|(log, it)| Some((*log, it.compaction.why.as_ref()?)));
        if let Some(partitions) = self.named(failed().map(|(log, _)| log)) {
            let reason = failed().next().map(|(_, why)| why.clone()).unwrap_or_default();
            problems.push(Problem::CompactionStalled { partitions, reason });
        }

        let mut stalled: BTreeMap<BrokerId, Vec<LogId>> = BTreeMap::new();
        for (log, replica) in self.partitions.iter() {
            if let Some(broker) =
                usage_reports::stalled_replica(metadata, replica, now, STALLED_INTERVALS)
            {
                stalled.entry(broker).or_default().push(*log);
            }
        }
        for (BrokerId(replica), logs) in stalled {
            problems.extend(
                self.named(logs).map(|partitions| Problem::MoveStalled { replica, partitions }),
            );
        }

        problems
    }

    /// Returns the names of some logs of this broker in order, unless there are none.
    pub fn named(&self, logs: impl IntoIterator<Item = LogId>) -> Option<Vec<NamedPartition>> {
        let name = |log: LogId| Some((self.topic_of(log)?.to_owned(), log.partition));
        let mut names: Vec<NamedPartition> = logs.into_iter().filter_map(name).collect();
        names.sort();

        (!names.is_empty()).then_some(names)
    }

    /// Returns all replicas, in order.
    pub fn iter(&self) -> impl Iterator<Item = &Replica> {
        self.partitions.values()
    }

    /// Returns how often a replica was looked up or passed so far.
    pub fn visits(&self) -> u64 {
        self.partitions.visits()
    }

    /// Returns the logs that could not be read or written for a while.
    pub fn failing_logs(&self) -> BTreeSet<LogId> {
        self.failing.lasting()
    }

    /// Returns the changes of the partitions that this broker leads.
    pub fn changes(&self) -> ReplicaChanges {
        self.counters.changes
    }

    /// Returns how often damage was found in a log that other replicas can repair.
    pub fn damage_count(&self) -> u64 {
        self.counters.damaged_logs
    }

    /// Returns what this broker has received for a topic.
    pub fn produced(&self, topic: TopicId) -> Produced {
        self.counters.produced.get(&topic).copied().unwrap_or_default()
    }

    /// Returns the memory of the newest records, in bytes.
    pub fn tail_bytes(&self) -> usize {
        self.tails.used()
    }

    /// Returns how many partitions wait for a replication quota, as leader and as follower.
    pub fn throttled(&self) -> (usize, usize) {
        (self.replication.serving.resting(), self.replication.throttle.resting())
    }

    /// Returns the lanes of the disks.
    pub fn lane_layout(&self) -> LaneLayout {
        self.lanes.layout
    }

    /// Returns the directory of a log, and the one that it is to move to.
    pub fn placement(&self, log: LogId) -> Placement {
        self.lanes.placements.get(log).unwrap_or(Placement::at(METADATA_DIR))
    }

    /// Returns whether the operations on a log are held back, because it is about to change its directory.
    pub fn is_paused(&self, log: LogId) -> bool {
        self.lanes.is_paused(log)
    }

    /// Returns whether this broker has more than one log directory.
    pub fn has_several_dirs(&self) -> bool {
        self.dirs.are_several()
    }

    /// Returns whether a log directory can be used.
    pub fn is_online(&self, dir: LogDirId) -> bool {
        self.dirs.get(dir).is_online()
    }

    /// Returns whether a log directory waits for a repair and a restart.
    pub fn has_offline_dir(&self) -> bool {
        self.dirs.iter().any(|(_, dir)| matches!(dir.state, LogDirState::Offline(_)))
    }

    /// Returns the cause and the remedy for each such directory.
    pub fn offline_dir_reports(&self) -> Vec<String> {
        self.dirs.offline_reports()
    }

    /// Returns the free and the total bytes of the fullest disk.
    pub fn fullest_disk(&self) -> (u64, u64) {
        let fullest = self.dirs.fullest();

        (fullest.free, fullest.total)
    }

    /// Returns whether the disk has needed longer than `quipu.disk.timeout.ms`, and has not been quick since.
    pub fn is_disk_stalled(&self) -> bool {
        self.stall.is_stalled()
    }
}
