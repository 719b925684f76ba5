//! The metadata image: the state that results from all records so far. It has only ordered maps, so
//! the same records give the same bytes on every broker.

mod broker_records;
mod recovery_records;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quipu_base::config::client_metrics::SubscriptionConfigs;
use quipu_base::config::group_protocols::GroupOverrides;
use quipu_base::security::state::SecurityState;
use quipu_base::topic_names::shown_ambiguously;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId, Offset, TopicId};
use serde::{Deserialize, Serialize};

use crate::cluster::balancer::state::BalancerState;
use crate::cluster::features::FeatureLevel;
use crate::cluster::partition::{PartitionChange, PartitionState};
use crate::cluster::records::{ConfigOwner, MetadataRecord};
use crate::cluster::registered_broker::{DirectoryId, Holder, Registration, lacks_mark};
use crate::cluster::remote::catalog::RemoteCatalog;
use crate::cluster::safeguards::Safeguards;

/// The level from which on the image has the runs of brokers and the holders of partitions.
const RUNS_LEVEL: FeatureLevel = FeatureLevel(2);
/// The level from which on deleted topics and changed partitions are noted in the [`Safeguards`].
const SAFEGUARDS_LEVEL: FeatureLevel = FeatureLevel(14);

/// Configs that were set, by name.
pub type Configs = BTreeMap<String, String>;

/// The state that results from the metadata log. The order of its fields is that of a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetadataImage {
    pub(super) topics: BTreeMap<TopicId, Topic>,
    pub(super) names: BTreeMap<String, TopicId>,
    /// Topic names that contain `.` or `_`, keyed by how metrics show them. No two topics may look
    /// the same there.
    pub(super) shown: BTreeMap<String, String>,
    pub(super) brokers: BTreeMap<BrokerId, Registration>,
    pub(super) broker_configs: BTreeMap<ConfigOwner, Configs>,
    pub(super) next_producer_id: i64,
    pub(super) cluster_id: Option<String>,
    pub(super) voters: BTreeMap<BrokerId, DirectoryId>,
    pub(super) metadata_leader: Option<(BrokerId, LeaderEpoch)>,
    /// The leader epoch in which a partition last had a leader that may have lacked committed
    /// records.
    pub(super) unclean: BTreeMap<LogId, LeaderEpoch>,
    pub(super) level: FeatureLevel,
    /// The voters that an operator has removed.
    pub(super) removed_voters: BTreeSet<BrokerId>,
    /// The last directory with all committed records, for each partition that has no eligible
    /// leader.
    pub(super) holders: BTreeMap<LogId, Holder>,
    /// The newest mark that each broker has written to its data directory since it registered.
    pub(super) marks: BTreeMap<BrokerId, u64>,
    pub(super) security: SecurityState,
    pub(super) group_configs: Arc<GroupOverrides>,
    pub(super) compaction_watermarks: BTreeMap<LogId, Offset>,
    pub(super) client_metrics: Arc<SubscriptionConfigs>,
    pub(super) balancer: BalancerState,
    /// The voters that an operator has added.
    pub(super) added_voters: BTreeSet<BrokerId>,
    pub(super) remote: RemoteCatalog,
    pub(super) safeguards: Safeguards,
}

/// A topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Topic {
    /// Its id.
    pub id: TopicId,
    /// Its name.
    pub name: String,
    /// Its partitions, by index.
    pub partitions: Vec<PartitionState>,
    /// The configs that were set for it.
    pub configs: Configs,
}

