//! The metadata of a cluster: its records and their image ([`cluster`]), the rules of the quorum
//! that replicates them ([`quorum`]), and one broker's copy of them ([`Metadata`]).
//!
//! Every other part of a broker reads [`Metadata`], and follows its changes as a
//! [`MetadataDelta`](cache::delta::MetadataDelta).

#![forbid(unsafe_code)]

pub mod bounds;
pub mod cache;
pub mod cluster;
mod crash_election;
pub mod quorum;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quipu_base::config::min_isr::MinIsr;
use quipu_base::config::{BrokerConfig, TopicConfig};
use quipu_base::topic_names;
use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_log::replica::messages::Incarnation;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId, Offset, TopicId};
use quipu_protocol::time::Instant;
use quipu_protocol::wire::ErrorCode;

use crate::bounds::Bounds;
use crate::cache::phase::Phase;
use crate::cache::state_topic::StateTopic;
use crate::cache::topic_changes::TopicChanges;
use crate::cluster::controller_images::Images;
use crate::cluster::default_replicas::MinIsrRule;
use crate::cluster::features::FeatureLevel;
use crate::cluster::image::{Configs, MetadataImage};
use crate::cluster::log_comparison::MetadataPosition;
use crate::cluster::records::{ConfigOwner, MetadataRecord};
use crate::cluster::registered_broker::{DirectoryId, Endpoint, PeerAddress, Registration};

/// The port that a broker registers for clients if it was given no endpoints.
const DEFAULT_PORT: u16 = 9092;

/// The metadata of the cluster as this broker has it, the configs that follow from it, and this
/// broker's place in it (Kafka: `KRaftMetadataCache`).
pub struct Metadata {
    me: BrokerId,
    /// The incarnation of this broker's current run.
    run: Incarnation,
    phase: Phase,
    config: BrokerConfig,
    bounds: Bounds,
    /// The most memory that the process may use, if that is known.
    memory_bytes: Option<u64>,
    /// The newest feature level that this broker supports.
    supports: FeatureLevel,
    /// Where clients reach this broker.
    endpoints: Vec<Endpoint>,

    /// The committed image, and the draft with the records that are not committed yet.
    images: Images,
    /// The end of the metadata log, and so of the draft.
    log_end: Offset,
    /// The image that a snapshot has replaced, until everything that depends on it is updated.
    replaced_image: Option<MetadataImage>,
    /// The effective configs of each topic that overrides any.
    topic_configs: BTreeMap<TopicId, Arc<TopicConfig>>,
    default_topic_config: Arc<TopicConfig>,
    topic_changes: TopicChanges,
    /// The active brokers by the committed metadata, each with its incarnation.
    alive: BTreeMap<BrokerId, Incarnation>,
    /// The broker has all ACLs that were committed before this time. A standalone broker needs no
    /// lease.
    acl_lease: Option<Instant>,
    /// The warnings about ignored and remembered configs that were logged last.
    left_out: BTreeSet<String>,
    /// Whether a broker has not reported its defaults for topics. One that has not run since an
    /// upgrade may have none.
    lacks_defaults: bool,

    /// The addresses of the other brokers, as they were last passed to the peer links.
    peer_addresses: BTreeMap<BrokerId, String>,

    /// The same for the voters.
    voter_addresses: BTreeMap<BrokerId, String>,
    /// The leader of the quorum with its address, while this broker has not read its registration.
    leader_address: Option<(BrokerId, String)>,
    /// The end of the metadata log at the start, if this broker was registered at another address. Its
    /// whole cluster may have moved then, and older registrations may lead to the original.
    moved_at: Option<Offset>,
    /// The address in the newest hello of each broker.
    hello_addresses: BTreeMap<BrokerId, String>,
    /// True if the rules for connections must be published again at the end of the step.
    rules_stale: bool,
    /// True if the addresses of the other brokers may have changed since they were last published.
    addresses_stale: bool,
    /// True if the log has named other voters since the quorum last got them.
    voters_stale: bool,
}

