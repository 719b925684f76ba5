//! Leading one partition: how far each follower has replicated, which replicas are in sync, and
//! what is committed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quipu_base::config::min_isr::{MinIsr, TooFew};
use quipu_protocol::ids::{BrokerId, LeaderEpoch, Offset};
use quipu_protocol::time::Instant;

use crate::log::Log;
use crate::replica::divergence::{OffsetAndEpoch, diverging_epoch};
use crate::replica::isr::{Isr, Proposal};
use crate::replica::messages::{
    FetchResult, Follower, Incarnation, OnDisk, Position, ReplicaRefusal,
};
use crate::replica::progress::Progress;

/// The metadata with which a broker starts to lead a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leadership {
    /// This broker.
    pub me: BrokerId,
    /// The leader epoch. It belongs to this run of the broker alone: a leader that restarts must
    /// get a new epoch, or the same offsets could hold other records in the same epoch.
    pub epoch: LeaderEpoch,
    /// All replicas.
    pub replicas: Vec<BrokerId>,
    /// Those in sync.
    pub isr: Vec<BrokerId>,
    /// The partition epoch: how often the partition's metadata has changed.
    pub partition_epoch: i32,
}

/// The configs and metadata that a leader's decisions depend on, besides its own state.
#[derive(Clone, Copy, Debug)]
pub struct LeaderContext<'a> {
    /// `replica.lag.time.max.ms`.
    pub lag_max: Duration,
    /// `min.insync.replicas`.
    pub min_isr: MinIsr,
    /// How long to wait for an answer of the controller, and how long to wait after a refused
    /// proposal.
    pub retry: Duration,
    /// The brokers that are neither fenced nor shutting down, each with its current run, according
    /// to the metadata.
    pub alive: &'a BTreeMap<BrokerId, Incarnation>,
}

/// The records to send to a follower: whole batches from `from` on and below `below`, whether or
/// not they are flushed here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordRange {
    /// The first offset.
    pub from: Offset,
    /// The log end offset.
    pub below: Offset,
}

impl RecordRange {
    /// Returns the range without the records below an offset, which are in flight already.
    pub fn after(self, sent_below: Option<Offset>) -> RecordRange {
        RecordRange { from: sent_below.unwrap_or(self.from).min(self.below), ..self }
    }
}

/// The state of the leader of one partition.
#[derive(Clone, Debug)]
pub struct Leading {
    pub(super) me: BrokerId,
    pub(super) epoch: LeaderEpoch,
    /// The offset where this epoch begins. All records that were committed before lie below it.
    pub(super) start: Offset,
    /// The log start that was durable here when this epoch began. Every deletion that was
    /// acknowledged before lies below it.
    pub(super) found: Offset,
    pub(super) low: Offset,
    pub(super) since: Instant,
    /// When the replicas last changed, or the epoch began.
    pub(super) assigned_at: Instant,
    pub(super) replicas: BTreeSet<BrokerId>,
    pub(super) isr: Isr,
    pub(super) progress: BTreeMap<BrokerId, Progress>,
}

impl Leading {
    /// Starts to lead a log as it is. The epoch begins at the log end offset.
    pub fn new(now: Instant, given: &Leadership, log: &Log) -> Leading {
        let newest = log.epochs().last().map_or(LeaderEpoch(-1), |last| last.epoch);
        // Without followers, no other replica can have different records of that epoch.
        let may = newest < given.epoch || given.replicas.len() == 1 && newest == given.epoch;
        assert!(may, "{:?}: epoch {} is led anew", log.id(), given.epoch);
        Leading {
            me: given.me,
            epoch: given.epoch,
            start: log.end(),
            found: log.kept_start(),
            low: Offset(0),
            since: now,
            assigned_at: now,
            replicas: given.replicas.iter().copied().collect(),
            isr: Isr::new(given.isr.iter().copied().collect(), given.partition_epoch),
            progress: BTreeMap::new(),
        }
    }

    /// Updates the progress of a follower from its fetch position, and returns the answer. The
    /// follower's flushed offset counts only once its log is known to be a prefix of this one: a
    /// diverging fetch is no progress (KAFKA-13141).
    ///
    /// Call this for every position when a fetch arrives, and again whenever the partition is
    /// checked for new results; the outcome is the same. The caller has already checked that the
    /// follower is in the run that the metadata names
    /// ([`crate::replica::leader_parked_fetches::Serving::receive`]).
    pub fn fetched(
        &mut self,
        now: Instant,
        from: Follower,
        at: &Position,
        log: &Log,
    ) -> FetchResult<RecordRange> {
        let result = self.answer(from.id, at, log);
        if matches!(result, FetchResult::Records { .. }) {
            let Follower { id, run } = from;
            let before = self.progress.get(&id);
            if let Some(same) = before.filter(|p| p.incarnation() == run).copied() {
                let mut next = same;
                next.fetched(now, at, log.end());
                self.progress.insert(id, next);
            } else {
                // A follower that left the ISR must first show in its new run that it keeps up. If
                // its previous run counted, all producers would wait until it has copied the
                // records that it lacks; with an empty disk, that is the whole log.
                let in_sync = self.isr.committed.contains(&id);
                let had = before
                    .and_then(Progress::had_everything)
                    .max(Some(self.since))
                    .filter(|_| in_sync);

                self.progress.insert(id, Progress::new(now, run, at, log.end(), had));
            }
        }

        result
    }

