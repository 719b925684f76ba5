//! The balancer's part of the metadata. It is all that the next controller needs to continue.

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::balancer::reasons::{Exclusion, Reason};
use quipu_base::config::balancer::{BalancerConfig, BalancerMode};
use quipu_protocol::ids::{BrokerId, LogId, TopicId};
use serde::{Deserialize, Serialize};

use crate::cluster::registered_broker::DirectoryId;

/// A change of the balancer's state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BalancerRecord {
    /// The cluster is new, so the balancer is on unless a config says otherwise.
    OnByDefault,
    /// An operator has asked that the plans be carried out until the cluster is even, or that has
    /// ended.
    Applying(bool),
    /// An operator has chosen the replicas of these partitions.
    Pinned(Vec<LogId>),
    /// An operator has handed the partitions of a topic, or of all topics, back to the balancer.
    Released(Option<TopicId>),
    /// The balancer has started the reassignment of this partition.
    MoveStarted(LogId, Reason),
    /// An operator has set a broker aside, or has put it back.
    ExclusionSet(BrokerId, Option<Exclusion>),
}

/// The result of all [`BalancerRecord`]s.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BalancerState {
    is_on_by_default: bool,
    is_applying: bool,
    pinned: BTreeSet<LogId>,
    moves: BTreeMap<LogId, Reason>,
    exclusions: BTreeMap<BrokerId, Exclusion>,
    /// The directories of the brokers that were emptied and unregistered. If a supervisor starts
    /// one again, it must not look like a new broker.
    retired: BTreeMap<BrokerId, DirectoryId>,
}

impl BalancerState {
    /// Returns the mode that these configs give this cluster.
    pub fn mode(&self, config: &BalancerConfig) -> BalancerMode {
        let default = if self.is_on_by_default { BalancerMode::On } else { BalancerMode::Advise };
        config.mode.unwrap_or(default)
    }

    /// Returns whether an operator has asked that the plans be carried out.
    pub fn is_applying(&self) -> bool {
        self.is_applying
    }

    /// Returns the partitions whose replicas an operator has chosen.
    pub fn pinned(&self) -> &BTreeSet<LogId> {
        &self.pinned
    }

    /// Returns the reassignments in progress that the balancer has started.
    pub fn moves(&self) -> &BTreeMap<LogId, Reason> {
        &self.moves
    }

    /// Returns the brokers that an operator has set aside.
    pub fn exclusions(&self) -> &BTreeMap<BrokerId, Exclusion> {
        &self.exclusions
    }

    /// Returns why a broker is set aside, if it is.
    pub fn exclusion(&self, broker: BrokerId) -> Option<Exclusion> {
        self.exclusions.get(&broker).copied()
    }

    pub(crate) fn apply(&mut self, record: &BalancerRecord) {
        match record {
            BalancerRecord::OnByDefault => self.is_on_by_default = true,
            BalancerRecord::Applying(is_applying) => self.is_applying = *is_applying,
            BalancerRecord::Pinned(logs) => {
                self.pinned.extend(logs);
                logs.iter().for_each(|log| self.move_ended(*log));
            }
            BalancerRecord::Released(None) => self.pinned.clear(),
            BalancerRecord::Released(Some(topic)) => self.release(*topic),
            BalancerRecord::MoveStarted(log, reason) => drop(self.moves.insert(*log, *reason)),
            BalancerRecord::ExclusionSet(broker, exclusion) => {
                self.exclusions.remove(broker);
                self.exclusions.extend(exclusion.map(|exclusion| (*broker, exclusion)));
            }
        }
    }

    pub(crate) fn move_ended(&mut self, log: LogId) {
        self.moves.remove(&log);
    }

    pub(crate) fn topic_deleted(&mut self, topic: TopicId) {
        self.release(topic);
        self.moves.extract_if(LogId::all_of(topic), |_, _| true).for_each(drop);
    }

    /// Notes the registration of a broker that was not registered.
    pub(crate) fn broker_added(&mut self, broker: BrokerId, directory: DirectoryId) {
        self.exclusions.remove(&broker);
        if self.retired.remove(&broker) == Some(directory) {
            self.exclusions.insert(broker, Exclusion::Draining);
        }
    }

    pub(crate) fn broker_unregistered(&mut self, broker: BrokerId, directory: Option<DirectoryId>) {
        if matches!(self.exclusions.remove(&broker), Some(Exclusion::Draining | Exclusion::Emptied))
        {
            self.retired.extend(directory.map(|directory| (broker, directory)));
        }
    }

    fn release(&mut self, topic: TopicId) {
        self.pinned.extract_if(LogId::all_of(topic), |_| true).for_each(drop);
    }
}

#[cfg(test)]
mod tests {
    use quipu_protocol::ids::Offset;

    use super::*;
    use crate::cluster::image::MetadataImage;
    use crate::cluster::records::MetadataRecord;
    use crate::cluster::registered_broker::PeerAddress;

    #[test]
    fn decommissioned_directory_stays_drained_and_a_new_one_does_not() {
        let broker = BrokerId(4);
        let registered = |directory| MetadataRecord::BrokerRegistered {
            broker,
            incarnation: 1,
            at: Offset(0),
            directory: [directory; 16],
            endpoints: Vec::new(),
            peer: PeerAddress { host: "b".into(), port: 1 },
            rack: None,
        };

        let mut image = MetadataImage::default();
        image.apply(&registered(1));
        image.apply(&BalancerRecord::ExclusionSet(broker, Some(Exclusion::Draining)).into());
        image.apply(&MetadataRecord::VoterAllowed { broker: BrokerId(5) });
        image.apply(&MetadataRecord::BrokerUnregistered { broker, incarnation: 1 });

        for (directory, is_cordoned) in [(1, true), (2, false)] {
            let mut restored = MetadataImage::decode(&image.encode()).unwrap();
            assert_eq!(restored, image);

            restored.apply(&registered(directory));
            assert_eq!(restored.is_cordoned(broker), is_cordoned);
        }
    }
}