impl Metadata {
    /// Returns the state of a broker that has not read its metadata log yet.
    pub fn new(me: BrokerId, run: Incarnation, config: BrokerConfig) -> Metadata {
        let mut peer_addresses = config.voters.clone();
        peer_addresses.remove(&config.node_id);

        let host = peer_address(&config).host;
        let endpoint = Endpoint { listener: "PLAINTEXT".into(), host, port: DEFAULT_PORT };
        let endpoints = if config.cluster.is_controller_only { Vec::new() } else { vec![endpoint] };

        Metadata {
            me,
            run,
            phase: Phase::Found,
            log_end: Offset(0),
            bounds: Bounds::default(),
            memory_bytes: None,
            supports: FeatureLevel::NEWEST,
            endpoints,

            images: Images::of(me),
            replaced_image: None,
            topic_configs: BTreeMap::new(),
            default_topic_config: Arc::new(config.topic_defaults().clone()),
            topic_changes: TopicChanges::default(),
            alive: BTreeMap::new(),
            acl_lease: None,
            left_out: BTreeSet::new(),
            lacks_defaults: false,

            peer_addresses,
            voter_addresses: config.voters.clone(),
            leader_address: None,
            moved_at: None,
            hello_addresses: BTreeMap::new(),
            rules_stale: false,
            addresses_stale: false,
            voters_stale: false,
            config,
        }
    }

    /// Replaces the internal bounds, before the first step.
    pub fn set_bounds(&mut self, bounds: Bounds) {
        self.bounds = bounds;
    }

    /// Sets the most memory that the process may use, before the first step.
    pub fn set_memory_bytes(&mut self, limit_bytes: Option<u64>) {
        self.memory_bytes = limit_bytes;
    }

    /// Limits the feature level that the broker supports, before the first step.
    pub fn set_supported_level(&mut self, level: FeatureLevel) {
        self.supports = level;
    }

    /// Sets the endpoints for clients, before the first step. A dedicated controller has none.
    pub fn set_endpoints(&mut self, endpoints: Vec<Endpoint>) {
        if !self.config.cluster.is_controller_only {
            self.endpoints = endpoints;
        }
    }

    /// Returns this broker's id.
    pub fn me(&self) -> BrokerId {
        self.me
    }

    /// Returns the incarnation of this broker's current run.
    pub fn run(&self) -> Incarnation {
        self.run
    }

    /// Continues as another run, which has yet to register.
    pub fn begin_run(&mut self, run: Incarnation) {
        self.run = run;
    }

    /// Returns whether this run of the broker is registered in the committed metadata.
    pub fn is_registered(&self) -> bool {
        self.own_registration().is_some()
    }

    /// Returns whether this run of the broker is registered and not fenced, as far as it knows.
    pub fn takes_part(&self) -> bool {
        self.own_registration().is_some_and(|it| !it.fenced)
    }

    fn own_registration(&self) -> Option<&Registration> {
        self.image().brokers().get(&self.me).filter(|it| it.incarnation == self.run.0)
    }

    /// Returns the end of the metadata log. The next decision gets this offset.
    pub fn log_end(&self) -> Offset {
        self.log_end
    }

    /// Sets the end of the metadata log, once a start has replayed it.
    pub fn replayed_to(&mut self, end: Offset) {
        assert!(self.position().0 <= end, "the image is ahead of its log, which ends at {end}");
        self.log_end = end;
    }

    /// Returns this broker's configs, with the dynamic ones.
    pub fn config(&self) -> &BrokerConfig {
        &self.config
    }

    /// Returns the bounds that no config changes.
    pub fn bounds(&self) -> &Bounds {
        &self.bounds
    }

    /// Returns the most memory that the process may use, if that is known.
    pub fn memory_bytes(&self) -> Option<u64> {
        self.memory_bytes
    }

