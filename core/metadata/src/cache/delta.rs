//! The changes of the committed metadata that a broker must follow (Kafka: `MetadataDelta`).
//!
//! A committed decision, the leader's snapshot and the end of a start all become a
//! [`MetadataDelta`], so each part of the broker follows the metadata in one function.

use std::ops::Range;

use quipu_base::config::security::AUTHORIZER;
use quipu_base::security::state::SecurityRecord;
use quipu_base::status::EventKind;
use quipu_base::topic_names::{SHARE_STATE, SHARE_STATE_CONFIGS};
use quipu_log::replica::messages::Incarnation;
use quipu_protocol::ids::{BrokerId, LogId, Offset, TopicId};

use crate::Metadata;
use crate::cache::change_descriptions;
use crate::cache::state_topic::StateTopic;
use crate::cluster::image::MetadataImage;
use crate::cluster::records::{ConfigOwner, MetadataRecord};
use crate::cluster::{forced_elections, producer_ids};

/// The difference between two committed images. [`Metadata`] has the newer one already.
#[derive(Debug, Default)]
pub struct MetadataDelta {
    /// The records that lead from one image to the other. `None` if this broker has not seen them.
    pub records: Option<Vec<MetadataRecord>>,
    /// The descriptions of the changes for the history.
    pub history: Vec<(EventKind, String)>,

    /// Whether the feature level was raised.
    pub has_new_level: bool,
    /// Whether the quorum was formed, or has other voters.
    pub has_new_voters: bool,
    /// The brokers whose registrations have changed.
    pub brokers: Vec<BrokerId>,
    /// Those of them that are no longer active, each with whether it has stopped in order.
    pub departed: Vec<(BrokerId, bool)>,
    /// Whether this run of this broker was fenced.
    pub is_self_fenced: bool,
    /// Whether this run of this broker was unregistered.
    pub is_self_unregistered: bool,

    /// Whether the reported settings of a broker have come or gone, or ACLs that make them apply here.
    pub has_new_settings: bool,
    /// Whether this broker's configs may have changed, and with them those of every topic.
    pub has_new_configs: bool,
    /// The new warnings about altered configs that are ignored, and about remembered ones.
    pub ignored_configs: Vec<String>,

    /// The topics that were created, or whose own configs have changed.
    pub configured_topics: Vec<TopicId>,
    /// The topics that were deleted, each with its name if that is known.
    pub deleted_topics: Vec<(TopicId, Option<String>)>,
    /// The topics of coordinators that are new.
    pub new_state_topics: Vec<StateTopic>,
    /// Whether `__share_group_state` has other partitions, or has become a user's topic or ceased to be one.
    pub has_other_share_state: bool,
    /// The partitions that are new, or whose replicas, leader or ISR may have changed.
    pub partitions: Vec<LogId>,
    /// Those of them in which this broker was elected although it may lack committed records.
    pub forced_elections: Vec<LogId>,

    /// The block of producer ids that this run was granted.
    pub producer_ids: Option<Range<i64>>,
}

impl Metadata {
    /// Commits the next decision below a high watermark.
    pub fn commit_next(&mut self, high_watermark: Offset) -> Option<MetadataDelta> {
        let mut delta = MetadataDelta::default();

        // A broker that is starting reads old decisions, whose times it does not know.
        let records = self.images.next_committed(high_watermark)?;
        if self.is_ready() {
            delta.history = change_descriptions::describe(self.image(), records);
        }
        delta.forced_elections = forced_elections::of(self.me, self.image(), records);

        let records = self.images.commit(high_watermark)?;
        for record in &records {
            self.follow_record(record);
            self.add_to_delta(&mut delta, record);
            self.add_derived_configs(&mut delta, record);
        }

        delta.records = Some(records);
        Some(self.follow(delta))
    }

    /// Returns the changes that the leader's snapshot has brought, once.
    #[inline]
    pub fn take_snapshot_delta(&mut self) -> Option<MetadataDelta> {
        let before = self.replaced_image.take()?;
        Some(self.delta_since(&before))
    }

    /// Returns all committed metadata as a change, for a broker that has just become ready.
    pub fn startup_delta(&mut self) -> MetadataDelta {
        assert!(self.is_ready(), "the start is applied while {:?}", self.phase());

        // A broker follows these two before it is ready.
        let whole = self.delta_since(&MetadataImage::default());
        MetadataDelta { has_new_level: false, has_new_voters: false, ..whole }
    }

