//! The rules for a leader's high watermark, and for the low watermark that DeleteRecords waits for
//! (Kafka: `Partition.maybeIncrementLeaderHW`).

use quipu_protocol::ids::Offset;
use quipu_protocol::time::Instant;

use crate::log::Log;
use crate::replica::leader::{LeaderContext, Leading};
use crate::replica::progress::Progress;

impl Leading {
    /// Returns the high watermark that the log should have.
    ///
    /// It never falls. It does not move while fewer replicas are in sync than `min.insync.replicas`
    /// requires (KIP-966). Otherwise it is the lowest offset that all members of the maximal ISR,
    /// the leader among them, have flushed and reported in this epoch. Followers that keep up and
    /// are about to join the ISR count as well, or the high watermark would stay ahead of them
    /// (Kafka: `maybeIncrementLeaderHW`).
    pub fn high_watermark(&self, now: Instant, log: &Log, context: &LeaderContext) -> Offset {
        if !self.is_shared() {
            return log.flushed().max(log.high_watermark());
        }
        if self.check_isr(context.min_isr).is_err() {
            return log.high_watermark();
        }

        let others = self.least(now, log.end(), context, |p| p.disk().at());
        others.unwrap_or(log.flushed()).min(log.flushed()).max(log.high_watermark())
    }

    /// Raises the low watermark and returns it.
    ///
    /// It is the lowest log start that is durable here and at all members of the maximal ISR, as
    /// reported in this epoch. Whichever of them leads next, no record below it comes back (Kafka:
    /// `Partition.lowWatermarkIfLeader`, which uses the log starts that followers have in memory).
    ///
    /// It does not move while fewer replicas are in sync than `min.insync.replicas` requires,
    /// because a replica outside the ISR may then be elected (KIP-966). Followers that keep up and
    /// are about to join the ISR count as well. A follower joins only once its log start has
    /// reached the low watermark, so the low watermark must stop as soon as the follower keeps up
    /// with the log.
    pub fn raise_low(&mut self, now: Instant, log: &Log, context: &LeaderContext) -> Offset {
        if !self.is_shared() {
            self.low = self.low.max(log.kept_start());
        } else if self.check_isr(context.min_isr).is_ok() {
            let others = self.least(now, log.end(), context, Progress::start);
            self.low = others.unwrap_or(log.kept_start()).min(log.kept_start()).max(self.low);
        }
        self.low
    }

    /// Returns the lowest value of `has` among the other replicas that are in the maximal ISR or
    /// about to join it, or `None` if there are none.
    fn least(
        &self,
        now: Instant,
        end: Offset,
        context: &LeaderContext,
        has: impl Fn(&Progress) -> Offset,
    ) -> Option<Offset> {
        let maximal = self.isr.maximal();
        let others = maximal.iter().filter(|id| **id != self.me);
        let in_sync = others.map(|id| self.progress.get(id).map_or(Offset(0), &has));
        let joining = self.progress.iter().filter(|(id, progress)| {
            !maximal.contains(id)
                && !progress.is_paced
                && self.may_join(**id, progress, context)
                && progress.keeps_up(now, end, context.lag_max)
        });

        in_sync.chain(joining.map(|(_, progress)| has(progress))).min()
    }

    /// Returns the low watermark, as far as it is known in this epoch. No record below it comes
    /// back, whichever in-sync replica leads next.
    pub fn low(&self) -> Offset {
        self.low
    }
}
