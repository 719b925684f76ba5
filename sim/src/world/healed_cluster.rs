//! The part of a world that is lent to the checks for convergence, once all faults are healed.

use super::event_queue::Moment;
use super::servers::Servers;
use crate::history::History;
use crate::plan::Plan;
use crate::watch::Watch;

/// A cluster whose faults are all healed.
pub(super) struct HealedCluster<'a> {
    pub(super) now: Moment,
    /// The moment at which the last fault was healed, the final reader was started, or the balancer
    /// last moved a replica.
    pub(super) healed_at: Moment,
    /// The moment at which a broker was last started.
    pub(super) last_start: Moment,
    pub(super) plan: &'a Plan,
    pub(super) servers: &'a Servers,
    pub(super) history: &'a History,
    pub(super) watch: &'a mut Watch,
}

impl HealedCluster<'_> {
    /// Returns the moment since which no fault is active and every broker runs.
    pub(super) fn whole_since(&self) -> Moment {
        self.healed_at.max(self.last_start)
    }
}
