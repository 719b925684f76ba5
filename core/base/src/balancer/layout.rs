//! The planner's model of a cluster: where each replica is by the moves so far, and what each
//! broker has. Brokers, topics and partitions are given by their places.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use quipu_protocol::ids::{BrokerId, LogId};

use crate::balancer::plan::{
    Assignment, DiskUsage, PlannedBroker, PlannedMove, Standing, Tolerances, Totals,
};
use crate::balancer::reasons::Reason;

#[derive(Debug)]
pub(super) struct Layout {
    pub(super) brokers: Vec<Load>,
    pub(super) partitions: Vec<Placed>,
    pub(super) tolerances: Tolerances,
    /// The replicas on disks that are gone: their partitions and their brokers.
    pub(super) lost: BTreeSet<(usize, usize)>,
    places: BTreeMap<BrokerId, usize>,
    /// The most urgent reason of any move so far.
    pub(super) first_reason: Option<Reason>,
    /// The brokers and replicas that were looked at in this step.
    pub(super) work: Cell<usize>,
}

/// A broker and its replicas.
#[derive(Debug)]
pub(super) struct Load {
    pub(super) id: BrokerId,
    /// The place of the first broker in its rack.
    pub(super) rack: usize,
    pub(super) standing: Standing,
    pub(super) disk: Option<DiskUsage>,
    pub(super) largest_replica_bytes: u64,
    pub(super) before: Totals,
    pub(super) now: Totals,
    by_topic: BTreeMap<usize, Totals>,
    /// Its partitions, by size.
    pub(super) by_size: BTreeSet<(u64, usize)>,
    /// The partitions of which it is the preferred leader, by topic.
    pub(super) led: BTreeSet<(usize, usize)>,
}

/// A partition and its replicas.
#[derive(Debug)]
pub(super) struct Placed {
    pub(super) log: LogId,
    pub(super) topic: usize,
    pub(super) bytes: u64,
    pub(super) before: Vec<usize>,
    pub(super) now: Vec<usize>,
    moves_for: Option<Reason>,
    reason: Reason,
}

/// The partitions that are counted: those of a topic, or all.
pub(super) type Scope = Option<usize>;

impl Layout {
    pub(super) fn new(brokers: Vec<PlannedBroker>, tolerances: Tolerances) -> Layout {
        let mut layout = Layout {
            brokers: Vec::new(),
            partitions: Vec::new(),
            tolerances,
            lost: BTreeSet::new(),
            places: BTreeMap::new(),
            first_reason: None,
            work: Cell::new(0),
        };

        let mut racks = BTreeMap::new();
        for (place, broker) in brokers.into_iter().enumerate() {
            let rack = broker.rack.map_or(place, |name| *racks.entry(name).or_insert(place));
            layout.add_broker(broker.id, rack, broker.standing, broker.disk);
        }
        layout
    }

    pub(super) fn add(&mut self, assignment: &Assignment) {
        let topic = match self.partitions.last() {
            Some(last) => last.topic + usize::from(last.log.topic != assignment.log.topic),
            None => 0,
        };
        let replicas: Vec<usize> = assignment.replicas.iter().map(|id| self.place(*id)).collect();
        for (position, broker) in replicas.iter().enumerate() {
            self.brokers[*broker].before.add(assignment.bytes, position == 0);
        }

        self.partitions.push(Placed {
            log: assignment.log,
            topic,
            bytes: assignment.bytes,
            before: replicas.clone(),
            now: replicas,
            moves_for: assignment.moves_for,
            reason: Reason::Leaders,
        });
        self.count(self.partitions.len() - 1);
    }

    /// Returns the open brokers with their places.
    pub(super) fn open(&self) -> impl Iterator<Item = (usize, &Load)> {
        self.spend(self.brokers.len());
        self.brokers.iter().enumerate().filter(|(_, load)| load.is_open())
    }

    pub(super) fn spend(&self, work: usize) {
        self.work.set(self.work.get() + work);
    }

    /// Returns whether the plan already has moves that must not wait for a calm cluster.
    pub(super) fn is_urgent(&self) -> bool {
        self.first_reason.is_some_and(|reason| reason <= Reason::Disk)
    }

    /// Returns whether a replica may move to make the cluster more even. In an urgent plan, that only
    /// changes where the copies go.
    pub(super) fn may_even_out(&self, partition: usize, from: usize) -> bool {
        let placed = &self.partitions[partition];
        let is_movable = match self.is_urgent() {
            true => !placed.before.contains(&from),
            false => placed.moves_for == Some(Reason::Leaders),
        };

        is_movable && self.brokers[from].is_open()
    }

