//! Lag that all in-sync followers of a partition share. It shows that producers are faster than the
//! links or the followers' disks, and not that a replica is faulty. So the producers must slow
//! down, and the ISR must not shrink.
//!
//! Followers are compared over all partitions that a broker leads, because each gets them in
//! another order.

use std::collections::BTreeMap;
use std::time::Duration;

use quipu_protocol::ids::BrokerId;
use quipu_protocol::time::Instant;

use crate::log::Log;
use crate::replica::leader::{LeaderContext, Leading};

/// Producers slow down when the followers are behind by this part of `replica.lag.time.max.ms`: a
/// quarter.
const SLOW_DOWN_AT: u32 = 4;

/// A lag counts for one or two of these periods. The leader checks each lagging partition at least
/// once in a period.
const PERIOD: Duration = Duration::from_secs(1);

/// How far each follower of this broker has recently been behind, in any partition in which it is
/// in sync.
#[derive(Debug, Default)]
pub struct FollowerLags {
    by_broker: BTreeMap<BrokerId, RecentLag>,
}

#[derive(Clone, Copy, Debug, Default)]
struct RecentLag {
    /// The longest lag in the period that began at `since`, and in the one before.
    longest: Duration,
    before: Duration,
    since: Instant,
    /// When the follower last stored records.
    stored_at: Instant,
}

impl RecentLag {
    fn add(&mut self, now: Instant, lag: Duration) {
        let age = now.since(self.since);
        if age >= PERIOD {
            self.before = if age < 2 * PERIOD { self.longest } else { Duration::ZERO };
            self.longest = Duration::ZERO;
            self.since = now;
        }

        self.longest = self.longest.max(lag);
    }
}

impl FollowerLags {
    /// Notes the lags of the in-sync followers of a partition.
    pub fn note(&mut self, now: Instant, leading: &Leading, log: &Log) {
        for (id, progress) in leading.progress().filter(|(id, _)| leading.isr().contains(id)) {
            let recent = self.by_broker.entry(id).or_default();

            recent.add(now, progress.lag(now, log.end()).unwrap_or_default());
            recent.stored_at = recent.stored_at.max(progress.stored_at());
        }
    }

    /// Returns by how much longer than `lag_max` a follower may lag in a partition, because all
    /// others lag too. Lag is measured in steps, and may appear twice as long as that of another
    /// follower with the same speed.
    pub fn allowance(&self, now: Instant, leading: &Leading, lag_max: Duration) -> Duration {
        2 * self.shared(now, leading, lag_max).min(lag_max)
    }

    /// Returns whether producers with acks=1 must wait for a partition's followers, as those with
    /// acks=all always do.
    pub fn is_overloaded(&self, now: Instant, leading: &Leading, context: &LeaderContext) -> bool {
        let limit = context.lag_max / SLOW_DOWN_AT;

        self.shared(now, leading, limit) > limit && leading.check_isr(context.min_isr).is_ok()
    }

    /// Returns the lag of a partition's fastest in-sync follower. It is zero if one of them has
    /// stored nothing within `patience`, or if there is only one.
    fn shared(&self, now: Instant, leading: &Leading, patience: Duration) -> Duration {
        if leading.isr().len() <= 2 {
            return Duration::ZERO;
        }

        let lag = |id: &BrokerId| match self.by_broker.get(id) {
            Some(recent) if now.since(recent.stored_at) <= patience => {
                recent.longest.max(recent.before)
            }
            Some(_) | None => Duration::ZERO,
        };
        leading.isr().iter().filter(|id| **id != leading.me).map(lag).min().unwrap_or_default()
    }
}
