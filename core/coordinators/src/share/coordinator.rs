//! The share coordinator: it stores the progress of share groups, and lets one leader at a time
//! change it.
//!
//! One shard has all partitions of a group, so that a reset or a deletion is one decision.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included, Unbounded};

use quipu_protocol::ids::{LogId, ProducerId, TopicId};
use quipu_protocol::time::{Now, Timestamp};
use quipu_step::share::snapshot::{Progress, ShareStateRequest, Snapshot, Summary, Verdict};

use crate::coordinator::{
    Answer, Coordinator, CoordinatorRecord, Decision, Replicated, ShardLogs, Shards, TopicView,
    Unreadable,
};
use crate::share::records;

/// The most pairs of a group and a partition in one shard.
const MAX_SNAPSHOTS: usize = 100_000;

/// A group in a partition.
pub type SharePartitionId = (String, LogId);

/// How far a group is in a partition, for metrics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareProgress {
    /// The group and the partition.
    pub of: SharePartitionId,
    /// See [`Progress::start`].
    pub start: i64,
    /// See [`Progress::finished`].
    pub finished: i64,
    /// See [`Progress::archiving`].
    pub archiving: i64,
}

/// What a decision needs to know besides the state.
pub(crate) struct Context<'a> {
    pub now: Timestamp,
    /// A state epoch that this shard has not given out, even for a group that is deleted by now.
    pub fresh_epoch: i32,
    /// Returns the leader epoch of a partition, if it exists.
    pub leader_epoch: &'a dyn Fn(LogId) -> Option<i32>,
}

type Snapshots = BTreeMap<LogId, Snapshot>;
/// New snapshots and tombstones.
type Changes = BTreeMap<LogId, Option<Snapshot>>;

#[derive(Debug, Default)]
struct Shard {
    groups: BTreeMap<String, Snapshots>,
    snapshots: usize,
    /// The snapshots with records that wait for a dead-letter topic.
    archiving: BTreeSet<SharePartitionId>,
}

impl Replicated for Shard {
    fn apply(
        &mut self,
        record: &CoordinatorRecord,
        _: Option<ProducerId>,
    ) -> Result<(), Unreadable> {
        let (group, log, snapshot) = records::read(record)?;
        if snapshot.as_ref().is_some_and(|snapshot| snapshot.progress.archiving() > 0) {
            self.archiving.insert((group.clone(), log));
        } else if !self.archiving.is_empty() {
            self.archiving.remove(&(group.clone(), log));
        }

        let mut own = self.groups.remove(&group).unwrap_or_default();
        self.snapshots -= usize::from(own.remove(&log).is_some());
        self.snapshots += usize::from(snapshot.is_some());
        own.extend(snapshot.map(|snapshot| (log, snapshot)));
        self.groups.extend((!own.is_empty()).then_some((group, own)));
        Ok(())
    }

    /// Does nothing: no transaction writes to `__share_group_state`.
    fn end_transaction(&mut self, _: ProducerId, _: bool) {}
}

/// The share coordinator of this broker, for all partitions of `__share_group_state`.
#[derive(Debug)]
pub struct ShareCoordinator(Shards<Shard>);

impl ShareCoordinator {
    pub(crate) fn new(shards: i32) -> ShareCoordinator {
        ShareCoordinator(Shards::new(shards))
    }

    pub(crate) fn shard_of(&self, group: &str) -> i32 {
        self.0.shard_of(group)
    }

    /// Decides a question.
    pub(crate) fn ask(
        &mut self,
        context: &Context<'_>,
        group: &str,
        request: ShareStateRequest,
    ) -> (Decision, Verdict) {
        let mut out = Decision::default();
        let mut changes = Changes::new();
        let none = Snapshots::new();
        let Ok(shard) = self.0.check(group) else { return (out, Verdict::Unavailable) };

        let own = self.0.state(shard).groups.get(group).unwrap_or(&none);
        let Some(verdict) = context.decide(own, request, &mut changes) else {
            return (out, Verdict::Unavailable);
        };

        let more = changes.keys().filter(|log| !own.contains_key(log)).count();
        if more > 0 && self.0.state(shard).snapshots + more > MAX_SNAPSHOTS {
            out.warnings.push(format!(
                "__share_group_state-{shard} has room for {MAX_SNAPSHOTS} partitions of share \
                 groups; delete some groups"
            ));
            return (out, Verdict::Unavailable);
        }

        // A failover may keep only the first records. With the last partition among them, no other
        // counts as added later.
        let records = changes
            .iter()
            .rev()
            .map(|(log, new)| records::record(group, *log, new.as_ref().zip(Some(context.now))));

        out.records.extend(records.map(|record| (shard, record)));
        (self.0.decided(out), verdict)
    }

    /// Returns the groups and partitions of a shard in which records wait for a dead-letter topic,
    /// after `after`.
    pub(crate) fn archiving(
        &self,
        shard: i32,
        after: Option<&SharePartitionId>,
    ) -> impl Iterator<Item = &SharePartitionId> {
        let range = (after.map_or(Unbounded, Excluded), Unbounded);
        let own = (shard < self.0.count()).then(|| self.0.state(shard).archiving.range(range));

        own.into_iter().flatten()
    }