impl MetadataImage {
    /// Applies a record. Records about topics or brokers that no longer exist change nothing.
    ///
    /// A log may begin at any level, and every release must derive the same image from it. So a rule
    /// applies only to the records after its level was reached.
    pub fn apply(&mut self, record: &MetadataRecord) {
        if record.changes_rules() {
            self.remote.store.note_rule_change();
        }

        match record {
            MetadataRecord::BrokerStarted { broker, incarnation } => {
                self.broker_started(*broker, *incarnation)
            }
            MetadataRecord::TopicCreated { id, name, replicas, configs } => {
                let partitions = self.new_partitions(replicas);
                let id = *id;
                let name = name.clone();
                let configs = configs.clone();
                self.topic_created(Topic { id, name, partitions, configs });
            }
            MetadataRecord::PartitionsAdded { id, replicas } => {
                let partitions = self.new_partitions(replicas);
                self.topics.entry(*id).and_modify(|topic| topic.partitions.extend(partitions));
            }
            MetadataRecord::TopicDeleted { id } => self.topic_deleted(*id),
            MetadataRecord::ConfigSet { of, name, value } => {
                self.config_set(*of, name, value.as_deref())
            }
            MetadataRecord::ProducerIdsAllocated { next: end }
            | MetadataRecord::ProducerIdsGranted { end, .. } => {
                self.next_producer_id = self.next_producer_id.max(*end);
            }
            MetadataRecord::PartitionChanged { topic, partition, change } => {
                self.partition_changed(LogId { topic: *topic, partition: *partition }, change);
            }
            MetadataRecord::QuorumFormed { cluster_id, voters } => {
                self.cluster_id = Some(cluster_id.clone());
                self.voters = voters.clone();
            }
            MetadataRecord::LeaderElected { leader, epoch } => {
                self.metadata_leader = Some((*leader, *epoch))
            }
            MetadataRecord::FeatureLevelRaised { level } => self.level = self.level.max(*level),
            MetadataRecord::VoterRemoved { broker } => self.voter_removed(*broker),
            MetadataRecord::VoterAllowed { broker } => self.voter_allowed(*broker),
            MetadataRecord::Balancer(record) => self.balancer.apply(record),
            MetadataRecord::Remote(record) => self.remote.apply(record),
            MetadataRecord::RemoteStore { at, change } => self.remote.change_store(*at, change),
            MetadataRecord::Regrown(topic) => self.safeguards.regrowth.reached(*topic),
            MetadataRecord::FactorWanted(topic, factor) => {
                self.safeguards.regrowth.factors.insert(*topic, *factor);
            }
            MetadataRecord::Security(record) => self.security.apply(record),
            MetadataRecord::LeaseGranted { .. } => {}
            MetadataRecord::LeaderEpochsRaised(epoch) => self.raise_leader_epochs(*epoch),
            MetadataRecord::LeaderEpochsSkipped(epoch) => self.skip_leader_epochs(*epoch),
            MetadataRecord::LeaderDoubted(log) => self.leader_doubted(*log),
            MetadataRecord::SettingsReported(broker, settings) => {
                self.safeguards.settings.set(*broker, settings.as_deref())
            }
            MetadataRecord::GroupConfigured { group, configs } => {
                replace_configs(&mut self.group_configs, group, configs)
            }
            MetadataRecord::ClientMetricsConfigured { name, configs } => {
                replace_configs(&mut self.client_metrics, name, configs)
            }
            MetadataRecord::CompactionWatermarkRaised { log, below } => {
                self.compaction_watermark_raised(*log, *below)
            }
            MetadataRecord::BrokerRegistered { .. }
            | MetadataRecord::BrokerFenced { .. }
            | MetadataRecord::BrokerUnfenced { .. }
            | MetadataRecord::BrokerStopping { .. }
            | MetadataRecord::DirectoryMarked { .. }
            | MetadataRecord::BrokerUnregistered { .. } => self.broker_changed(record),
        }
    }

    /// Creates partitions. Fenced replicas are not in sync. Replicas on unregistered brokers are:
    /// those are single brokers of the first version.
    fn new_partitions(&self, replicas: &[Vec<BrokerId>]) -> Vec<PartitionState> {
        let awake = |broker| self.brokers.get(&broker).is_none_or(Registration::is_active);
        let leader_epoch = self.safeguards.lowest_new_epoch();
        replicas
            .iter()
            .map(|r| PartitionState { leader_epoch, ..PartitionState::new(r, awake) })
            .collect()
    }

