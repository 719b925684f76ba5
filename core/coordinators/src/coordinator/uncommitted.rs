//! What a shard's state was before its uncommitted records.
//!
//! Records are applied when they are appended, so an answer normally waits until they are
//! committed. With too few in-sync replicas that never happens. Requests that only read use the
//! earlier values instead, as Kafka's coordinators read at their last committed offset.

use std::collections::{BTreeMap, BTreeSet};

use quipu_protocol::ids::Offset;

/// The keys with uncommitted changes, each with its value before the first of them. A key has one
/// entry however often it changes.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Uncommitted<K, V> {
    /// The log end offset when the shard was loaded. Changes below it are not noted.
    loaded_end: Option<Offset>,
    /// The end of the batch whose records are being applied.
    end: Offset,
    high_watermark: Offset,
    changes: BTreeMap<K, Change<V>>,
    /// The keys by the end of their last change.
    by_end: BTreeSet<(Offset, K)>,
}

#[derive(Debug, PartialEq, Eq)]
struct Change<V> {
    before: V,
    first_end: Offset,
    last_end: Offset,
}

impl<K: Ord + Clone, V> Uncommitted<K, V> {
    /// Notes the end of the log: first when the shard is loaded, then before each batch is applied.
    pub(crate) fn appended(&mut self, end: Offset) {
        self.loaded_end.get_or_insert(end);
        self.end = end;
    }

    /// Notes that the last batch changes a key, whose value `before` returns.
    pub(crate) fn change(&mut self, key: K, before: impl FnOnce() -> V) {
        if self.loaded_end.is_none() {
            return;
        }

        let new = || Change { before: before(), first_end: self.end, last_end: self.end };
        let change = self.changes.entry(key.clone()).or_insert_with(new);
        let mut place = (change.last_end, key);
        self.by_end.remove(&place);

        change.last_end = self.end;
        place.0 = self.end;
        self.by_end.insert(place);
    }

    /// Forgets the keys whose changes are all committed.
    pub(crate) fn committed(&mut self, high_watermark: Offset) {
        self.high_watermark = high_watermark;

        while self.by_end.first().is_some_and(|(end, _)| *end <= high_watermark) {
            let (_, key) = self.by_end.pop_first().expect("there is a first one");
            self.changes.remove(&key);
        }
    }

    /// Returns whether it is known that no key from `first` on has an uncommitted change, as long as
    /// `is_wanted` holds.
    pub(crate) fn has_none(&self, first: &K, is_wanted: impl Fn(&K) -> bool) -> bool {
        self.committed_values(first, is_wanted).is_some_and(|values| values.is_empty())
    }

    /// Returns the committed values of the changed keys from `first` on, as long as `is_wanted`
    /// holds. All other keys have their committed value in the shard's state.
    ///
    /// Returns `None` if the values are not known: the loaded log is not committed yet, or only
    /// some changes of a key are. The answer must then wait for the commit.
    pub(crate) fn committed_values(
        &self,
        first: &K,
        is_wanted: impl Fn(&K) -> bool,
    ) -> Option<BTreeMap<&K, &V>> {
        self.loaded_end.filter(|end| *end <= self.high_watermark)?;

        let changes = self.changes.range(first..).take_while(|(key, _)| is_wanted(key));
        changes
            .map(|(key, change)| {
                (self.high_watermark < change.first_end).then_some((key, &change.before))
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(uncommitted: &Uncommitted<u8, char>) -> Option<Vec<(u8, char)>> {
        let values = uncommitted.committed_values(&0, |_| true)?;
        Some(values.into_iter().map(|(key, value)| (*key, *value)).collect())
    }

    #[test]
    fn nothing_is_known_until_the_loaded_log_is_committed() {
        let mut uncommitted = Uncommitted::default();
        uncommitted.change(1, || 'a');
        assert_eq!(values(&uncommitted), None);

        uncommitted.appended(Offset(5));
        uncommitted.committed(Offset(4));
        assert_eq!(values(&uncommitted), None);

        uncommitted.committed(Offset(5));
        assert_eq!(values(&uncommitted), Some(Vec::new()));
    }

    #[test]
    fn key_keeps_its_first_value_until_a_change_is_committed() {
        let mut uncommitted = Uncommitted::default();
        uncommitted.appended(Offset(0));
        for (end, key, before) in [(1, 1, 'a'), (2, 1, 'b'), (3, 2, 'x')] {
            uncommitted.appended(Offset(end));
            uncommitted.change(key, || before);
        }
        assert_eq!(values(&uncommitted), Some(vec![(1, 'a'), (2, 'x')]));

        uncommitted.committed(Offset(1));
        assert_eq!(values(&uncommitted), None, "the value between two changes is not kept");

        uncommitted.committed(Offset(2));
        assert_eq!(values(&uncommitted), Some(vec![(2, 'x')]));

        uncommitted.committed(Offset(3));
        assert!(uncommitted.changes.is_empty() && uncommitted.by_end.is_empty());
    }
}
