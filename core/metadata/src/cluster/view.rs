//! The inputs of the controller's decisions: the metadata, including decisions in flight, and its
//! configs.

use std::collections::BTreeSet;

use quipu_base::config::{BrokerConfig, TopicConfig};
use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId, TopicId};

use crate::cluster::default_replicas::MinIsrRule;
use crate::cluster::image::{MetadataImage, Topic};
use crate::cluster::leader_selection;
use crate::cluster::leader_selection::{ChangeContext, Election, Lost, Target};
use crate::cluster::partition::{PartitionChange, PartitionState};
use crate::cluster::records::MetadataRecord;

/// One partition with its topic and index.
pub type PartitionPlace<'a> = (&'a Topic, i32, &'a PartitionState);

/// The inputs of a decision.
#[derive(Clone, Copy, Debug)]
pub struct ControllerView<'a> {
    /// The metadata, including decisions that are not committed yet.
    pub image: &'a MetadataImage,
    /// The configs for topics without their own: the controller's, including dynamic cluster-wide
    /// ones.
    pub config: &'a BrokerConfig,
}

/// Brokers whose state changes with a decision.
#[derive(Clone, Copy, Debug, Default)]
struct Movement<'a> {
    /// Brokers that may no longer lead, whatever the image says.
    leaves: &'a [BrokerId],
    /// A broker that may lead, whatever the image says.
    joins: Option<BrokerId>,
    /// A replica that has lost records.
    lost: Option<Lost>,
}

impl<'a> ControllerView<'a> {
    /// Returns the change that brings a partition to its target. Without an explicit election it is
    /// `Online`, or `Unclean` if the topic's configs allow that (Kafka:
    /// `ReplicationControlManager.generateLeaderAndIsrUpdates`).
    pub fn change(
        &self,
        place: PartitionPlace<'_>,
        target: Target,
        election: Option<Election>,
    ) -> Option<MetadataRecord> {
        self.change_with(place, target, election, Movement::default())
    }

    fn change_with(
        &self,
        place: PartitionPlace<'_>,
        target: Target,
        election: Option<Election>,
        movement: Movement<'_>,
    ) -> Option<MetadataRecord> {
        let (topic, partition, state) = place;
        let (min_isr, unclean) = self.rules_of(topic);
        let online = if unclean { Election::Unclean } else { Election::Online };
        let acceptable = |broker: BrokerId| {
            !movement.leaves.contains(&broker)
                && (movement.joins == Some(broker) || self.image.is_active(broker))
        };
        let context = ChangeContext {
            acceptable: &acceptable,
            min_isr,
            election: election.unwrap_or(online),
            lost: movement.lost,
        };

        let change = leader_selection::change(state, target, &context)?;
        Some(MetadataRecord::PartitionChanged { topic: topic.id, partition, change })
    }

    /// Returns `min.insync.replicas` and `unclean.leader.election.enable` of a topic.
    fn rules_of(&self, topic: &Topic) -> (MinIsrRule, bool) {
        let of = |config: &TopicConfig| {
            (self.image.min_isr_rule(config), config.unclean_leader_election)
        };
        if topic.configs.is_empty() {
            return of(self.config.topic_defaults());
        }
        of(&TopicConfig::resolve(self.config, &topic.configs))
    }

    /// Returns whether a topic prefers a leader that may lack records to none.
    pub fn allows_unclean(&self, topic: TopicId) -> bool {
        self.image.topic_by_id(topic).is_some_and(|topic| self.rules_of(topic).1)
    }