    fn topic_created(&mut self, topic: Topic) {
        self.names.insert(topic.name.clone(), topic.id);
        if let Some(shown) = shown_ambiguously(&topic.name) {
            self.shown.insert(shown, topic.name.clone());
        }
        self.topics.insert(topic.id, topic);
    }

    fn topic_deleted(&mut self, id: TopicId) {
        if let Some(topic) = self.topics.remove(&id) {
            if self.level >= SAFEGUARDS_LEVEL {
                self.safeguards.topic_deleted(id);
            }
            self.names.remove(&topic.name);
            self.balancer.topic_deleted(id);
            self.remote.topic_deleted(id);
            self.unclean.retain(|log, _| log.topic != id);
            self.holders.retain(|log, _| log.topic != id);
            self.compaction_watermarks.retain(|log, _| log.topic != id);
            if let Some(shown) = shown_ambiguously(&topic.name) {
                self.shown.remove(&shown);
            }
        }
    }

    fn partition_changed(&mut self, log: LogId, change: &PartitionChange) {
        let lowest_epoch = self.safeguards.lowest_new_epoch();
        let Some(state) = self.partition_mut(log.topic, log.partition) else { return };
        let unclean = state.is_unclean(change);
        let before = state.clone();
        state.apply(change);

        // Without a leader, the epoch stays next to the last leader's, which a comparison looks for.
        if change.leader.flatten().is_some() {
            state.leader_epoch = state.leader_epoch.max(lowest_epoch);
        }

        let after = state.clone();
        if !after.is_reassigning() {
            self.balancer.move_ended(log);
        }
        if unclean {
            self.unclean.insert(log, after.leader_epoch);
            self.compaction_watermarks.entry(log).and_modify(|below| *below = Offset(0));
        }

        if self.level >= RUNS_LEVEL {
            self.keep_holder(log, &before, &after);
        }
        if self.level >= SAFEGUARDS_LEVEL && unclean {
            self.may_have_lost_records(log);
        }
    }

    fn partition_mut(&mut self, topic: TopicId, partition: i32) -> Option<&mut PartitionState> {
        self.topics.get_mut(&topic)?.partitions.get_mut(usize::try_from(partition).ok()?)
    }

    fn config_set(&mut self, of: ConfigOwner, name: &str, value: Option<&str>) {
        let configs = match of {
            ConfigOwner::Topic(id) => match self.topics.get_mut(&id) {
                Some(topic) => &mut topic.configs,
                None => return,
            },
            owner => self.broker_configs.entry(owner).or_default(),
        };

        match value {
            Some(value) => configs.insert(name.to_owned(), value.to_owned()),
            None => configs.remove(name),
        };
    }

    /// Returns the subscriptions to client metrics.
    pub fn client_metrics(&self) -> &Arc<SubscriptionConfigs> {
        &self.client_metrics
    }

    /// Returns the configs that are set for groups.
    pub fn group_configs(&self) -> &Arc<GroupOverrides> {
        &self.group_configs
    }

    /// Returns the ACLs, credentials, quotas and delegation tokens.
    pub fn security(&self) -> &SecurityState {
        &self.security
    }

    /// Returns the state of the balancer.
    pub fn balancer(&self) -> &BalancerState {
        &self.balancer
    }

    /// Returns the catalog of the remote storage.
    #[inline]
    pub fn remote(&self) -> &RemoteCatalog {
        &self.remote
    }

    /// Returns what a broker must know before it deletes records.
    pub fn safeguards(&self) -> &Safeguards {
        &self.safeguards
    }

