//! The replicas on this broker, with a count of the visits to them. The simulator takes it as the
//! work of a step.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::{Index, RangeBounds};

use quipu_protocol::ids::LogId;

/// A map by log that counts each lookup, and each entry that an iterator passes.
pub(crate) struct ReplicaMap<R> {
    replicas: BTreeMap<LogId, R>,
    visits: Cell<u64>,
}

impl<R> ReplicaMap<R> {
    pub(crate) fn new() -> ReplicaMap<R> {
        ReplicaMap { replicas: BTreeMap::new(), visits: Cell::new(0) }
    }

    pub(crate) fn visits(&self) -> u64 {
        self.visits.get()
    }

    pub(crate) fn len(&self) -> usize {
        self.replicas.len()
    }

    pub(crate) fn contains_key(&self, log: &LogId) -> bool {
        self.get(log).is_some()
    }

    pub(crate) fn get(&self, log: &LogId) -> Option<&R> {
        count(&self.visits);
        self.replicas.get(log)
    }

    pub(crate) fn get_mut(&mut self, log: &LogId) -> Option<&mut R> {
        count(&self.visits);
        self.replicas.get_mut(log)
    }

    pub(crate) fn insert(&mut self, log: LogId, replica: R) {
        self.replicas.insert(log, replica);
    }

    pub(crate) fn remove(&mut self, log: &LogId) -> Option<R> {
        self.replicas.remove(log)
    }

    pub(crate) fn range(
        &self,
        logs: impl RangeBounds<LogId>,
    ) -> impl Iterator<Item = (&LogId, &R)> {
        self.replicas.range(logs).inspect(|_| count(&self.visits))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&LogId, &R)> {
        self.replicas.iter().inspect(|_| count(&self.visits))
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (&LogId, &mut R)> {
        self.replicas.iter_mut().inspect(|_| count(&self.visits))
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &LogId> {
        self.iter().map(|(log, _)| log)
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &R> {
        self.iter().map(|(_, replica)| replica)
    }
}

impl<R> Index<&LogId> for ReplicaMap<R> {
    type Output = R;

    fn index(&self, log: &LogId) -> &R {
        self.get(log).expect("a replica that is on this broker")
    }
}

fn count(visits: &Cell<u64>) {
    visits.set(visits.get() + 1);
}
