//! Which brokers may get replicas, and which must give theirs up.

use quipu_base::balancer::plan::Standing;
use quipu_base::balancer::reasons::{Exclusion, Reason};
use quipu_base::balancer::status::FAILING_DISK;
use quipu_base::config::balancer::BalancerConfig;
use quipu_metadata::cluster::image::MetadataImage;
use quipu_metadata::cluster::partition::PartitionState;
use quipu_protocol::ids::{BrokerId, LogId};
use quipu_protocol::time::Instant;

use crate::ActiveController;
use crate::balancer::state::Balancer;
use crate::balancer::trouble::Trouble;

const PAUSED: &str = "gone, with too many others to heal";

/// The state of all brokers at one moment.
#[derive(Clone, Copy)]
pub(crate) struct Standings<'a> {
    pub(crate) image: &'a MetadataImage,
    pub(crate) config: &'a BalancerConfig,
    pub(crate) balancer: &'a Balancer,
    pub(crate) controller: &'a ActiveController,
    pub(crate) now: Instant,
}

impl<'a> Standings<'a> {
    /// Returns `None` unless this broker is the active controller.
    pub(crate) fn new(
        image: &'a MetadataImage,
        controller: &'a ActiveController,
        now: Instant,
    ) -> Option<Standings<'a>> {
        let active = controller.active.as_ref()?;
        let config = &active.config.cluster.balancer;

        Some(Standings { image, config, balancer: &active.balancer, controller, now })
    }

    /// Returns the brokers that may have replicas. A broker that is drained need not be registered.
    pub(crate) fn brokers(self) -> impl Iterator<Item = BrokerId> + 'a {
        let registered = self.image.brokers();
        let with_replicas = registered.iter().filter(|(_, it)| !it.is_controller_only());
        let excluded = self.image.balancer().exclusions().keys();

        let others = excluded.filter(|id| !registered.contains_key(id));
        with_replicas.map(|(id, _)| id).chain(others).copied()
    }

    /// Returns the standing of a broker, and a few words for operators.
    pub(crate) fn describe(self, broker: BrokerId) -> (Standing, &'static str) {
        match self.image.balancer().exclusion(broker) {
            Some(Exclusion::Draining) => (Standing::Leaving(Reason::Drain), "decommissioning"),
            Some(Exclusion::Maintenance) => (Standing::Closed, "in maintenance"),
            _ if !self.image.brokers().contains_key(&broker) => {
                (Standing::Leaving(Reason::Heal), "unregistered")
            }
            _ if self.is_gone(broker) && self.are_most_present() => {
                (Standing::Leaving(Reason::Heal), "gone")
            }
            _ if self.is_gone(broker) => (Standing::Closed, PAUSED),
            _ if !self.image.is_active(broker) => (Standing::Closed, "away"),
            Some(Exclusion::Emptied) => (Standing::Closed, "emptied by an operator"),
            None if self.image.is_cordoned(broker) => (Standing::Closed, "cordoned"),
            None if self.controller.has_disk_trouble(broker, self.now) => {
                (Standing::Closed, FAILING_DISK)
            }
            None if self.trouble(broker).is_some_and(Trouble::has_offline_dir) => {
                (Standing::Closed, "a log directory is offline")
            }
            None => (Standing::Open, "active"),
        }
    }

    /// Returns whether a broker with replicas would be healed if more nodes were present.
    pub(crate) fn is_healing_paused(self, broker: BrokerId) -> bool {
        let totals = self.balancer.plan.as_ref().and_then(|plan| plan.totals.get(&broker));

        self.describe(broker).1 == PAUSED && totals.is_some_and(|it| it.replicas > 0)
    }

    pub(crate) fn of(self, broker: BrokerId) -> Standing {
        self.describe(broker).0
    }

    /// Returns a broker that is away, and that should get its share when it is back.
    pub(crate) fn expected_back(self) -> Option<BrokerId> {
        self.balancer.absent_since.keys().copied().find(|broker| {
            let is_broker =
                self.image.brokers().get(broker).is_some_and(|it| !it.is_controller_only());
            let is_excluded = self.image.balancer().exclusion(*broker).is_some();

            is_broker && !is_excluded && !self.is_gone(*broker)
        })
    }

    /// Returns whether a replica has been in an offline directory for as long as a broker may be gone.
    pub(crate) fn is_lost(self, log: LogId, state: &PartitionState, broker: BrokerId) -> bool {
        let since = || self.trouble(broker)?.offline_since(log);

        !state.isr.contains(&broker)
            && since().is_some_and(|since| since.after_ms(self.config.heal_after_ms) <= self.now)
            && !self.image.is_in_maintenance(broker)
    }

    /// Returns the replica that a reassignment waits for in vain, as its leader has reported.
    pub(crate) fn stalled_on(self, log: LogId, state: &PartitionState) -> Option<BrokerId> {
        let replica = self.trouble(state.leader?)?.stalled_on(log)?;

        (state.target_replicas().contains(&replica) && !state.isr.contains(&replica))
            .then_some(replica)
            .filter(|_| state.is_reassigning())
    }

    /// Returns whether a partition has a reassignment that is worth waiting for.
    pub(crate) fn is_moving(self, log: LogId, state: &PartitionState) -> bool {
        state.is_reassigning() && state.leader.is_some() && self.stalled_on(log, state).is_none()
    }

    fn trouble(self, broker: BrokerId) -> Option<&'a Trouble> {
        self.balancer.usage.get(&broker).map(|usage| &usage.trouble)
    }

    fn is_gone(self, broker: BrokerId) -> bool {
        self.image.brokers().get(&broker).is_none_or(|it| it.fenced)
            && self.balancer.is_away_for(broker, self.config.heal_after_ms, self.now)
    }

    /// Without most brokers, the network is the likelier cause, and the rest could not hold all
    /// replicas.
    fn are_most_present(self) -> bool {
        2 * self.balancer.absent_since.len() < self.image.brokers().len()
    }
}