    fn answer(&self, from: BrokerId, at: &Position, log: &Log) -> FetchResult<RecordRange> {
        let from_end = at.tip.end;
        if at.epoch < self.epoch {
            return FetchResult::Refused(ReplicaRefusal::Fenced);
        } else if at.epoch > self.epoch {
            return FetchResult::Refused(ReplicaRefusal::UnknownEpoch);
        } else if from == self.me || !self.replicas.contains(&from) {
            return FetchResult::Refused(ReplicaRefusal::NotReplica);
        } else if lies_below(at.tip, log) {
            return FetchResult::Restart(log.start());
        } else if let Some(agreed) = diverging_epoch(at.tip, self.epoch, log) {
            return FetchResult::Diverging(agreed);
        } else if from_end > log.end() {
            // The follower's log has no records that could diverge, and starts beyond the end of
            // this one.
            return FetchResult::Restart(log.start());
        }

        let records = RecordRange { from: from_end, below: log.end() };
        FetchResult::Records { records, high: log.high_watermark(), start: log.start() }
    }

    /// Notes that a follower has flushed more, or that a later log start is durable there. Returns
    /// whether that was new.
    pub fn flushed(&mut self, now: Instant, from: Follower, report: &OnDisk, log: &Log) -> bool {
        let known = self.progress.get_mut(&from.id).filter(|p| p.incarnation() == from.run);
        let Some(progress) = known.filter(|_| report.epoch == self.epoch) else { return false };
        let before = (progress.disk().at(), progress.start());
        progress.flushed(now, report.flushed, log.end());
        progress.start_kept(report.start);
        before != (progress.disk().at(), progress.start())
    }

    /// Notes that records are appended to a log that ended at `before`. A follower that had all
    /// records up to there was caught up until now. So a follower that has long waited at the log
    /// end does not lag at once.
    pub fn appended(&mut self, now: Instant, before: Offset) {
        self.progress.values_mut().for_each(|p| p.appended(now, before));
    }

    /// Returns an error if too few replicas are in sync. Then nothing more is committed and
    /// acks=all is refused.
    pub fn check_isr(&self, min_isr: MinIsr) -> Result<(), TooFew> {
        min_isr.check(self.isr.committed.len(), self.replicas.len())
    }

    /// Returns whether this run of a follower has reported its position in this epoch.
    pub fn has_heard(&self, follower: Follower) -> bool {
        self.progress
            .get(&follower.id)
            .is_some_and(|progress| progress.incarnation() == follower.run)
    }

    /// Notes whether a follower is to get its records at a pace, and returns whether it does. One that
    /// may be in sync never does.
    pub fn pace(&mut self, follower: BrokerId, is_wanted: bool) -> bool {
        let is_paced = is_wanted && !self.isr.maximal().contains(&follower);
        self.progress.entry(follower).and_modify(|progress| progress.is_paced = is_paced);
        is_paced
    }

    /// Returns whether there are other replicas.
    pub fn is_shared(&self) -> bool {
        self.replicas.len() > 1 || self.isr.is_of_several()
    }

    /// Returns the epoch in which it leads.
    pub fn epoch(&self) -> LeaderEpoch {
        self.epoch
    }

    /// Returns the offset where its epoch begins.
    pub fn epoch_start(&self) -> Offset {
        self.start
    }

    /// Returns the in-sync replicas that the controller has committed.
    pub fn isr(&self) -> &BTreeSet<BrokerId> {
        &self.isr.committed
    }

    /// Returns the partition epoch that it knows.
    pub fn partition_epoch(&self) -> i32 {
        self.isr.partition_epoch
    }

    /// Returns the proposal in flight.
    pub fn in_flight(&self) -> Option<&Proposal> {
        self.isr.in_flight()
    }

    /// Returns the progress of each follower.
    pub fn progress(&self) -> impl Iterator<Item = (BrokerId, &Progress)> {
        self.progress.iter().map(|(id, progress)| (*id, progress))
    }
}

/// Returns whether a log with this end has nothing in common with this one: it ends before this log
/// starts, or ends exactly there and its last epoch can no longer be compared.
fn lies_below(log_end: OffsetAndEpoch, log: &Log) -> bool {
    let unknown = || log.epochs().of(log.start()).is_none_or(|first| log_end.epoch < first);
    // Its last epoch was over before this log starts. So it diverges from this log below the start,
    // even if it reaches beyond it.
    let trimmed = log.start() > Offset(0);
    let parts_below =
        || trimmed && log.epochs().of(log.start()).is_some_and(|first| log_end.epoch < first);

    log_end.end < log.start()
        || log_end.epoch >= LeaderEpoch(0)
            && if log_end.end == log.start() { unknown() } else { parts_below() }
}