    /// Returns a partition by topic name and index.
    pub fn find(&self, topic: &str, partition: i32) -> Option<PartitionPlace<'a>> {
        let topic = self.image.topic(topic)?;
        let state = topic.partitions.get(usize::try_from(partition).ok()?)?;
        Some((topic, partition, state))
    }

    /// Removes a broker from every ISR, and elects other leaders for its partitions where possible.
    /// If the broker has lost records, it is no longer eligible to lead either.
    pub fn leave(&self, broker: BrokerId, lost: Option<Lost>) -> Vec<MetadataRecord> {
        self.leave_together(&[broker], lost)
    }

    /// Does the same for several brokers at once. If all in-sync replicas of a partition leave, all
    /// of them stay eligible to lead, not only the last one.
    pub fn leave_together(&self, brokers: &[BrokerId], lost: Option<Lost>) -> Vec<MetadataRecord> {
        let brokers: BTreeSet<BrokerId> = brokers.iter().copied().collect();
        let is_touched = |state: &PartitionState| {
            let eligible = state.elr.iter().chain(&state.last_known_elr).filter(|_| lost.is_some());
            state.isr.iter().chain(&state.leader).chain(eligible).any(|id| brokers.contains(id))
        };

        let change = |place: PartitionPlace<'_>| {
            let (.., state) = place;
            let leaves: Vec<BrokerId> =
                state.replicas.iter().copied().filter(|id| brokers.contains(id)).collect();
            let target = leaves.iter().copied().fold(Target::of(state), Target::without);

            self.change_with(place, target, None, Movement { leaves: &leaves, joins: None, lost })
        };
        self.image.partitions().filter(|(.., state)| is_touched(state)).filter_map(change).collect()
    }

    /// Returns whether some partition would have only silent in-sync replicas left without the
    /// `leaving` brokers. If the silent brokers are dead, the records of the leaving ones could no
    /// longer be used.
    pub fn leaves_only_silent(&self, leaving: &[BrokerId], silent: &[BrokerId]) -> bool {
        let leaving: BTreeSet<&BrokerId> = leaving.iter().collect();
        let silent: BTreeSet<&BrokerId> = silent.iter().collect();
        let is_left = |state: &PartitionState| {
            let stays = || state.isr.iter().filter(|id| !leaving.contains(id));
            (1..state.isr.len()).contains(&stays().count()) && stays().all(|id| silent.contains(id))
        };

        !silent.is_empty() && self.image.partitions().any(|(.., state)| is_left(state))
    }

    /// Takes a follower out of the ISR, if the other replicas are enough to commit.
    pub fn without_follower(&self, broker: BrokerId, log: LogId) -> Option<MetadataRecord> {
        let topic = self.image.topic_by_id(log.topic)?;
        let state = self.image.partition(log).filter(|state| state.has_in_sync_follower(broker))?;

        let (min_isr, _) = self.rules_of(topic);
        min_isr.of_partition(state).check(state.isr.len() - 1, state.replicas.len()).ok()?;

        let target = Target::of(state).without(broker);
        self.change((topic, log.partition, state), target, None)
    }

    /// Replaces a damaged replica: the other replicas continue without it, in a new leader epoch.
    /// Returns `None` if no other replica is in sync, or eligible to take over from a leader.
    pub fn replace(
        &self,
        broker: BrokerId,
        log: LogId,
        epoch: LeaderEpoch,
    ) -> Option<MetadataRecord> {
        let topic = self.image.topic_by_id(log.topic)?;
        let state = topic.partitions.get(usize::try_from(log.partition).ok()?)?;
        if state.leader_epoch != epoch || !state.replicas.contains(&broker) {
            return None;
        }

        let another = |b: &BrokerId| *b != broker && self.image.is_active(*b);
        let may_elect = state.leader == Some(broker);
        let has_successor =
            state.isr.iter().any(another) || may_elect && state.elr.iter().any(another);
        if !has_successor {
            return None;
        }

        let movement = Movement { leaves: &[broker], joins: None, lost: Some(Lost::Some(broker)) };
        let target = Target::of(state).without(broker);
        let mut change =
            match self.change_with((topic, log.partition, state), target, None, movement) {
                Some(MetadataRecord::PartitionChanged { change, .. }) => change,
                _ => PartitionChange::default(),
            };

        // A leader that stays must forget how far the damaged log went.
        change.leader.get_or_insert(state.leader);
        Some(MetadataRecord::partition_changed(log, change))
    }

    /// Leaves a partition without a leader if the leader's log is offline and it has no successor.
    /// It stays eligible, as after a restart, so only a replica with all its records is elected.
    pub fn without_offline_leader(
        &self,
        broker: BrokerId,
        log: LogId,
        epoch: LeaderEpoch,
    ) -> Option<MetadataRecord> {
        let topic = self.image.topic_by_id(log.topic)?;
        let state = self.image.partition(log)?;
        if state.leader_epoch != epoch || !state.lacks_successor_of(broker) {
            return None;
        }

        let target = Target::of(state).without(broker);
        self.change((topic, log.partition, state), target, None)
    }

    /// Elects a broker that is unfenced now for partitions that have no leader, where it may lead.
    pub fn join(&self, broker: BrokerId) -> Vec<MetadataRecord> {
        let movement = Movement { joins: Some(broker), ..Movement::default() };
        let leaderless = self.image.partitions().filter(|(.., state)| state.leader.is_none());
        leaderless
            .filter_map(|place| self.change_with(place, Target::of(place.2), None, movement))
            .collect()
    }
}