    /// Returns the newest feature level that this broker supports.
    pub fn supports(&self) -> FeatureLevel {
        self.supports
    }

    /// Returns where clients reach this broker.
    pub fn endpoints(&self) -> &[Endpoint] {
        &self.endpoints
    }

    /// Returns the committed metadata.
    pub fn image(&self) -> &MetadataImage {
        self.images.image()
    }

    /// Returns the metadata with all records of the log, committed or not.
    pub fn draft(&self) -> &MetadataImage {
        self.images.draft()
    }

    /// Returns a snapshot of the metadata with all records of the log.
    pub fn encode_draft(&self) -> Vec<u8> {
        self.images.whole_draft().encode()
    }

    /// Returns the offset after the last record that is applied, and that record's epoch.
    pub fn position(&self) -> (Offset, LeaderEpoch) {
        self.images.position()
    }

    /// Returns the active brokers, each with its incarnation.
    pub fn alive(&self) -> &BTreeMap<BrokerId, Incarnation> {
        &self.alive
    }

    /// Returns a place in the committed log since which a broker that is not active has been in no
    /// ISR.
    pub fn away_since(&self, broker: BrokerId) -> Option<MetadataPosition> {
        self.images.away_since(broker)
    }

    /// Returns whether a record that is not committed yet removes the vote of a directory.
    pub fn is_losing_vote(&self, broker: BrokerId, directory: DirectoryId) -> bool {
        self.images.is_losing_vote(broker, directory)
    }

    /// Returns the records that a truncation to an offset would remove from the draft.
    pub fn records_beyond(&self, to: Offset) -> impl Iterator<Item = &MetadataRecord> {
        self.images.records_beyond(to)
    }

    /// Returns the recent changes that concern the subscriptions of groups.
    pub fn topic_changes(&self) -> &TopicChanges {
        &self.topic_changes
    }

    /// Returns the effective configs of a topic.
    pub fn topic_config(&self, topic: TopicId) -> &TopicConfig {
        self.topic_configs.get(&topic).unwrap_or(&self.default_topic_config)
    }

    /// Returns the effective configs of each topic that overrides any.
    pub fn topic_configs(&self) -> &BTreeMap<TopicId, Arc<TopicConfig>> {
        &self.topic_configs
    }

    /// Returns the dynamic configs that are set for `of`: one broker, or all brokers.
    pub fn dynamic_configs(&self, of: ConfigOwner) -> Configs {
        self.image().dynamic_configs(of)
    }

    /// Begins with the image of a snapshot that a start has found.
    pub fn restore(&mut self, image: MetadataImage, at: OffsetAndEpoch) {
        self.images.restore(image, (at.end, at.epoch));
    }

    /// Applies a committed record that a start reads from the log. `next` is the offset after it.
    pub fn replay(&mut self, record: &MetadataRecord, next: Offset, epoch: LeaderEpoch) {
        self.images.replay(record, next, epoch);
    }

    /// Adds records to the draft that were appended to the log, which now ends at `end`.
    pub fn append(&mut self, records: Vec<MetadataRecord>, end: Offset, epoch: LeaderEpoch) {
        self.voters_stale |=
            records.iter().any(|record| matches!(record, MetadataRecord::QuorumFormed { .. }));
        self.addresses_stale |= self.voters_stale;
        self.images.decided(records, end, epoch);
        self.log_end = end;
    }

    /// Removes the records from the draft that the log has lost by a truncation.
    pub fn truncate(&mut self, to: Offset) {
        let changes_voters =
            |record: &MetadataRecord| matches!(record, MetadataRecord::QuorumFormed { .. });
        self.voters_stale |= self.images.records_beyond(to).any(changes_voters);
        self.addresses_stale |= self.voters_stale;

        self.images.cut(to);
        self.log_end = to;
    }

    /// Replaces all metadata by the image of the leader's snapshot.
    pub fn replace(&mut self, image: MetadataImage, at: OffsetAndEpoch) {
        let before = self.images.replace(image, (at.end, at.epoch));
        self.replaced_image.get_or_insert(before);
        self.log_end = at.end;
    }

