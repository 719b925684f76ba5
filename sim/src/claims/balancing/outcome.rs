//! R7 and R8: what a cluster looks like once its balancer has nothing left to do.
//!
//! The claims demand only moves that nothing can stand in the way of: within a rack, or to a rack
//! that the partition lacks, and to a broker with a vast disk.
//!
//! Both skip runs with an impaired partition, which cannot move.

use std::collections::BTreeSet;

use quipu_metadata::cluster::image::MetadataImage;
use quipu_metadata::cluster::partition::PartitionState;
use quipu_protocol::ids::{BrokerId, LogId};

use super::decisions::{is_open, rack_of, racks};

/// A cluster without faults.
pub(crate) struct Outcome<'a> {
    image: &'a MetadataImage,
    /// The open brokers with vast disks.
    roomy: Vec<BrokerId>,
}

impl<'a> Outcome<'a> {
    pub(crate) fn new(image: &'a MetadataImage, without_room: &BTreeSet<BrokerId>) -> Outcome<'a> {
        let open = image.brokers().keys().copied().filter(|id| is_open(image, *id));
        Outcome { image, roomy: open.filter(|id| !without_room.contains(id)).collect() }
    }

    /// Describes a replica on a draining broker that another one could take.
    pub(crate) fn unfinished_drain(&self) -> Option<String> {
        self.image.partitions().find_map(|(topic, index, state)| {
            let broker = state.replicas.iter().find(|id| self.image.is_draining(**id))?;
            let other = self.roomy.iter().find(|id| !state.replicas.contains(id))?;

            Some(format!(
                "{}-{index} stays on broker {broker}, though {other} can take it",
                topic.name
            ))
        })
    }

    /// Describes two brokers of a rack that have different shares of a topic.
    pub(crate) fn uneven_topic(&self) -> Option<String> {
        let pinned = self.image.balancer().pinned();
        let mut topics =
            self.image.topics().filter(|it| pinned.iter().all(|log| log.topic != it.id));

        topics.find_map(|topic| {
            let share = |id| topic.partitions.iter().filter(|it| it.replicas.contains(&id)).count();
            let mut pairs =
                self.roomy.iter().flat_map(|one| self.neighbors(*one).map(|it| (*one, it)));
            let (most, fewest) = pairs.find(|(one, other)| share(*one) > share(*other) + 1)?;

            let shares = (share(most), share(fewest));
            Some(format!("brokers {most} and {fewest} have {shares:?} replicas of {}", topic.name))
        })
    }

    /// Describes a partition whose replicas could be in more racks.
    pub(crate) fn shared_rack(&self) -> Option<String> {
        let open_racks = racks(self.image, &self.roomy);

        self.movable().find_map(|(log, state)| {
            let are_open = state.replicas.iter().all(|id| is_open(self.image, *id));
            let is_short =
                racks(self.image, &state.replicas) < state.replicas.len().min(open_racks);

            (are_open && is_short).then(|| format!("{log:?} lacks a rack: {:?}", state.replicas))
        })
    }

    /// Returns the partitions that a neighbor in its rack could take from a broker.
    pub(crate) fn movable_from(&self, broker: BrokerId) -> impl Iterator<Item = LogId> {
        let can_move = move |state: &PartitionState| {
            state.replicas.contains(&broker)
                && self.neighbors(broker).any(|other| !state.replicas.contains(&other))
        };

        self.movable().filter(move |(_, state)| can_move(state)).map(|(log, _)| log)
    }

    fn movable(&self) -> impl Iterator<Item = (LogId, &'a PartitionState)> {
        let pinned = self.image.balancer().pinned();
        self.image.partitions_after(None).filter(|(log, _)| !pinned.contains(log))
    }

    fn neighbors(&self, broker: BrokerId) -> impl Iterator<Item = BrokerId> {
        let rack = rack_of(self.image, broker);
        self.roomy.iter().copied().filter(move |other| rack_of(self.image, *other) == rack)
    }
}
