//! Elections for a partition without in-sync replicas: the replicas report their logs, and the best
//! one leads (after the unclean recovery of KIP-966).
//!
//! An eligible leader replica once had every committed record. After a crash its log may still be
//! shorter than it was: damage or a lost write above the recovery point looks like an unfinished
//! write. What recovery keeps is a prefix of the old log, so a comparison with one intact replica
//! finds the loss.

use std::collections::BTreeMap;

use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId, Offset};
use serde::{Deserialize, Serialize};

use crate::cluster::partition::PartitionState;
use crate::crash_election::{self, Evidence, Witness};

pub use crate::crash_election::Verdict;

/// The most leader epochs in a report. Logs that part further back are compared by their high
/// watermarks.
pub const REPORTED_EPOCHS: usize = 16;

/// A place in the metadata log: a leader epoch, and the offset after a record of it. Later places
/// compare as greater.
pub type MetadataPosition = (LeaderEpoch, Offset);

/// A replica's description of its log, while the partition has no leader and the log does not
/// change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogReport {
    /// The partition.
    pub log: LogId,
    /// The leader epoch in which the partition has no leader.
    pub leader_epoch: LeaderEpoch,
    /// The log start offset.
    pub start: Offset,
    /// The high watermark, as far as the replica knows it. It is beyond `end` if the disk has lost
    /// committed records. An offline log counts all that it has synced.
    pub high: Offset,
    /// The log end offset.
    pub end: Offset,
    /// The newest leader epochs of the log with their start offsets, in order.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
    /// How far the log can be trusted.
    pub condition: Condition,
    /// The end of the metadata log in the last recovery point before the crash. Recovery cannot
    /// have truncated a record that the replica had by then.
    pub checkpoint: Option<MetadataPosition>,
}

/// How far a replica's log can be trusted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    /// The broker has not crashed since the replica was last in sync.
    Intact,
    /// The broker has crashed, and recovery has found no sign of a loss.
    Crashed,
    /// The broker has crashed, and recovery has truncated bytes that may have been acknowledged
    /// records.
    Truncated,
    /// The log is damaged and cannot be served. The report describes the part that the recovery
    /// point names.
    Offline,
    /// The broker has crashed, and the log has lost records that were synced, up to this offset.
    Damaged(Offset),
    /// The log is in a copied or restored directory. It may lack any records without a sign, so it
    /// confirms no other log.
    Copied,
}

impl Condition {
    /// Returns whether recovery has truncated bytes that may have been acknowledged records.
    pub fn is_truncated(self) -> bool {
        matches!(self, Condition::Truncated | Condition::Damaged(_))
    }
}

/// The reports about one partition, from brokers that may lead.
pub struct Comparison<'a> {
    /// The partition.
    pub state: &'a PartitionState,
    /// The reports, by replica.
    pub reports: BTreeMap<BrokerId, &'a LogReport>,
    /// The leader epoch of the last unclean election. Logs from before it have a history that was
    /// given up.
    pub unclean_epoch: Option<LeaderEpoch>,
}

/// A replica with its report.
type Reported<'a> = (BrokerId, &'a LogReport);

impl LogReport {
    /// Returns the epoch of the last record, if the log has records.
    fn last_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.last().filter(|_| self.start < self.end).map(|(epoch, _)| *epoch)
    }

    /// Returns whether this log has all records of `other` that were not deleted. Two logs that
    /// have the same epoch at an offset are equal up to it, and a high watermark beyond the other
    /// log covers what that one had committed.
    fn contains(&self, other: &LogReport) -> bool {
        let agrees =
            other.last_epoch().is_none_or(|last| self.epoch_before(other.end) == Some(last));

        self.end >= other.end && (agrees || self.high > other.end)
    }

    /// Returns whether this log continues `other`, so that it is the better leader even if it was
    /// out of sync.
    fn continues(&self, other: &LogReport) -> bool {
        // An old leader may come back with an uncommitted tail. That is no reason to revive deleted
        // records.
        let has_lost = other.condition != Condition::Crashed || self.high > other.end;
        let revives = self.start < other.start && !has_lost;

        self.end > other.end && self.contains(other) && !revives
    }

    /// Returns whether `other` is a copy from before this log's last leader epoch. Its last records
    /// may have been truncated since, so this log need not contain them unless they were committed.
    fn is_newer_than_copy(&self, other: &LogReport) -> bool {
        let committed = other.high.min(other.end);
        let has_committed = committed <= self.start
            || committed <= self.end
                && self.epoch_before(committed) == other.epoch_before(committed);

        // Damage may have raised the last epoch of a truncated log.
        let is_newer = self.last_epoch() > other.last_epoch()
            && (self.end > other.end || !self.condition.is_truncated());

        other.condition == Condition::Copied && is_newer && has_committed && self.outlasted(other)
    }

    /// Returns whether this log's later epochs are known to have replaced the end of `other`. If not,
    /// a still later leader may have committed that end without writing a record of its own.
    fn outlasted(&self, other: &LogReport) -> bool {
        let is_from_last_leader = self.last_epoch() >= Some(LeaderEpoch(self.leader_epoch.0 - 1));

        is_from_last_leader || self.epoch_before(self.high) > other.last_epoch()
    }

    /// Returns the epoch of the record before an offset, if the report has it.
    fn epoch_before(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.epochs.iter().rev().find(|(_, start)| *start < offset).map(|(epoch, _)| *epoch)
    }
}