    /// Forgets the metadata that a start has replayed so far, because its log is set aside.
    pub fn clear(&mut self) {
        assert_eq!(self.phase, Phase::Replaying, "other state depends on the metadata by now");
        self.images = Images::of(self.me);
    }

    /// Prepares the draft for decisions about partitions.
    pub fn complete_draft(&mut self) {
        self.images.complete_draft();
    }

    /// Returns true once after records were appended that name other voters.
    pub fn take_voters_changed(&mut self) -> bool {
        std::mem::take(&mut self.voters_stale)
    }

    /// Begins the first lease on the ACLs, unless it has begun.
    pub fn begin_lease(&mut self, now: Instant) {
        self.acl_lease.get_or_insert(now);
    }

    /// Returns the log of a partition by its topic's name.
    pub fn log_of(&self, topic: &str, partition: i32) -> Result<LogId, ErrorCode> {
        let state = self.image().topic(topic).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
        let exists = usize::try_from(partition).is_ok_and(|i| i < state.partitions.len());
        if exists {
            Ok(LogId { topic: state.id, partition })
        } else {
            Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
        }
    }

    /// Returns whether the committed metadata names this broker as the leader of a partition.
    pub fn is_leader_of(&self, log: LogId) -> bool {
        self.image().partition(log).is_some_and(|state| state.leader == Some(self.me))
    }

    /// Returns the log of a shard, if its topic exists.
    pub fn shard_log(&self, topic: StateTopic, shard: i32) -> Option<LogId> {
        let topic = self.image().topic(topic.name())?;
        let log = LogId { topic: topic.id, partition: shard };

        topic_names::stores_state(&topic.name, &topic.configs).then_some(log)
    }

    /// Returns whether a node is registered as a dedicated controller.
    pub fn is_controller_only(&self, node: BrokerId) -> bool {
        self.image().brokers().get(&node).is_some_and(Registration::is_controller_only)
    }

    /// Returns whether this broker is standalone. The only voter of a cluster that others may join
    /// is not.
    pub fn is_alone(&self) -> bool {
        self.config.is_alone()
    }

    /// Returns whether the configs or the metadata name another voter. Without one, no other node can
    /// have metadata that this broker lacks.
    pub fn has_other_voters(&self) -> bool {
        let voters = self.draft().voters().keys().filter(|id| self.draft().is_added_voter(**id));
        self.config.voters.keys().chain(voters).any(|voter| *voter != self.me)
    }

    /// Returns the brokers that are to vote. `None` if this broker has joined, and so has no list.
    pub fn expected_voters(&self) -> Option<BTreeSet<BrokerId>> {
        let listed = self.config.voters.keys().copied();
        (!self.config.cluster.has_joined).then(|| self.draft().expected_voters(listed))
    }

    /// Returns the `min.insync.replicas` that applies to a partition.
    pub fn min_isr(&self, log: LogId) -> MinIsr {
        let Some(state) = self.image().partition(log) else { return MinIsr::new(1) };
        let min_isr = self.min_isr_rule(log.topic).of_partition(state);

        if state.elr.is_empty() { min_isr } else { min_isr.with_eligible_leaders(state.isr.len()) }
    }

    /// Returns the rule for the `min.insync.replicas` of a topic.
    pub fn min_isr_rule(&self, topic: TopicId) -> MinIsrRule {
        self.image().min_isr_rule(self.topic_config(topic))
    }
}

/// Returns the address at which the other brokers reach this one.
pub fn peer_address(config: &BrokerConfig) -> PeerAddress {
    let own = config.peer_address.as_deref().and_then(|address| address.rsplit_once(':'));
    let (host, port) = own.unwrap_or(("localhost", "0"));

    PeerAddress { host: host.to_string(), port: port.parse().unwrap_or(0) }
}