    /// Returns the racks of a partition if one of its replicas moves.
    pub(super) fn racks_after(&self, partition: usize, from: usize, to: usize) -> usize {
        let replicas = &self.partitions[partition].now;
        let rack = |broker: &usize| self.brokers[if *broker == from { to } else { *broker }].rack;
        let is_first = |position: &usize| {
            replicas[..*position].iter().all(|other| rack(other) != rack(&replicas[*position]))
        };

        (0..replicas.len()).filter(is_first).count()
    }

    pub(super) fn racks(&self, partition: usize) -> usize {
        self.racks_after(partition, usize::MAX, usize::MAX)
    }

    /// Returns whether a broker can take a replica over without the partition losing a rack.
    pub(super) fn keeps_racks(&self, partition: usize, from: usize, to: usize) -> bool {
        !self.partitions[partition].now.contains(&to)
            && self.racks_after(partition, from, to) >= self.racks(partition)
    }

    /// Moves a replica.
    pub(super) fn relocate(&mut self, partition: usize, from: usize, to: usize, reason: Reason) {
        self.discount(partition);
        let placed = &mut self.partitions[partition];
        placed.now.iter_mut().filter(|broker| **broker == from).for_each(|broker| *broker = to);
        placed.reason = placed.reason.min(reason);

        self.first_reason = Some(self.first_reason.map_or(reason, |first| first.min(reason)));
        self.count(partition);
    }

    /// Makes a follower the preferred leader.
    pub(super) fn promote(&mut self, partition: usize, follower: usize) {
        self.discount(partition);
        let replicas = &mut self.partitions[partition].now;
        let position = replicas.iter().position(|broker| *broker == follower);
        replicas.swap(0, position.expect("a follower is a replica"));

        self.count(partition);
    }

    /// Returns the move of a partition, if its replicas have changed.
    pub(super) fn planned_move(&self, partition: usize) -> Option<PlannedMove> {
        let Placed { log, bytes, before, now, reason, .. } = &self.partitions[partition];
        let ids = |places: &[usize]| places.iter().map(|place| self.brokers[*place].id).collect();
        let is_copied = now.iter().any(|broker| !before.contains(broker));

        (is_copied || now.first() != before.first()).then(|| PlannedMove {
            log: *log,
            from: ids(before),
            to: ids(now),
            bytes: *bytes,
            reason: if is_copied { *reason } else { Reason::Leaders },
        })
    }

    /// Returns the place of a broker. One that was not listed is no longer in the cluster.
    pub(super) fn place(&mut self, id: BrokerId) -> usize {
        if !self.places.contains_key(&id) {
            self.add_broker(id, self.brokers.len(), Standing::Leaving(Reason::Heal), None);
        }
        self.places[&id]
    }

    fn add_broker(
        &mut self,
        id: BrokerId,
        rack: usize,
        standing: Standing,
        disk: Option<DiskUsage>,
    ) {
        self.places.insert(id, self.brokers.len());
        self.brokers.push(Load {
            id,
            rack,
            standing,
            disk,
            largest_replica_bytes: u64::MAX,
            before: Totals::default(),
            now: Totals::default(),
            by_topic: BTreeMap::new(),
            by_size: BTreeSet::new(),
            led: BTreeSet::new(),
        });
    }

    fn count(&mut self, partition: usize) {
        let Placed { topic, bytes, now, .. } = &self.partitions[partition];

        for (position, broker) in now.iter().enumerate() {
            let load = &mut self.brokers[*broker];
            load.now.add(*bytes, position == 0);
            load.by_topic.entry(*topic).or_default().add(*bytes, position == 0);
            load.by_size.insert((*bytes, partition));
            load.led.extend((position == 0).then_some((*topic, partition)));
        }
    }

    fn discount(&mut self, partition: usize) {
        let Placed { topic, bytes, now, .. } = &self.partitions[partition];

        for (position, broker) in now.iter().enumerate() {
            let load = &mut self.brokers[*broker];
            load.now.remove(*bytes, position == 0);
            load.by_topic.entry(*topic).or_default().remove(*bytes, position == 0);
            load.by_size.remove(&(*bytes, partition));
            load.led.remove(&(*topic, partition));
        }
    }
}

impl Load {
    pub(super) fn is_open(&self) -> bool {
        self.standing == Standing::Open
    }

    pub(super) fn within(&self, scope: Scope) -> Totals {
        scope.map_or(self.now, |topic| self.by_topic.get(&topic).copied().unwrap_or_default())
    }

    pub(super) fn replicas_of(&self, topic: usize) -> usize {
        self.within(Some(topic)).replicas
    }
}

impl Placed {
    pub(super) fn may_move_for(&self, reason: Reason) -> bool {
        self.moves_for.is_some_and(|least_urgent| reason <= least_urgent)
    }
}
