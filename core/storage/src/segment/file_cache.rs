//! A cache of open segment files, and of indexes read from disk.

use std::collections::BTreeMap;
use std::sync::{Arc, RwLock};

use quipu_protocol::ids::{LogId, Offset};

use crate::locks::write;

/// One state of one segment. A segment that is truncated, or created again at the same offset, gets
/// another `generation`, so that a file or index which a slow reader caches late is never used for
/// the current segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SegmentKey {
    pub(crate) log: LogId,
    pub(crate) base: Offset,
    pub(crate) generation: u64,
}

impl SegmentKey {
    /// Returns the entries of a map that belong to the segments of one log.
    pub(crate) fn of_log<V>(
        map: &BTreeMap<SegmentKey, V>,
        log: LogId,
    ) -> impl Iterator<Item = (&SegmentKey, &V)> {
        let first = SegmentKey { log, base: Offset(i64::MIN), generation: 0 };
        map.range(first..).take_while(move |(key, _)| key.log == log)
    }
}

/// A cache that drops the least recently used entries when their total cost exceeds its capacity.
/// Clones share it.
#[derive(Clone)]
pub(crate) struct Cache<V> {
    shared: Arc<RwLock<Held<V>>>,
}

struct Held<V> {
    room: usize,
    cost: usize,
    tick: u64,
    by_key: BTreeMap<SegmentKey, Entry<V>>,
    /// The keys by `queued_at`. Only an eviction brings it up to date, so that a hit is cheap.
    by_age: BTreeMap<u64, SegmentKey>,
}

struct Entry<V> {
    value: V,
    cost: usize,
    used_at: u64,
    queued_at: u64,
}

impl<V: Clone> Cache<V> {
    /// Creates an empty cache for entries with a total cost of `room`.
    pub(crate) fn new(room: usize) -> Cache<V> {
        let held =
            Held { room, cost: 0, tick: 0, by_key: BTreeMap::new(), by_age: BTreeMap::new() };
        Cache { shared: Arc::new(RwLock::new(held)) }
    }

    /// Returns the value of this key and marks it as the most recently used.
    pub(crate) fn get(&self, key: &SegmentKey) -> Option<V> {
        let held = &mut *write(&self.shared);
        let entry = held.by_key.get_mut(key)?;

        held.tick += 1;
        entry.used_at = held.tick;
        Some(entry.value.clone())
    }

    /// Adds a value, and drops the least recently used ones while the total cost is too high.
    pub(crate) fn put(&self, key: SegmentKey, value: V, cost: usize) {
        let mut held = write(&self.shared);
        held.put(key, value, cost);
        while held.cost > held.room && held.by_age.len() > 1 {
            held.evict_or_requeue();
        }
    }

    /// Drops one entry.
    pub(crate) fn forget(&self, key: &SegmentKey) {
        write(&self.shared).drop_key(key);
    }

    /// Drops all entries.
    pub(crate) fn forget_all(&self) {
        let mut held = write(&self.shared);
        (held.cost, held.by_key, held.by_age) = (0, BTreeMap::new(), BTreeMap::new());
    }

    /// Drops all entries of one log.
    pub(crate) fn forget_log(&self, log: LogId) {
        let mut held = write(&self.shared);
        let keys: Vec<SegmentKey> =
            SegmentKey::of_log(&held.by_key, log).map(|(key, _)| *key).collect();
        keys.iter().for_each(|key| held.drop_key(key));
    }
}

impl<V> Held<V> {
    fn put(&mut self, key: SegmentKey, value: V, cost: usize) {
        self.drop_key(&key);
        self.tick += 1;
        self.cost += cost;
        self.by_age.insert(self.tick, key);
        self.by_key.insert(key, Entry { value, cost, used_at: self.tick, queued_at: self.tick });
    }

    /// Drops the first entry of the queue, unless it was used after it was queued.
    fn evict_or_requeue(&mut self) {
        let Some((_, key)) = self.by_age.pop_first() else { return };

        match self.by_key.get_mut(&key) {
            Some(entry) if entry.used_at > entry.queued_at => {
                entry.queued_at = entry.used_at;
                self.by_age.insert(entry.used_at, key);
            }
            _ => self.drop_key(&key),
        }
    }

    fn drop_key(&mut self, key: &SegmentKey) {
        if let Some(entry) = self.by_key.remove(key) {
            self.by_age.remove(&entry.queued_at);
            self.cost -= entry.cost;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(n: i64) -> SegmentKey {
        SegmentKey { log: LogId::METADATA, base: Offset(n), generation: 0 }
    }

    #[test]
    fn what_was_not_used_for_longest_goes_first_and_the_cost_stays_within_the_room() {
        let cache = Cache::new(3);
        (0..3).for_each(|n| cache.put(key(n), n, 1));
        assert_eq!(cache.get(&key(0)), Some(0));
        cache.put(key(3), 3, 1);
        assert_eq!(
            (cache.get(&key(1)), cache.get(&key(0)), cache.get(&key(3))),
            (None, Some(0), Some(3))
        );
        cache.put(key(4), 4, 100);
        assert_eq!((cache.get(&key(4)), cache.get(&key(3))), (Some(4), None), "one is always kept");
        cache.forget(&key(4));
        assert_eq!(write(&cache.shared).cost, 0);
    }

    #[test]
    fn a_log_is_forgotten_whole_and_no_other() {
        let cache = Cache::new(9);
        let other = SegmentKey {
            log: LogId { partition: 1, ..LogId::METADATA },
            base: Offset(0),
            generation: 0,
        };

        (0..3).for_each(|n| cache.put(key(n), n, 1));
        cache.put(other, 7, 1);
        cache.forget_log(LogId::METADATA);
        assert_eq!(
            (cache.get(&key(0)), cache.get(&other), write(&cache.shared).cost),
            (None, Some(7), 1)
        );
    }
}
