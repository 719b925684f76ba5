//! The broker state machine. [`Broker::step`] routes each input to the part that handles it.

mod api;
mod client_metrics;
mod listener_stores;
mod loggers;
mod loss_acknowledgements;
pub mod metrics;
pub mod observations;
mod own_status;
mod restricted_status;
mod router;
pub mod status_configs;
pub mod view;

pub use listener_stores::StoreChange;

#[cfg(test)]
mod tests;

use quipu_base::config::BrokerConfig;
use quipu_base::config::log_levels::LogLevels;
use quipu_membership::StartOptions;
use quipu_metadata::bounds::Bounds;
use quipu_metadata::cluster::features::FeatureLevel;
use quipu_metadata::cluster::registered_broker::Endpoint;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId};
use quipu_protocol::time::{Instant, Now};
use quipu_step::interface::{Effect, Input};
use quipu_step::step_context::{Outbox, StepContext};
use quipu_storage::lanes::LaneLayout;
use quipu_storage::ops::Recovered;

use crate::broker::router::Router;

/// The broker state machine. See [`Broker::step`].
pub struct Broker {
    router: Router,
    outbox: Outbox,
}

/// The state of a broker, for status pages and tests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// True if the broker answers clients.
    pub ready: bool,
    /// Why the log directory has failed, if it has.
    pub dead: Option<String>,
    /// The number of partitions on this broker, including the metadata log.
    pub partitions: usize,
    /// The offline partitions, each with the reason.
    pub offline: Vec<(LogId, String)>,
    /// The number of topics.
    pub topics: usize,
    /// The size in bytes of the newest records that are kept in memory.
    pub tail_bytes: usize,
    /// The cluster id, once the broker belongs to a cluster.
    pub cluster_id: Option<String>,
    /// The epoch of the metadata quorum and its leader, as far as the broker knows. `None` before
    /// it has joined the quorum.
    pub quorum: Option<(LeaderEpoch, Option<BrokerId>)>,
}

impl Broker {
    /// Creates a broker from what a start found on disk. `seed` is fresh entropy: every id that
    /// this run draws comes from it.
    #[inline]
    pub fn new(config: BrokerConfig, seed: u64, found: Recovered) -> Broker {
        let router = Router::new(config, seed, found);
        let outbox = Outbox::new(router.metadata.me(), seed);

        Broker { router, outbox }
    }

    /// Handles one input completely: no partial state remains after a step. Appends the effects to
    /// `out`.
    pub fn step(&mut self, now: Now, input: Input, out: &mut Vec<Effect>) {
        let step = &mut StepContext::new(now, &mut self.outbox, out);

        self.router.handle(step, input);
        self.router.settle(step);
    }

    /// Returns the moment at which [`Input::Wake`] is needed next.
    pub fn next_wake(&self) -> Option<Instant> {
        self.router.next_deadline()
    }

    /// Returns the broker's current state.
    pub fn status(&self) -> Status {
        let Router { metadata, replicas, membership, .. } = &self.router;
        let offline = replicas
            .iter()
            .filter_map(|it| Some((it.log.id(), it.condition.why_offline()?.to_owned())));

        Status {
            ready: metadata.is_ready(),
            dead: metadata.failure().map(str::to_owned),
            partitions: replicas.log_count(),
            offline: offline.collect(),
            topics: metadata.image().topics().count(),
            tail_bytes: replicas.tail_bytes(),
            cluster_id: membership.lifecycle().cluster_id().map(str::to_owned),
            quorum: membership.quorum().map(|quorum| (quorum.epoch(), quorum.leader())),
        }
    }

    /// Returns the lanes of the disk.
    pub fn lanes(&self) -> LaneLayout {
        self.router.replicas.lane_layout()
    }
}

/// Settings that are no configs. They are made before the first step.
///
/// These and [`Broker::new`] are inlined, because they own the broker: else this package would
/// compile the code that drops all its parts, which their callers compile too.
impl Broker {
    /// Sets the operator's options for this start.
    #[inline]
    #[must_use]
    pub fn started_with(mut self, options: StartOptions) -> Broker {
        self.router.membership.set_options(options);
        self
    }

    /// Sets the endpoints that the broker registers for clients. Without them, clients are told
    /// port 9092 of the host that the other brokers connect to. A dedicated controller registers
    /// none.
    #[inline]
    #[must_use]
    pub fn reached_at(mut self, endpoints: Vec<Endpoint>) -> Broker {
        self.router.metadata.set_endpoints(endpoints);
        self
    }

    /// Sets the lanes of the disks. Only a broker with one directory and one lane can do without.
    #[inline]
    #[must_use]
    pub fn with_lanes(mut self, layout: LaneLayout) -> Broker {
        self.router.replicas.set_lanes(layout);
        self
    }

    /// Sets the most memory that the process may use. New partitions must fit into it.
    #[inline]
    #[must_use]
    pub fn with_memory(mut self, limit_bytes: Option<u64>) -> Broker {
        self.router.metadata.set_memory_bytes(limit_bytes);
        self
    }

    /// Sets the loggers of the process, with the levels that they have at its start.
    #[inline]
    #[must_use]
    pub fn with_log_levels(mut self, levels: LogLevels) -> Broker {
        self.router.log_levels = levels;
        self
    }

    /// Sets the bytes that may wait for the disk.
    #[inline]
    #[must_use]
    pub fn with_disk_backlog(self, bytes: usize) -> Broker {
        let bounds = Bounds { disk_backlog_bytes: bytes, ..*self.router.metadata.bounds() };
        self.within(bounds)
    }

    /// Replaces the internal bounds. For simulations.
    #[inline]
    #[must_use]
    pub fn within(mut self, bounds: Bounds) -> Broker {
        self.router.metadata.set_bounds(bounds);
        self
    }

    /// Limits the feature level that the broker supports, as in an earlier release. For tests of
    /// clusters with two releases.
    #[inline]
    #[must_use]
    pub fn supporting(mut self, level: FeatureLevel) -> Broker {
        self.router.metadata.set_supported_level(level);
        self
    }
}