    /// Returns the leader epoch since which the leaders of a partition have had all of its committed
    /// records. An unclean election or a recovery of the quorum may have left older ones behind.
    pub fn complete_since(&self, log: LogId) -> LeaderEpoch {
        self.unclean_election(log).unwrap_or_default().max(self.safeguards.first_leader_epoch)
    }

    /// Returns the topic with this name.
    pub fn topic(&self, name: &str) -> Option<&Topic> {
        self.names.get(name).and_then(|id| self.topics.get(id))
    }

    /// Returns the topic with this id.
    pub fn topic_by_id(&self, id: TopicId) -> Option<&Topic> {
        self.topics.get(&id)
    }

    /// Returns another topic whose name looks the same in metrics, where `.` and `_` are not
    /// distinguished.
    pub fn colliding(&self, name: &str) -> Option<&str> {
        let other = self.shown.get(&shown_ambiguously(name)?)?;
        (other != name).then_some(other)
    }

    /// Returns all topics, ordered by name.
    pub fn topics(&self) -> impl Iterator<Item = &Topic> {
        self.names.values().filter_map(|id| self.topics.get(id))
    }

    /// Returns the topics whose names are `first` or later, ordered by name.
    pub fn topics_from<'a>(&'a self, first: &str) -> impl Iterator<Item = &'a Topic> {
        self.names
            .range::<str, _>((std::ops::Bound::Included(first), std::ops::Bound::Unbounded))
            .filter_map(|(_, id)| self.topics.get(id))
    }

    /// Returns the number of partitions of all topics.
    pub fn partition_count(&self) -> usize {
        self.topics.values().map(|t| t.partitions.len()).sum()
    }

    /// Returns the configs that were set for a broker or for all brokers.
    pub fn broker_configs(&self, of: ConfigOwner) -> Option<&Configs> {
        self.broker_configs.get(&of)
    }

    /// Returns all brokers with their last registration.
    pub fn brokers(&self) -> &BTreeMap<BrokerId, Registration> {
        &self.brokers
    }

    /// Returns whether a broker may lead and be in sync: it is registered, not fenced, and not
    /// shutting down.
    pub fn is_active(&self, broker: BrokerId) -> bool {
        self.brokers.get(&broker).is_some_and(Registration::is_active)
    }

    /// Returns the state of a partition.
    pub fn partition(&self, log: LogId) -> Option<&PartitionState> {
        self.topics.get(&log.topic)?.partitions.get(usize::try_from(log.partition).ok()?)
    }

    /// Returns the leader epoch of the partition's last unclean election: the elected replica was
    /// neither in the ISR nor eligible, so it may lack committed records (Kafka marks such a leader
    /// until it has recovered: `LeaderRecoveryState`, KIP-704).
    pub fn unclean_election(&self, log: LogId) -> Option<LeaderEpoch> {
        self.unclean.get(&log).copied()
    }

    /// Returns every partition with its topic and index, ordered by topic name and index.
    pub fn partitions(&self) -> impl Iterator<Item = (&Topic, i32, &PartitionState)> {
        self.topics().flat_map(|topic| {
            topic
                .partitions
                .iter()
                .enumerate()
                .map(move |(index, state)| (topic, index as i32, state))
        })
    }

    /// Returns the partitions after one, or all of them, ordered by their ids.
    pub fn partitions_after(
        &self,
        last: Option<LogId>,
    ) -> impl Iterator<Item = (LogId, &PartitionState)> {
        let topics = self.topics.range(last.map_or(TopicId::ZERO, |last| last.topic)..);

        topics.flat_map(move |(id, topic)| {
            let seen = last.filter(|last| last.topic == *id).map_or(0, |last| last.partition + 1);
            let rest = topic.partitions.iter().skip(seen as usize);
            (seen..).map(|partition| LogId { topic: *id, partition }).zip(rest)
        })
    }

    /// Returns the cluster id, once the quorum has formed.
    pub fn cluster_id(&self) -> Option<&str> {
        self.cluster_id.as_deref()
    }

    /// Returns the voters of the metadata quorum, each with its data directory. A single broker has
    /// none.
    pub fn voters(&self) -> &BTreeMap<BrokerId, DirectoryId> {
        &self.voters
    }

    /// Returns the newest leader of the metadata log that the log itself names, and its epoch.
    pub fn metadata_leader(&self) -> Option<(BrokerId, LeaderEpoch)> {
        self.metadata_leader
    }

    /// Returns the feature level.
    pub fn level(&self) -> FeatureLevel {
        self.level
    }

    /// Returns the newest mark in a broker's data directory or, without one, its registered run. A
    /// copy of the directory that lacks it is out of date.
    pub fn newest_mark(&self, broker: BrokerId) -> Option<u64> {
        let run = self.brokers.get(&broker).map(|registered| registered.incarnation)?;
        Some(self.marks.get(&broker).copied().unwrap_or(run))
    }

    /// Returns whether a broker's registered run has made this mark after the newest one that is
    /// known.
    pub fn is_new_mark(&self, broker: BrokerId, mark: u64) -> bool {
        self.newest_mark(broker).is_some_and(|newest| mark.wrapping_sub(newest).cast_signed() > 0)
    }

    /// Returns whether a run of a broker started from an out-of-date copy of its data directory:
    /// another run with the same directory is registered, and the `runs` that this directory lists
    /// lack its newest mark. A run that has registered at level 1 is in no such list.
    pub fn is_older_copy(
        &self,
        broker: BrokerId,
        directory: DirectoryId,
        incarnation: u64,
        runs: &[u64],
    ) -> bool {
        let known = self.brokers.get(&broker).filter(|r| r.directory == Some(directory));
        self.level >= RUNS_LEVEL
            && known.is_some_and(|r| r.incarnation != incarnation)
            && self.newest_mark(broker).is_some_and(|mark| lacks_mark(runs, mark))
    }

    /// Returns the next producer id to allocate.
    pub fn next_producer_id(&self) -> i64 {
        self.next_producer_id
    }
}

