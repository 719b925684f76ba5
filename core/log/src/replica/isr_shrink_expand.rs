//! A leader shrinks the ISR when a follower lags, and expands it when one has caught up. It
//! proposes each change to the controller.

use std::collections::BTreeSet;
use std::time::Duration;

use quipu_protocol::ids::BrokerId;
use quipu_protocol::time::Instant;

use crate::log::Log;
use crate::replica::isr::{NotChanged, Proposal};
use crate::replica::leader::{LeaderContext, Leading};
use crate::replica::progress::Progress;

impl Leading {
    pub(super) fn may_join(
        &self,
        id: BrokerId,
        progress: &Progress,
        context: &LeaderContext,
    ) -> bool {
        self.replicas.contains(&id) && context.alive.get(&id) == Some(&progress.incarnation())
    }

    /// Proposes to remove the in-sync replicas whose log or flushed offset has not kept up for
    /// `lag_max`. A replica that has all records stays, however long it has been silent: the
    /// controller finds out whether it is alive.
    ///
    /// A replica from an earlier proposal that may still be applied is ruled out in the same way,
    /// if it no longer keeps up or is no longer alive.
    pub fn shrink(&mut self, now: Instant, log: &Log, context: &LeaderContext) -> Option<Proposal> {
        if !self.isr.is_free(now) {
            return None;
        }

        let comes =
            |id: &BrokerId| self.progress.get(id).is_some_and(|p| self.may_join(*id, p, context));
        let may_be = |id: &BrokerId| self.isr.committed.contains(id) || comes(id);
        let stays = |id: &BrokerId| {
            *id == self.me || may_be(id) && self.keeps_up(*id, now, log, context.lag_max)
        };
        if self.isr.maximal().iter().all(stays) {
            return None;
        }

        let isr: BTreeSet<BrokerId> = self.isr.committed.iter().copied().filter(stays).collect();
        Some(self.propose(now, isr))
    }

    fn keeps_up(&self, id: BrokerId, now: Instant, log: &Log, lag_max: Duration) -> bool {
        match self.progress.get(&id) {
            Some(progress) => progress.keeps_up(now, log.end(), lag_max),
            // It was in sync when this epoch began.
            None => now.since(self.since) <= lag_max,
        }
    }

    /// Returns whether this partition needs no checks on a timer: no proposal is in flight, all
    /// in-sync replicas have all records, and no other replica can join. Otherwise time alone can
    /// change something, since followers start to lag and proposals are sent again.
    pub fn rests(&self, log: &Log, context: &LeaderContext) -> bool {
        let has_all = |p: &Progress| p.records().at() >= log.end() && p.disk().at() >= log.end();
        let rests = |id: &BrokerId| match self.progress.get(id) {
            _ if *id == self.me => true,
            Some(progress) if self.isr.committed.contains(id) => has_all(progress),
            Some(progress) => !self.may_join(*id, progress, context),
            None => !self.isr.committed.contains(id),
        };

        let replicas = self.replicas.union(&self.isr.committed);
        self.isr.is_settled() && replicas.into_iter().all(rests)
    }

    /// Proposes to add the replicas that have caught up to the ISR. Such a replica has flushed up
    /// to the high watermark and to the start of this epoch, has deleted all records below the low
    /// watermark, keeps up, and is alive in the run that has fetched (Kafka:
    /// `Partition.isFollowerInSync`, `isReplicaIsrEligible`).
    pub fn expand(&mut self, now: Instant, log: &Log, context: &LeaderContext) -> Option<Proposal> {
        if !self.isr.is_free(now) {
            return None;
        }

        let least = log.high_watermark().max(self.start);
        // The log start of this replica is no condition: retention keeps moving it.
        let least_start = self.low.max(self.found);
        let joins = |(id, progress): &(&BrokerId, &Progress)| {
            !self.isr.committed.contains(*id)
                && self.may_join(**id, progress, context)
                && progress.disk().at() >= least
                && progress.start() >= least_start
                && progress.keeps_up(now, log.end(), context.lag_max)
        };

        let joining: Vec<BrokerId> =
            self.progress.iter().filter(joins).map(|(id, _)| *id).collect();
        if joining.is_empty() {
            return None;
        }

        let isr = self.isr.committed.iter().copied().chain(joining).collect();
        Some(self.propose(now, isr))
    }

    fn propose(&mut self, now: Instant, isr: BTreeSet<BrokerId>) -> Proposal {
        let run = |id: BrokerId| self.progress.get(&id).map(Progress::incarnation);
        let isr = isr.into_iter().map(|id| (id, run(id))).collect();
        let partition_epoch = self.isr.partition_epoch;
        self.isr.propose(now, Proposal { epoch: self.epoch, partition_epoch, isr })
    }

    /// Returns the proposal in flight to send it again, if it has had no answer for too long.
    pub fn resend(&mut self, now: Instant, context: &LeaderContext) -> Option<Proposal> {
        self.isr.overdue(now, context.retry)
    }

    /// Marks the proposal in flight to be sent at once to a new active controller. Returns whether
    /// there is one.
    pub fn propose_again(&mut self) -> bool {
        self.isr.ask_again()
    }

    /// Applies the controller's decision about the in-sync replicas in this leader epoch, proposed
    /// by this leader or not. A decision that is not newer changes nothing. Returns whether
    /// anything changed: then the high watermark may rise (KAFKA-13091).
    pub fn decided(&mut self, isr: &[BrokerId], partition_epoch: i32) -> bool {
        let removed: Vec<BrokerId> =
            self.isr.committed.iter().copied().filter(|id| !isr.contains(id)).collect();
        if !self.isr.decided(isr, partition_epoch) {
            return false;
        }

        for id in removed {
            self.progress.entry(id).and_modify(Progress::left_isr);
        }
        true
    }

    /// Sets the replicas in this leader epoch. Returns whether they have changed: then brokers that
    /// were no replicas may be served now.
    pub fn reassigned(&mut self, replicas: &[BrokerId]) -> bool {
        let replicas = replicas.iter().copied().collect();
        std::mem::replace(&mut self.replicas, replicas) != self.replicas
    }

    /// Notes the time at which [`Leading::reassigned`] has found other replicas.
    pub fn reassigned_at(&mut self, now: Instant) {
        self.assigned_at = now;
    }

    /// Returns for how long a replica that is out of sync has copied nothing.
    pub fn stalled_for(&self, now: Instant, id: BrokerId) -> Duration {
        if self.isr.committed.contains(&id) {
            return Duration::ZERO;
        }

        let advanced_at = self.progress.get(&id).map(Progress::advanced_at);
        now.since(advanced_at.map_or(self.assigned_at, |at| at.max(self.assigned_at)))
    }

    /// Notes that the controller has refused the proposal based on this partition epoch. Whatever
    /// the reason, the proposed replicas still count for the high watermark until the partition
    /// epoch changes.
    pub fn refused(
        &mut self,
        now: Instant,
        partition_epoch: i32,
        why: NotChanged,
        retry: Duration,
    ) {
        let rests = match why {
            NotChanged::Ineligible | NotChanged::Unavailable => retry,
            // Newer metadata is on its way, and this leader waits for that.
            NotChanged::Stale => retry * 4,
        };
        self.isr.refused(now, partition_epoch, rests);
    }
}