    fn delta_since(&mut self, before: &MetadataImage) -> MetadataDelta {
        self.rules_stale = true;
        self.addresses_stale = true;
        self.topic_changes.all_changed();

        let image = self.image();
        let own_run = before.brokers().get(&self.me).map(|it| it.incarnation);
        let deleted = before.topics().filter(|topic| image.topic_by_id(topic.id).is_none());
        let is_new = |topic: &StateTopic| {
            let id = |image: &MetadataImage| image.topic(topic.name()).map(|it| it.id);
            id(before) != id(image)
        };
        let share_state = before.topic(SHARE_STATE).zip(image.topic(SHARE_STATE));

        let delta = MetadataDelta {
            has_new_level: true,
            has_new_voters: image.cluster_id().is_some() && image.voters() != before.voters(),
            brokers: self.alive.keys().chain(image.brokers().keys()).copied().collect(),
            // If another run is registered, its request has arrived late. This run registers again.
            is_self_unregistered: own_run == Some(self.run.0)
                && !image.brokers().contains_key(&self.me),
            has_new_configs: true,
            deleted_topics: deleted.map(|topic| (topic.id, Some(topic.name.clone()))).collect(),
            new_state_topics: StateTopic::ALL.into_iter().filter(is_new).collect(),
            has_other_share_state: share_state.is_some_and(|(old, new)| {
                old.id == new.id
                    && (old.configs != new.configs || old.partitions.len() != new.partitions.len())
            }),
            partitions: all_partitions(image).collect(),
            ..MetadataDelta::default()
        };

        self.follow(delta)
    }

    /// Adds what a record means for the parts of this broker.
    fn add_to_delta(&self, delta: &mut MetadataDelta, record: &MetadataRecord) {
        let is_share_state =
            |id: &TopicId| self.image().topic(SHARE_STATE).is_some_and(|it| it.id == *id);

        match record {
            MetadataRecord::FeatureLevelRaised { .. } => delta.has_new_level = true,
            MetadataRecord::QuorumFormed { .. } => delta.has_new_voters = true,
            MetadataRecord::BrokerRegistered { broker, .. }
            | MetadataRecord::BrokerUnfenced { broker, .. }
            | MetadataRecord::BrokerStopping { broker, .. } => delta.brokers.push(*broker),
            MetadataRecord::BrokerFenced { broker, incarnation } => {
                delta.brokers.push(*broker);
                delta.is_self_fenced |= self.is_this_run(*broker, *incarnation);
            }
            MetadataRecord::BrokerUnregistered { broker, incarnation } => {
                delta.brokers.push(*broker);
                delta.is_self_unregistered |= self.is_this_run(*broker, *incarnation);
                delta.has_new_settings = true;
            }
            MetadataRecord::SettingsReported(..) => delta.has_new_settings = true,

            MetadataRecord::ConfigSet { of: ConfigOwner::Topic(id), name, .. } => {
                let marks_state = SHARE_STATE_CONFIGS.iter().any(|(config, _)| config == name);
                delta.configured_topics.push(*id);
                delta.has_other_share_state |= marks_state && is_share_state(id);
            }
            MetadataRecord::ConfigSet { .. } => delta.has_new_configs = true,
            MetadataRecord::TopicCreated { id, name, .. } => {
                delta.configured_topics.push(*id);
                delta.new_state_topics.extend(StateTopic::named(name));
                delta.partitions.extend(partitions_of(self.image(), *id));
            }
            MetadataRecord::PartitionsAdded { id, .. } => {
                delta.has_other_share_state |= is_share_state(id);
                delta.partitions.extend(partitions_of(self.image(), *id));
            }
            MetadataRecord::TopicDeleted { id } => {
                delta.deleted_topics.push((*id, self.images.deleted_name(*id)))
            }
            &MetadataRecord::PartitionChanged { topic, partition, .. } => {
                delta.partitions.push(LogId { topic, partition })
            }
            MetadataRecord::LeaderEpochsRaised(_) => {
                delta.partitions.extend(all_partitions(self.image()))
            }

            MetadataRecord::ProducerIdsGranted { broker, incarnation, first, end } => {
                if self.is_this_run(*broker, *incarnation) {
                    delta.producer_ids = Some(*first..*end);
                }
            }
            // In a cluster, this record only skips ids. All brokers apply it, so none may use them.
            MetadataRecord::ProducerIdsAllocated { next } => {
                if self.is_alone() {
                    delta.producer_ids = Some(next - producer_ids::BLOCK..*next);
                }
            }

            // The parts read these from the image when they need them, or follow the records.
            MetadataRecord::BrokerStarted { .. }
            | MetadataRecord::LeaderElected { .. }
            | MetadataRecord::VoterRemoved { .. }
            | MetadataRecord::VoterAllowed { .. }
            | MetadataRecord::DirectoryMarked { .. }
            | MetadataRecord::LeaderDoubted(_)
            | MetadataRecord::LeaderEpochsSkipped(_)
            | MetadataRecord::Security(_)
            | MetadataRecord::LeaseGranted { .. }
            | MetadataRecord::GroupConfigured { .. }
            | MetadataRecord::ClientMetricsConfigured { .. }
            | MetadataRecord::CompactionWatermarkRaised { .. }
            | MetadataRecord::Balancer(_)
            | MetadataRecord::Remote(_)
            | MetadataRecord::RemoteStore { .. }
            | MetadataRecord::FactorWanted(..)
            | MetadataRecord::Regrown(_) => {}
        }
    }

