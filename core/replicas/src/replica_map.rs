//! The replicas on this broker, with a count of the visits to them. The simulator takes it as the
//! work of a step.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::{Index, RangeBounds};

use quipu_protocol::ids::LogId;

use crate::replica::Replica;

/// A map by log that counts each lookup, and each entry that an iterator passes.
#[derive(Default)]
pub(crate) struct ReplicaMap {
    replicas: BTreeMap<LogId, Replica>,
    visits: Cell<u64>,
}

impl ReplicaMap {
    pub(crate) fn visits(&self) -> u64 {
        self.visits.get()
    }

    pub(crate) fn len(&self) -> usize {
        self.replicas.len()
    }

    pub(crate) fn contains_key(&self, log: &LogId) -> bool {
        self.get(log).is_some()
    }

    pub(crate) fn get(&self, log: &LogId) -> Option<&Replica> {
        count(&self.visits);
        self.replicas.get(log)
    }

    pub(crate) fn get_mut(&mut self, log: &LogId) -> Option<&mut Replica> {
        count(&self.visits);
        self.replicas.get_mut(log)
    }

    pub(crate) fn insert(&mut self, log: LogId, replica: Replica) {
        self.replicas.insert(log, replica);
    }

    pub(crate) fn remove(&mut self, log: &LogId) -> Option<Replica> {
        self.replicas.remove(log)
    }

    pub(crate) fn range(
        &self,
        logs: impl RangeBounds<LogId>,
    ) -> impl Iterator<Item = (&LogId, &Replica)> {
        self.replicas.range(logs).inspect(|_| count(&self.visits))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&LogId, &Replica)> {
        self.replicas.iter().inspect(|_| count(&self.visits))
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (&LogId, &mut Replica)> {
        self.replicas.iter_mut().inspect(|_| count(&self.visits))
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &Replica> {
        self.iter().map(|(_, replica)| replica)
    }
}

impl Index<&LogId> for ReplicaMap {
    type Output = Replica;

    fn index(&self, log: &LogId) -> &Replica {
        self.get(log).expect("a replica that is on this broker")
    }
}

fn count(visits: &Cell<u64>) {
    visits.set(visits.get() + 1);
}