/// Replaces the configs of a group or a subscription. One without configs has no entry.
fn replace_configs(all: &mut Arc<BTreeMap<String, Configs>>, name: &str, configs: &Configs) {
    let all = Arc::make_mut(all);
    all.remove(name);
    all.extend((!configs.is_empty()).then(|| (name.into(), configs.clone())));
}

#[cfg(test)]
mod tests {
    use quipu_base::topic_names::TRANSACTION_STATE;
    use quipu_protocol::ids::Offset;

    use super::*;
    use crate::cluster::registered_broker::{MAX_RUNS, PeerAddress};

    fn created(id: u8, name: &str) -> MetadataRecord {
        let replicas = vec![vec![BrokerId(1)]; 2];
        MetadataRecord::TopicCreated {
            id: TopicId([id; 16]),
            name: name.into(),
            replicas,
            configs: Configs::new(),
        }
    }

    #[test]
    fn producer_ids_are_doubted_when_their_coordinators_may_have_lost_records() {
        let doubted =
            |id| MetadataRecord::LeaderDoubted(LogId { topic: TopicId([id; 16]), partition: 0 });
        let first_trusted_after = |record| {
            let mut image = MetadataImage { next_producer_id: 1000, ..Default::default() };
            [created(1, "a"), created(2, TRANSACTION_STATE), record]
                .iter()
                .for_each(|record| image.apply(record));
            image.safeguards().first_trusted_producer_id().0
        };

        assert_eq!(first_trusted_after(doubted(1)), 0);
        assert_eq!(first_trusted_after(doubted(2)), 1000);
        assert_eq!(first_trusted_after(MetadataRecord::LeaderEpochsRaised(LeaderEpoch(9))), 1000);
        assert_eq!(first_trusted_after(MetadataRecord::LeaderEpochsSkipped(LeaderEpoch(9))), 1000);
    }

