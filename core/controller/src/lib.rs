//! The active controller: it decides the changes of the metadata (Kafka: `QuorumController`).
//!
//! It knows no log and no disk. A decision goes into the draft of the metadata at once, and leaves
//! as an [`Event`], which has it appended to the metadata log.

#![forbid(unsafe_code)]

mod activation;
mod api;
mod balancer;
mod clock_checks;
mod compaction_watermarks;
mod config_changes;
mod config_limits;
mod config_owners;
mod config_subscriptions;
mod cordons;
mod decide;
mod failing_leaders;
mod feature_level;
mod fence_requests;
mod fencing;
mod heartbeats;
mod isr_changes;
mod leader_balance;
mod log_comparisons;
mod lowered_factors;
mod messages;
mod mutation_quota;
mod registrations;
mod regrowth;
mod remote_logs;
mod replication_factor;
mod reported_settings;
mod security_changes;
mod standalone;
mod store_commands;
mod topic_creation;
mod voter_upkeep;

pub use activation::Opening;
pub use config_owners::not_known_here;
pub use replication_factor::OFFSETS_FACTOR;
pub use topic_creation::additions;

use std::collections::{BTreeMap, VecDeque};

use quipu_base::caller::ReplyTo;
use quipu_base::config::BrokerConfig;
use quipu_base::security::quota_throttle_time::Throttles;
use quipu_metadata::Metadata;
use quipu_metadata::cache::delta::MetadataDelta;
use quipu_metadata::cluster::broker_registration;
use quipu_metadata::cluster::broker_settings::BrokerSettings;
use quipu_metadata::cluster::clock_check::Clocks;
use quipu_metadata::cluster::compaction_watermarks::CompactionReports;
use quipu_metadata::cluster::liveness::Liveness;
use quipu_metadata::cluster::registered_broker::DirectoryId;
use quipu_metadata::quorum::Quorum;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId, Offset};
use quipu_protocol::record::Batch;
use quipu_protocol::time::Instant;
use quipu_protocol::wire::Response;
use quipu_step::peer::known_peers::KnownPeers;
use quipu_step::peer::message::Report;
use quipu_step::step_context::{StepContext, earliest};

use crate::balancer::state::Balancer;
use crate::balancer::{reports, tick};
use crate::fence_requests::FenceRequests;
use crate::log_comparisons::LogComparisons;

/// The controller's role on this broker.
#[derive(Default)]
pub struct ActiveController {
    /// Set while this broker leads the metadata log of a cluster.
    pub(crate) active: Option<Active>,
    /// What clients have used of `controller_mutation_rate`.
    pub(crate) mutations: Throttles,
    /// The epoch of the quorum in which this broker was last elected.
    pub(crate) epoch: LeaderEpoch,
    /// Whether it has allocated a block of producer ids in that epoch.
    pub(crate) has_granted_producer_ids: bool,
    pub(crate) events: VecDeque<Event>,
}

/// What the controller needs from the rest of the broker.
#[derive(Debug)]
pub enum Event {
    /// A decision must be appended to the metadata log, before anything else changes that.
    Decided {
        /// The records.
        batch: Batch,
        /// The epoch of the quorum.
        epoch: LeaderEpoch,
    },
    /// A response must be sent once the metadata log is committed up to `end`.
    Answered {
        /// The request.
        to: ReplyTo,
        /// The response.
        response: Box<Response>,
        /// The end of the decisions that it depends on.
        end: Offset,
    },
    /// Another broker is the active controller, and must be asked to create this topic.
    TopicWanted(String),
    /// This broker must resign as the leader of the quorum.
    Resigns,
}