    /// Notes a record that is no config, but may change those that apply.
    fn add_derived_configs(&self, delta: &mut MetadataDelta, record: &MetadataRecord) {
        match record {
            // The rule of `min.insync.replicas` depends on the level.
            MetadataRecord::FeatureLevelRaised { .. } => delta.has_new_configs = true,
            MetadataRecord::Security(
                SecurityRecord::AclCreated(_) | SecurityRecord::AclDeleted(_),
            ) => {
                let given = self.config.settings().given(AUTHORIZER);
                delta.has_new_settings |= given.is_none_or(str::is_empty);
            }
            _ => {}
        }
    }

    /// Updates what is cached here and depends on a single record.
    fn follow_record(&mut self, record: &MetadataRecord) {
        self.learn_endpoints(record);

        match record {
            MetadataRecord::LeaseGranted { broker, incarnation, since }
                if self.is_this_run(*broker, *incarnation) =>
            {
                self.acl_lease = self.acl_lease.max(Some(*since));
            }
            MetadataRecord::FeatureLevelRaised { .. }
            | MetadataRecord::Security(SecurityRecord::QuotaSet(..)) => self.rules_stale = true,
            MetadataRecord::TopicCreated { name, .. } => {
                self.topic_changes.changed(Some(name.clone()))
            }
            MetadataRecord::TopicDeleted { id } => match self.images.deleted_name(*id) {
                Some(name) => self.topic_changes.changed(Some(name)),
                None => self.topic_changes.all_changed(),
            },
            MetadataRecord::PartitionsAdded { .. } | MetadataRecord::GroupConfigured { .. } => {
                self.topic_changes.changed(None)
            }
            MetadataRecord::Security(
                SecurityRecord::AclCreated(_) | SecurityRecord::AclDeleted(_),
            ) => self.topic_changes.all_changed(),
            _ => {}
        }
    }

    /// Updates the configs and the active brokers, and completes the delta with their changes.
    fn follow(&mut self, mut delta: MetadataDelta) -> MetadataDelta {
        if delta.has_new_settings {
            delta.has_new_configs |= self.adopt_reported_settings();
        }

        // The start applies all of that at once.
        if !self.is_ready() {
            delta.has_new_configs = false;
            return delta;
        }

        if delta.has_new_configs {
            delta.ignored_configs = self.reconfigure();
        }

        let deleted = delta.deleted_topics.iter().map(|(id, _)| id);
        for topic in delta.configured_topics.iter().chain(deleted) {
            self.reconfigure_topic(*topic);
        }

        for broker in &delta.brokers {
            delta.departed.extend(self.update_alive(*broker).map(|in_order| (*broker, in_order)));
        }

        delta
    }

    /// Notes whether a broker is active. If it has ceased to be, returns whether it has stopped in order.
    fn update_alive(&mut self, id: BrokerId) -> Option<bool> {
        let registration = self.images.image().brokers().get(&id);

        match registration.filter(|it| it.is_active()) {
            Some(active) => {
                self.alive.insert(id, Incarnation(active.incarnation));
                None
            }
            None => self.alive.remove(&id).map(|_| registration.is_none_or(|it| it.stopping)),
        }
    }

    fn is_this_run(&self, broker: BrokerId, run: u64) -> bool {
        broker == self.me && run == self.run.0
    }
}

fn all_partitions(image: &MetadataImage) -> impl Iterator<Item = LogId> {
    image.partitions().map(|(topic, partition, _)| LogId { topic: topic.id, partition })
}

fn partitions_of(image: &MetadataImage, topic: TopicId) -> impl Iterator<Item = LogId> {
    let count = image.topic_by_id(topic).map_or(0, |it| it.partitions.len());
    (0..count as i32).map(move |partition| LogId { topic, partition })
}
