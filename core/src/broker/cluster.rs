//! The broker's view of its cluster: the metadata, the other brokers, and its own configs and
//! registration.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use crate::broker::bounds::Bounds;
use crate::broker::membership::active_controller::Active;
use crate::broker::membership::broker_lifecycle::Member;
use crate::broker::membership::forwarding::Forwards;
use crate::broker::membership::greetings::Greetings;
use crate::broker::membership::incarnations;
use crate::broker::membership::pending_requests::BrokerRequests;
use crate::broker::metadata::lost_votes::LostVotes;
use crate::broker::metadata::snapshots::Snapshots;
use crate::broker::metadata::topic_changes::TopicChanges;
use crate::broker::startup_checks::StartOptions;
use crate::cluster::controller::Controller;
use crate::cluster::features::FeatureLevel;
use crate::cluster::image::MetadataImage;
use crate::cluster::records::ConfigOwner;
use crate::config::{BrokerConfig, TopicConfig};
use crate::ids::{BrokerId, Offset, TopicId};
use crate::mix::mix;
use crate::peer::message::PeerMessage;
use crate::quorum::Quorum;
use crate::replica::messages::Incarnation;
use crate::storage::ops::{Identity, Recovered};
use crate::time::Instant;

/// The broker's view of its cluster: the metadata, the other brokers, and its own configs and
/// registration.
pub(crate) struct Cluster {
    pub(crate) config: BrokerConfig,
    pub(crate) bounds: Bounds,
    /// The most memory that the process may use, if that is known.
    pub(crate) memory_bytes: Option<u64>,
    pub(crate) identity: Identity,
    /// True if this broker belongs to the cluster that `identity` names. Until then that is only
    /// the id of the cluster that it would form.
    pub(crate) belongs: bool,
    pub(crate) me: BrokerId,
    pub(crate) seed: u64,
    pub(crate) draws: u64,
    /// The effective configs of each topic that overrides any.
    pub(crate) topic_configs: BTreeMap<TopicId, Arc<TopicConfig>>,
    pub(crate) default_topic_config: Arc<TopicConfig>,
    pub(crate) controller: Controller,
    /// The metadata quorum: the leader of the metadata log and what of the log is committed. Set
    /// from when the log has been replayed until the disk fails.
    pub(crate) quorum: Option<Quorum>,
    pub(crate) snapshots: Snapshots,
    /// The election state that was found on disk at startup, until the quorum takes it.
    pub(crate) election_kept: Result<Option<bytes::Bytes>, String>,
    /// The operator's options for this start.
    pub(crate) options: StartOptions,
    /// The log end offset of the metadata log when this run began, or the offset to which it was
    /// truncated since.
    pub(crate) metadata_found: Offset,
    /// True once this start has made the broker the only voter (`--recover-quorum`).
    pub(crate) has_recovered_quorum: bool,
    /// The newest feature level that this broker supports.
    pub(crate) supports: FeatureLevel,
    /// The newest greeting of each other broker.
    pub(crate) greetings: Greetings,
    /// Whether too few voters have their votes to elect a leader.
    pub(crate) lost_votes: LostVotes,
    /// The broker's own registration and heartbeats.
    pub(crate) member: Member,
    /// Until when other brokers are not blamed for their silence, after this process was paused.
    pub(crate) grace_until: Option<Instant>,
    /// The state of the active controller, while this broker is that.
    pub(crate) active: Option<Active>,
    pub(crate) forwards: Forwards,
    pub(crate) requests: BrokerRequests,
    pub(crate) topic_changes: TopicChanges,
    /// Topics that clients asked for and that the active controller is to create.
    pub(crate) topics_wanted: BTreeSet<String>,
    /// The active brokers by the committed metadata, each with its incarnation.
    pub(crate) alive: BTreeMap<BrokerId, Incarnation>,
    /// True if the logs may lack records that an earlier run acknowledged before they were synced.
    pub(crate) lost_tail: bool,
    /// The messages from this broker to itself, as when it is the active controller. The step
    /// handles them before it ends.
    pub(crate) to_myself: VecDeque<PeerMessage>,
    /// True if the rules for connections must be published again at the end of the step.
    pub(crate) rules_stale: bool,
    /// True if the addresses of the other brokers may have changed since they were last passed to
    /// the peer links.
    pub(crate) addresses_stale: bool,
}

impl Cluster {
    /// Returns the state of a broker that has not read the metadata yet.
    pub(crate) fn new(config: BrokerConfig, seed: u64, found: Recovered) -> Cluster {
        let runs = incarnations::decode(&found.election);
        Cluster {
            me: BrokerId(found.identity.node_id),
            identity: found.identity,
            bounds: Bounds::default(),
            memory_bytes: None,
            belongs: false,
            seed,
            draws: 0,
            topic_configs: BTreeMap::new(),
            default_topic_config: Arc::new(config.topic_defaults().clone()),
            controller: Controller::default(),
            quorum: None,
            snapshots: Snapshots::default(),
            election_kept: found.election,
            options: StartOptions::default(),
            metadata_found: Offset(0),
            has_recovered_quorum: false,
            supports: FeatureLevel::NEWEST,
            greetings: Greetings::default(),
            lost_votes: LostVotes::default(),
            member: Member::new((found.run, seed), runs, &config),
            grace_until: None,
            active: None,
            forwards: Forwards::default(),
            requests: BrokerRequests::default(),
            topic_changes: TopicChanges::default(),
            topics_wanted: BTreeSet::new(),
            alive: BTreeMap::new(),
            lost_tail: found.lost_tail,
            to_myself: VecDeque::new(),
            rules_stale: false,
            addresses_stale: false,
            config,
        }
    }

    /// Returns the committed metadata.
    pub(crate) fn image(&self) -> &MetadataImage {
        self.controller.image()
    }

    /// Returns the effective configs of a topic.
    pub(crate) fn topic_config(&self, topic: TopicId) -> &TopicConfig {
        self.topic_configs.get(&topic).unwrap_or(&self.default_topic_config)
    }

    /// Returns the dynamic configs that are set for `of`: one broker, or all brokers.
    pub(crate) fn dynamic_configs(&self, of: ConfigOwner) -> crate::cluster::image::Configs {
        self.controller.image().dynamic_configs(of)
    }

    /// Returns a number that this run has not drawn before: a hash of the run's seed and a counter.
    pub(crate) fn draw(&mut self) -> u64 {
        self.draws += 1;
        mix(self.seed ^ mix(self.draws))
    }
}