impl<'a> Comparison<'a> {
    /// Compares the logs. `may_have` returns whether a replica without a report may have records
    /// that were written after a place in the metadata log, or after any place if none is known.
    pub fn verdict(
        &self,
        may_have: impl Fn(BrokerId, Option<MetadataPosition>) -> bool,
    ) -> Verdict {
        let is_intact = |(broker, report): &Reported<'_>| {
            report.condition == Condition::Intact && self.state.elr.contains(broker)
        };
        if let Some((intact, _)) = self.candidates().find(is_intact) {
            return Verdict::Elect(intact);
        }

        let Some(best) = self.best() else { return Verdict::Nobody };

        // An offline log may have lost what it had at its checkpoint.
        let vouching = self.candidates().filter(|(_, report)| {
            report.condition != Condition::Offline || self.reports[&best].contains(report)
        });
        let checkpoint = vouching.filter_map(|(_, report)| report.checkpoint).max();
        let is_awaited =
            |broker: &BrokerId| !self.reports.contains_key(broker) && may_have(*broker, checkpoint);
        let absent: Vec<BrokerId> =
            self.state.replicas.iter().copied().filter(is_awaited).collect();
        let salvageable = self.salvageable(best);

        crash_election::verdict(Evidence {
            best,
            shows_loss: !salvageable.is_empty() || self.lacks_committed(best),
            awaited: [absent, salvageable].concat(),
            witnesses: self.witnesses(best),
        })
    }

    /// Compares the logs for the first election after a recovery of the quorum. The metadata may be
    /// older than the logs, so any replica may have the newest one.
    pub fn verdict_after_recovery(&self) -> Verdict {
        let is_copy = |(_, report): &Reported<'_>| report.condition == Condition::Copied;
        let has_original = self.candidates().any(|it| !is_copy(&it));
        let newest = self.newest().filter(|_| has_original || self.usable().any(|it| is_copy(&it)));
        let Some(best) = newest.or_else(|| self.first_of_equal_copies()) else {
            return Verdict::Nobody;
        };

        let is_absent = |broker: &BrokerId| !self.reports.contains_key(broker);

        crash_election::verdict(Evidence {
            best,
            awaited: self.state.replicas.iter().copied().filter(is_absent).collect(),
            witnesses: Vec::from_iter(has_original.then_some(Witness::Accepted)),
            shows_loss: self.lacks_committed(best),
        })
    }

    /// Returns the first replica, if all are copies with the same records. They all count as given
    /// up if nothing was written since an unclean election.
    fn first_of_equal_copies(&self) -> Option<BrokerId> {
        let (broker, first) = self.reports_of(&self.state.replicas).next()?;
        let is_equal = |other: &&LogReport| {
            other.condition == Condition::Copied
                && (other.last_epoch(), other.end) == (first.last_epoch(), first.end)
        };

        self.reports.values().all(is_equal).then_some(broker)
    }

    /// Returns the replica with the last leader epoch, and then the greatest end offset.
    pub fn newest(&self) -> Option<BrokerId> {
        let tip = |report: &LogReport| (report.epochs.last().map(|(epoch, _)| *epoch), report.end);
        first_of_greatest(self.usable(), tip).map(|(broker, _)| broker)
    }

    /// Returns the replica that an unclean election should choose: the one that loses the fewest
    /// records.
    pub fn least_loss(&self) -> Option<BrokerId> {
        let newest =
            || first_of_greatest(self.usable(), |report| (report.last_epoch(), report.end));

        self.best().or_else(|| newest().map(|(broker, _)| broker))
    }

    /// Returns whether a replica's log is known to lack records that were synced or committed.
    pub fn lacks_records(&self, broker: BrokerId) -> bool {
        let Some(end) = self.reports.get(&broker).map(|report| report.end) else { return false };

        self.current().any(|(_, report)| {
            report.high > end || matches!(report.condition, Condition::Damaged(to) if to > end)
        })
    }

    /// Returns the best replica, if one that once had all committed records has reported.
    fn best(&self) -> Option<BrokerId> {
        let Some(mut best) = self.best_candidate() else { return self.heir_of_offline_log() };

        // Out-of-sync logs may differ from each other. A high watermark shows which of them has the
        // committed history.
        let mut others: Vec<Reported<'_>> = self.usable().collect();
        others.sort_by_key(|(_, report)| std::cmp::Reverse((report.high, report.last_epoch())));
        for other in others {
            if other.1.continues(best.1) || other.1.is_newer_than_copy(best.1) {
                best = other;
            }
        }

        Some(best.0)
    }

    /// Returns the candidate with the last epoch and then the greatest end offset. A truncated log
    /// counts only by its end offset: no checksum covers leader epochs, so a damaged one may be the
    /// reason for the truncation.
    fn best_candidate(&self) -> Option<Reported<'a>> {
        let usable =
            || self.candidates().filter(|(_, report)| report.condition != Condition::Offline);
        let whole = || usable().filter(|(_, report)| !report.condition.is_truncated());
        let truncated = usable().filter(|(_, report)| report.condition.is_truncated());

        // A copy may end with records that its broker has truncated since, even of a later epoch.
        let is_copy = |report: &LogReport| report.condition == Condition::Copied;
        let originals = || whole().filter(|(_, report)| !is_copy(report));
        let current = whole().filter(|(_, report)| {
            !is_copy(report) || originals().all(|(_, original)| report.contains(original))
        });

        let newest = first_of_greatest(current, |report| (report.last_epoch(), report.end));
        first_of_greatest(newest.into_iter().chain(truncated), |report| report.end)
    }

    /// Returns a replica that has everything that the candidates are known to have had, if all of
    /// them are offline.
    fn heir_of_offline_log(&self) -> Option<BrokerId> {
        let (_, offline) = first_of_greatest(self.candidates(), |report| report.end)?;
        let heirs = self.usable().filter(|(_, report)| report.contains(offline));

        first_of_greatest(heirs, |report| (report.end, report.last_epoch()))
            .map(|(broker, _)| broker)
    }

    /// Returns the offline logs that went further than the best one, if all others have lost
    /// records too. An operator may salvage more from them.
    fn salvageable(&self, best: BrokerId) -> Vec<BrokerId> {
        if !self.usable().all(|(_, report)| matches!(report.condition, Condition::Damaged(_))) {
            return Vec::new();
        }

        let end = self.reports[&best].end;
        let longer = self
            .current()
            .filter(|(_, report)| report.condition == Condition::Offline && report.end > end);

        longer.map(|(broker, _)| broker).collect()
    }

    /// Returns what each eligible log proves about the best one.
    fn witnesses(&self, best: BrokerId) -> Vec<Witness> {
        let best = self.reports[&best];
        let witness = |report: &LogReport| match report.condition {
            Condition::Intact | Condition::Crashed => Witness::Whole,
            Condition::Damaged(to) if to > best.end => Witness::Damaged,
            Condition::Truncated | Condition::Damaged(_) => Witness::Truncated,
            // An offline log cannot be served, but it still shows how far it went.
            Condition::Offline if best.contains(report) => Witness::Truncated,
            Condition::Offline | Condition::Copied => Witness::Unreliable,
        };

        let eligible = self.current().filter(|(broker, _)| self.state.elr.contains(broker));
        eligible.map(|(_, report)| witness(report)).collect()
    }

    /// Returns whether a high watermark is beyond the best log.
    fn lacks_committed(&self, best: BrokerId) -> bool {
        self.current().any(|(_, report)| report.high > self.reports[&best].end)
    }

    /// Returns the reports of the eligible leader replicas or, if the partition has none, of its
    /// last leader.
    fn candidates(&self) -> impl Iterator<Item = Reported<'a>> + '_ {
        self.reports_of(self.state.candidates())
    }

    /// Returns the reports of all replicas that could lead, in the order of preference.
    fn usable(&self) -> impl Iterator<Item = Reported<'a>> + '_ {
        self.current().filter(|(_, report)| report.condition != Condition::Offline)
    }

    /// Returns the reports of all replicas whose history no unclean election has given up.
    fn current(&self) -> impl Iterator<Item = Reported<'a>> + '_ {
        self.reports_of(&self.state.replicas).filter(|(broker, report)| {
            let is_given_up =
                self.unclean_epoch.is_some_and(|epoch| report.last_epoch() < Some(epoch));
            let is_candidate =
                self.state.elr.contains(broker) || self.state.last_known_elr.contains(broker);

            is_candidate || !is_given_up
        })
    }

    fn reports_of<'b>(
        &'b self,
        brokers: &'b [BrokerId],
    ) -> impl Iterator<Item = Reported<'a>> + 'b {
        brokers.iter().filter_map(|broker| Some((*broker, *self.reports.get(broker)?)))
    }
}

/// Returns the first of the replicas with the greatest key, so that the preferred leader wins a
/// tie.
fn first_of_greatest<'a, K: Ord>(
    replicas: impl Iterator<Item = Reported<'a>>,
    key: impl Fn(&LogReport) -> K,
) -> Option<Reported<'a>> {
    replicas.min_by_key(|(_, report)| std::cmp::Reverse(key(report)))
}

#[cfg(test)]
mod exhaustive_tests;
#[cfg(test)]
mod tests;
