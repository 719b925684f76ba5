//! Committed offsets: they are committed, fetched, deleted, and expire, whatever protocol the
//! members of their group use (Kafka's `OffsetMetadataManager`).
//!
//! The rules that depend on members are decided by the group: whether a commit is allowed, and
//! which topics are in use.

mod clamp;
mod commit;
mod delete;
mod expiry;
mod fetch;
mod pending;
mod records;
mod txn_commit;

#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use pending::PendingOffsets;
use quipu_protocol::ids::ProducerId;

use super::records::Id;
use crate::coordinator::uncommitted::Uncommitted;

pub use clamp::OffsetClamp;
pub(crate) use commit::commit;
pub(crate) use delete::{InUse, delete, forget_missing, remove_all};
pub(crate) use expiry::{Since, expire};
pub(crate) use fetch::{fetched, hide_unstable};
pub(crate) use records::{Committed, offset_removed, read_committed};
pub(crate) use txn_commit::{as_commit, as_txn_response};

/// The committed offsets of one group by topic and partition.
pub(crate) type ByTopic = BTreeMap<String, BTreeMap<i32, Committed>>;

/// The committed offsets of all groups of a shard. They are hard state: only records change them.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Offsets {
    committed: BTreeMap<Id, ByTopic>,
    /// The offsets that were committed in transactions that have not ended.
    pending: PendingOffsets,
    /// The offsets before the records that the log has not committed yet, by group, topic and
    /// partition.
    pub(crate) uncommitted: Uncommitted<(Id, String, i32), Option<Committed>>,
}

impl Offsets {
    /// Returns the committed offsets of a group, or `None` if it has none.
    pub(crate) fn of(&self, group: &str) -> Option<&ByTopic> {
        self.committed.get(group)
    }

    /// Returns the offsets of a group as of the log's high watermark, or `None` if they are not
    /// known.
    pub(crate) fn at_high_watermark(&self, group: &str) -> Option<Cow<'_, ByTopic>> {
        let first = (Id::from(group), String::new(), i32::MIN);
        let changed = self.uncommitted.committed_values(&first, |(of, ..)| **of == *group)?;
        let mut offsets = self.of(group).map_or_else(Cow::default, Cow::Borrowed);

        for ((_, topic, partition), before) in changed {
            let by_topic = offsets.to_mut();
            let partitions = by_topic.entry(topic.clone()).or_default();
            match before {
                Some(before) => partitions.insert(*partition, before.clone()),
                None => partitions.remove(partition),
            };

            if partitions.is_empty() {
                by_topic.remove(topic);
            }
        }

        Some(offsets)
    }

    /// Returns whether every record that has changed an offset of a group is committed in the log.
    pub(crate) fn is_settled(&self, group: &str) -> bool {
        let first = (Id::from(group), String::new(), i32::MIN);
        self.uncommitted.has_none(&first, |(of, ..)| **of == *group)
    }

    /// Returns the groups that have committed or pending offsets in a topic.
    pub(crate) fn groups_with<'a>(&'a self, topic: &'a str) -> BTreeSet<&'a Id> {
        let committed =
            self.committed.iter().filter(move |(_, offsets)| offsets.contains_key(topic));
        committed.map(|(group, _)| group).chain(self.pending.groups_with(topic)).collect()
    }

    /// Returns the partitions in which a group has committed or pending offsets.
    pub(crate) fn places(&self, group: &str) -> BTreeSet<(&str, i32)> {
        let committed = self.of(group).into_iter().flatten();
        let committed =
            committed.flat_map(|(topic, of)| of.keys().map(|index| (topic.as_str(), *index)));
        committed.chain(self.pending.places(group)).collect()
    }

    /// Returns whether a group has any offset, committed or pending.
    pub(crate) fn has_any(&self, group: &str) -> bool {
        self.committed.contains_key(group) || self.pending.has_group(group)
    }

    /// Returns the pending offsets.
    pub(crate) fn pending(&self) -> &PendingOffsets {
        &self.pending
    }

    /// Stores a committed offset. It replaces the pending ones, which are older.
    pub(crate) fn insert(
        &mut self,
        group: &Id,
        topic: String,
        partition: i32,
        committed: Committed,
    ) {
        self.pending.forget(group, &topic, partition);
        self.replace(group, topic, partition, committed);
    }

    fn replace(&mut self, group: &Id, topic: String, partition: i32, committed: Committed) {
        let offsets = self.committed.entry(group.clone()).or_default();
        let before = offsets.entry(topic.clone()).or_default().insert(partition, committed);

        self.uncommitted.change((group.clone(), topic, partition), || before);
    }

    /// Stores an offset that takes effect when the producer's transaction is committed.
    pub(crate) fn insert_pending(
        &mut self,
        producer: ProducerId,
        group: &Id,
        topic: String,
        partition: i32,
        committed: Committed,
    ) {
        self.pending.insert(producer, group, (topic, partition), committed);
    }

    /// Ends the transaction of a producer. Returns the groups whose pending offsets were committed
    /// or dropped.
    pub(crate) fn end_transaction(&mut self, producer: ProducerId, is_committed: bool) -> Vec<Id> {
        let mut groups = Vec::new();
        for (group, offsets) in self.pending.take(producer) {
            for ((topic, partition), newest) in offsets.into_iter().filter(|_| is_committed) {
                self.pending.forget_before(&group, &topic, partition, newest.number);
                self.replace(&group, topic, partition, newest.value);
            }
            groups.push(group);
        }

        groups
    }

    /// Removes a committed offset, if it exists. Compaction may have removed it before its
    /// tombstone (KAFKA-17306). The pending offsets of the partition are removed too.
    pub(crate) fn remove(&mut self, group: &str, topic: &str, partition: i32) {
        self.pending.forget(group, topic, partition);
        let Some(offsets) = self.committed.get_mut(group) else { return };
        if let Some(partitions) = offsets.get_mut(topic) {
            let before = partitions.remove(&partition);
            self.uncommitted.change((group.into(), topic.into(), partition), || before);
            if partitions.is_empty() {
                offsets.remove(topic);
            }
        }

        if offsets.is_empty() {
            self.committed.remove(group);
        }
    }
}