    /// Returns the progress of at most `most` groups and partitions, after `after`.
    pub fn progress_page(
        &self,
        after: Option<&SharePartitionId>,
        most: usize,
    ) -> Vec<ShareProgress> {
        let first_shard = after.map_or(0, |(group, _)| self.shard_of(group));
        let groups = self.0.led().filter(|shard| *shard >= first_shard).flat_map(|shard| {
            let first = after.filter(|_| shard == first_shard).map_or("", |(group, _)| group);
            self.0.state(shard).groups.range::<str, _>((Included(first), Unbounded))
        });

        let all = groups.flat_map(|(group, snapshots)| {
            let last = after.filter(|(last, _)| last == group).map(|(_, log)| log);
            let rest = snapshots.range((last.map_or(Unbounded, Excluded), Unbounded));

            rest.map(|(log, Snapshot { progress, .. })| ShareProgress {
                of: (group.clone(), *log),
                start: progress.start(),
                finished: progress.finished(),
                archiving: progress.archiving(),
            })
        });

        all.take(most).collect()
    }

    /// Deletes the state of deleted topics, in one shard or in all.
    pub(crate) fn prune(
        &mut self,
        only: Option<i32>,
        is_deleted: impl Fn(TopicId) -> bool,
    ) -> Decision {
        let mut out = Decision::default();
        for shard in self.0.led().filter(|shard| only.is_none_or(|only| only == *shard)) {
            for (group, own) in &self.0.state(shard).groups {
                let gone = own.keys().filter(|log| is_deleted(log.topic));
                out.records.extend(gone.map(|log| (shard, records::record(group, *log, None))));
            }
        }

        self.0.decided(out)
    }
}

impl Context<'_> {
    fn decide(
        &self,
        own: &Snapshots,
        request: ShareStateRequest,
        changes: &mut Changes,
    ) -> Option<Verdict> {
        Some(match request {
            ShareStateRequest::Claim(log, leader_epoch) => {
                let known = self.known(own, log, changes)?;
                if leader_epoch < known.leader_epoch.max((self.leader_epoch)(log)?) {
                    return None;
                }

                let claimed =
                    Snapshot { leader_epoch, progress: known.progress, ..self.unclaimed(-1) };
                changes.insert(log, Some(claimed.clone()));

                if claimed.progress.archiving() > 0 {
                    Verdict::ClaimedArchiving(claimed.into())
                } else {
                    Verdict::Claimed(claimed)
                }
            }
            ShareStateRequest::WriteArchiving(log, new) => {
                self.decide(own, ShareStateRequest::Write(log, new.into()), changes)?
            }
            ShareStateRequest::Write(log, new) => {
                match own.get(&log).filter(|old| old.state_epoch == new.state_epoch) {
                    None => Verdict::Fenced,
                    Some(old) if new.version.wrapping_sub(old.version) < 0 => Verdict::Stored,
                    Some(_) => {
                        changes.insert(log, Some(new));
                        Verdict::Stored
                    }
                }
            }
            ShareStateRequest::Describe => Verdict::Partitions(
                own.iter().map(|(log, snapshot)| summary(*log, snapshot)).collect(),
            ),
            ShareStateRequest::Reset(starts) => {
                for (log, start) in starts {
                    self.known(own, log, changes)?;
                    changes.insert(log, Some(self.unclaimed(start)));
                }
                Verdict::Stored
            }
            ShareStateRequest::Delete(topics) => {
                let gone = own.iter().filter(|(log, _)| {
                    topics.as_ref().is_none_or(|topics| topics.contains(&log.topic))
                });
                changes.extend(gone.clone().map(|(log, _)| (*log, None)));
                Verdict::Partitions(gone.map(|(log, snapshot)| summary(*log, snapshot)).collect())
            }
        })
    }

    /// Returns the state of an existing partition. A group meets all partitions of a topic at once.
    /// In those that are added later, it begins at offset 0, and so misses nothing.
    fn known(&self, own: &Snapshots, log: LogId, changes: &mut Changes) -> Option<Snapshot> {
        (self.leader_epoch)(log)?;
        if !own.contains_key(&log) && !changes.contains_key(&log) {
            let at = |partition| LogId { partition, ..log };
            let last = own.range(at(0)..=at(i32::MAX)).next_back().map(|(last, _)| *last);
            let all = (0..).map(at).take_while(|log| (self.leader_epoch)(*log).is_some());
            let start = |log| if last.is_some_and(|last| last < log) { 0 } else { -1 };
            changes.extend(
                all.filter(|log| !own.contains_key(log))
                    .map(|log| (log, Some(self.unclaimed(start(log))))),
            );
        }

        own.get(&log).or_else(|| changes.get(&log)?.as_ref()).cloned()
    }

    fn unclaimed(&self, start: i64) -> Snapshot {
        Snapshot {
            version: 0,
            state_epoch: self.fresh_epoch,
            leader_epoch: -1,
            progress: Progress::at(start),
        }
    }
}

fn summary(log: LogId, snapshot: &Snapshot) -> Summary {
    let Snapshot { leader_epoch, progress, .. } = snapshot;
    Summary {
        log,
        leader_epoch: *leader_epoch,
        start: progress.start(),
        finished: progress.finished(),
    }
}

impl Coordinator for ShareCoordinator {
    fn shard_logs(&mut self) -> &mut dyn ShardLogs {
        &mut self.0
    }

    fn loaded(&mut self, _: Now, shard: i32, _: &dyn TopicView) -> Decision {
        self.0.loaded(shard);
        Decision::default()
    }

    fn resign(&mut self, shard: i32) -> Vec<Answer> {
        self.0.resign(shard);
        Vec::new()
    }
}