    #[test]
    fn snapshot_plus_later_records_equals_all_records() {
        let records = [
            created(1, "a"),
            MetadataRecord::BrokerStarted { broker: BrokerId(1), incarnation: 5 },
            created(2, "b"),
            MetadataRecord::ConfigSet {
                of: ConfigOwner::Topic(TopicId([2; 16])),
                name: "retention.ms".into(),
                value: Some("1".into()),
            },
            MetadataRecord::TopicDeleted { id: TopicId([1; 16]) },
            created(3, "a"),
            MetadataRecord::PartitionsAdded {
                id: TopicId([3; 16]),
                replicas: vec![vec![BrokerId(1)]],
            },
            MetadataRecord::ProducerIdsAllocated { next: 1000 },
        ];

        let fold = |mut image: MetadataImage, records: &[MetadataRecord]| {
            records.iter().for_each(|f| image.apply(f));
            image
        };
        let whole = fold(MetadataImage::default(), &records);

        for cut in 0..=records.len() {
            let snapshot = fold(MetadataImage::default(), &records[..cut]).encode();
            assert_eq!(fold(MetadataImage::decode(&snapshot).unwrap(), &records[cut..]), whole);
        }
        assert_eq!(whole.topic("a").unwrap().partitions.len(), 3);
    }

    #[test]
    fn directory_without_newest_mark_is_an_older_copy() {
        let broker = BrokerId(1);
        let directory = [1; 16];
        let registered = |incarnation| MetadataRecord::BrokerRegistered {
            broker,
            incarnation,
            at: Offset(0),
            directory,
            endpoints: Vec::new(),
            peer: PeerAddress { host: "b".into(), port: 1 },
            rack: None,
        };

        let mut image = MetadataImage::default();
        image.apply(&MetadataRecord::FeatureLevelRaised { level: RUNS_LEVEL });
        image.apply(&registered(5));
        assert!(!image.is_older_copy(broker, directory, 6, &[5, 6]));
        image.apply(&MetadataRecord::DirectoryMarked { broker, incarnation: 4, mark: 8 });
        assert_eq!(image.newest_mark(broker), Some(5), "an earlier run marks nothing");
        image.apply(&MetadataRecord::DirectoryMarked { broker, incarnation: 5, mark: 9 });
        assert_eq!(
            [5, 8, 9, 10].map(|mark| image.is_new_mark(broker, mark)),
            [false, false, false, true]
        );
        assert!(image.is_older_copy(broker, directory, 6, &[5, 6]));
        assert!(!image.is_older_copy(broker, directory, 6, &[5, 9, 6]));
        assert!(
            !image.is_older_copy(broker, directory, 5, &[5]),
            "the run that is registered has said so itself"
        );
        assert!(!image.is_older_copy(broker, [2; 16], 6, &[6]));
        assert_eq!(MetadataImage::decode(&image.encode()), Ok(image.clone()));
        image.apply(&registered(6));
        assert_eq!(image.newest_mark(broker), Some(6));
    }

    #[test]
    fn only_a_full_list_may_have_forgotten_a_mark() {
        let full: Vec<u64> = (1..=MAX_RUNS as u64).map(|mark| mark * 10).collect();

        assert!(!lacks_mark(&full, 5));
        assert!(lacks_mark(&full, 15));
        assert!(lacks_mark(&full, u64::MAX));
        assert!(lacks_mark(&full[1..], 5));
    }

    #[test]
    fn restarted_single_broker_leads_in_new_epochs() {
        let mut image = MetadataImage::default();
        image.apply(&created(1, "a"));
        image.apply(&MetadataRecord::BrokerStarted { broker: BrokerId(1), incarnation: 1 });
        image.apply(&MetadataRecord::BrokerStarted { broker: BrokerId(2), incarnation: 2 });
        assert_eq!(image.topic("a").unwrap().partitions[0].leader_epoch, LeaderEpoch(1));
    }
}
