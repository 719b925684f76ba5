//! The state that a broker has while it is the active controller (Kafka: `QuorumController`).

use std::collections::BTreeMap;

use crate::broker::controller::balancer::state::Balancer;
use crate::broker::controller::log_reports::LogComparisons;
use crate::broker::controller::pending_fences::FenceRequests;
use crate::cluster::broker_registration;
use crate::cluster::broker_settings::BrokerSettings;
use crate::cluster::clock_check::Clocks;
use crate::cluster::compaction_watermarks::CompactionReports;
use crate::cluster::liveness::Liveness;
use crate::config::BrokerConfig;
use crate::ids::{BrokerId, LogId, TopicId};
use crate::peer::message::Report;
use crate::security::quota_throttle_time::Throttles;
use crate::time::Instant;

/// The controller's role on this broker.
#[derive(Default)]
pub(crate) struct ActiveController {
    /// Set while this broker leads the metadata log of a cluster.
    pub(super) active: Option<Active>,
    /// What clients have used of `controller_mutation_rate`.
    pub(super) mutations: Throttles,
}

/// The brokers that have asked for a hand-over, each with the time until which it is given no
/// leadership.
pub(crate) type Relieved = BTreeMap<BrokerId, Instant>;

/// The state that only the active controller has.
#[derive(Debug)]
pub(super) struct Active {
    pub(super) liveness: Liveness,
    /// The broker's configs with the dynamic configs of all brokers, and without the dynamic
    /// configs of this one.
    pub(super) config: BrokerConfig,
    /// The newest report of each broker, and the run that sent it.
    pub(super) reports: BTreeMap<BrokerId, (u64, Report)>,
    /// The wall clocks of the brokers.
    pub(super) clocks: Clocks,
    /// Registrations that wait until it is known which other replicas are alive.
    pub(super) returning: BTreeMap<BrokerId, broker_registration::RegistrationRequest>,
    /// The settings of the brokers that ask to be registered, each with its run.
    pub(super) offered_settings: BTreeMap<BrokerId, (u64, BrokerSettings)>,
    /// True if internal topics may get more replicas once a reassignment has ended.
    pub(super) extends_later: bool,
    /// Whether it was elected on a copy of its directory, before any other controller had registered it.
    pub(super) began_on_copy: bool,
    /// The time until which new internal topics wait for voters that have not registered, if it has
    /// not passed.
    pub(super) awaits_voters_until: Option<Instant>,
    /// The reports about partitions without a leader.
    pub(super) comparisons: LogComparisons,
    /// The replicas that have read their logs before a factor is lowered, each with the partition epoch.
    pub(super) intact: BTreeMap<LogId, BTreeMap<BrokerId, i32>>,
    pub(super) fence_requests: FenceRequests,
    pub(super) relieved: Relieved,
    /// How far the replicas have compacted their logs.
    pub(super) compactions: CompactionReports,
    pub(super) balancer: Balancer,
}

impl ActiveController {
    /// Returns whether this broker is the active controller of a cluster.
    pub(crate) fn is_active(&self) -> bool {
        self.active.is_some()
    }

    /// Drops all that only the active controller knows.
    pub(crate) fn resign(&mut self) {
        self.active = None;
    }

    /// Forgets the reports about a deleted topic.
    pub(crate) fn forget_topic(&mut self, topic: TopicId) {
        if let Some(active) = &mut self.active {
            active.compactions.forget(topic);
            active.intact.retain(|log, _| log.topic != topic);
            active.balancer.forget_topic(topic);
        }
    }
}