/// What the controller sees of its own node.
#[derive(Clone, Copy)]
pub struct NodeView<'a> {
    /// The quorum, while the node takes part in it.
    pub quorum: Option<&'a Quorum>,
    /// What the node has heard from the others.
    pub peers: &'a KnownPeers,
    /// The id of its data directory.
    pub directory: DirectoryId,
    /// The runs in that directory that the cluster may know.
    pub runs: &'a [u64],
    /// Whether its logs may lack records that an earlier run acknowledged before they were synced.
    pub lost_tail: bool,
    /// Whether its logs are copies that have not been compared with the others.
    pub is_copy: bool,
    /// The number of its logs.
    pub log_count: usize,
}

/// The state that only the active controller has.
#[derive(Debug)]
pub(crate) struct Active {
    pub(crate) liveness: Liveness,
    /// The broker's configs with the dynamic configs of all brokers, and without the dynamic
    /// configs of this one.
    pub(crate) config: BrokerConfig,
    /// The newest report of each broker, and the run that sent it.
    pub(crate) reports: BTreeMap<BrokerId, (u64, Report)>,
    /// The wall clocks of the brokers.
    pub(crate) clocks: Clocks,
    /// Registrations that wait until it is known which other replicas are alive.
    pub(crate) returning: BTreeMap<BrokerId, broker_registration::RegistrationRequest>,
    /// The settings of the brokers that ask to be registered, each with its run.
    pub(crate) offered_settings: BTreeMap<BrokerId, (u64, BrokerSettings)>,
    /// True if internal topics may get more replicas once a reassignment has ended.
    pub(crate) extends_later: bool,
    /// The time until which new internal topics wait for voters that have not registered, if it has
    /// not passed.
    pub(crate) awaits_voters_until: Option<Instant>,
    /// The reports about partitions without a leader.
    pub(crate) comparisons: LogComparisons,
    /// The replicas that have read their logs before a factor is lowered, each with the partition epoch.
    pub(crate) intact: BTreeMap<LogId, BTreeMap<BrokerId, i32>>,
    pub(crate) fence_requests: FenceRequests,
    /// The brokers that have asked for a hand-over, each with the time until which it is given no
    /// leadership.
    pub(crate) relieved: BTreeMap<BrokerId, Instant>,
    /// How far the replicas have compacted their logs.
    pub(crate) compactions: CompactionReports,
    pub(crate) balancer: Balancer,
}

impl ActiveController {
    /// Returns whether this broker is the active controller of a cluster.
    pub fn is_active(&self) -> bool {
        self.active.is_some()
    }

    /// Takes the oldest event.
    #[inline]
    pub fn next_event(&mut self) -> Option<Event> {
        self.events.pop_front()
    }

    /// Follows a change of the committed metadata.
    pub fn apply(
        &mut self,
        metadata: &mut Metadata,
        step: &mut StepContext,
        delta: &MetadataDelta,
    ) {
        for record in delta.records.iter().flatten() {
            reports::observe(metadata, self, step.now.mono, record);
        }
        if delta.has_new_settings {
            reported_settings::defaults_changed(metadata, self, step);
        }

        let Some(active) = &mut self.active else { return };
        if delta.has_new_configs {
            active.config = activation::common_config(metadata, metadata.draft());
        }
        for (topic, _) in &delta.deleted_topics {
            active.compactions.forget(*topic);
            active.intact.retain(|log, _| log.topic != *topic);
            active.balancer.forget_topic(*topic);
        }
    }

    /// Returns when a broker's session may expire, or the balancer goes on.
    #[inline]
    pub fn next_deadline(&self, metadata: &Metadata, peers: &KnownPeers) -> Option<Instant> {
        let expiry = self.active.as_ref()?.liveness.next_expiry(metadata.draft());
        earliest([expiry.map(|at| peers.after_grace(at)), tick::next_deadline(metadata, self)])
    }

    /// Fences the brokers that are silent, and lets the balancer go on.
    pub fn wake(&mut self, metadata: &mut Metadata, node: NodeView, step: &mut StepContext) {
        fencing::fence_expired_brokers(metadata, self, node, step);
        tick::wake(metadata, self, step);
    }

    /// Drops all that only the active controller knows.
    pub fn resign(&mut self) {
        self.active = None;
    }
}
