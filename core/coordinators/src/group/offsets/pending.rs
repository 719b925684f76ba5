//! Pending offsets: they were committed in a transaction (KIP-98, KIP-447), and take effect when
//! its marker is written (Kafka: `OffsetMetadataManager.pendingTransactionalOffsets`).

use std::collections::{BTreeMap, BTreeSet};

use quipu_protocol::ids::ProducerId;

use super::records::Committed;
use crate::group::records::Id;

/// A partition, by topic name and index.
type TopicPartition = (String, i32);
/// The pending offsets of one producer in one group.
pub(super) type OfProducer = BTreeMap<TopicPartition, Pending>;

/// A pending offset.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Pending {
    /// Its position among all pending offsets of the shard: if several transactions commit an
    /// offset of the same partition, the last one in the log counts, whichever transaction ends
    /// last.
    pub number: u64,
    pub value: Committed,
}

/// The pending offsets of a shard.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct PendingOffsets {
    groups: BTreeMap<Id, BTreeMap<ProducerId, OfProducer>>,
    /// The groups in which each producer has pending offsets.
    producers: BTreeMap<ProducerId, BTreeSet<Id>>,
    last: u64,
}

impl PendingOffsets {
    /// Returns whether a group has pending offsets.
    pub(crate) fn has_group(&self, group: &str) -> bool {
        self.groups.contains_key(group)
    }

    /// Returns whether a partition has a pending offset.
    pub(crate) fn has(&self, group: &str, topic: &str, partition: i32) -> bool {
        let Some(of_group) = self.groups.get(group) else { return false };
        let key = (topic.to_owned(), partition);
        of_group.values().any(|offsets| offsets.contains_key(&key))
    }

    /// Returns the partitions of a group that have pending offsets. A partition may be repeated.
    pub(crate) fn places(&self, group: &str) -> impl Iterator<Item = (&str, i32)> {
        let places =
            self.groups.get(group).into_iter().flat_map(BTreeMap::values).flat_map(BTreeMap::keys);
        places.map(|(topic, index)| (topic.as_str(), *index))
    }

    /// Returns the groups that have pending offsets in a topic.
    pub(crate) fn groups_with<'a>(&'a self, topic: &'a str) -> impl Iterator<Item = &'a Id> {
        let has_topic = move |offsets: &OfProducer| offsets.keys().any(|(name, _)| name == topic);
        self.groups
            .iter()
            .filter(move |(_, all)| all.values().any(has_topic))
            .map(|(group, _)| group)
    }

    pub(super) fn insert(
        &mut self,
        producer: ProducerId,
        group: &Id,
        key: TopicPartition,
        value: Committed,
    ) {
        self.last += 1;
        let offsets = self.groups.entry(group.clone()).or_default().entry(producer).or_default();
        offsets.insert(key, Pending { number: self.last, value });
        self.producers.entry(producer).or_default().insert(group.clone());
    }

    /// Removes and returns the pending offsets of a producer, by group.
    pub(super) fn take(&mut self, producer: ProducerId) -> Vec<(Id, OfProducer)> {
        let groups = self.producers.remove(&producer).unwrap_or_default();
        let taken = groups.into_iter().map(|group| {
            let all = self.groups.get_mut(&group).expect("a group with pending offsets is listed");
            let offsets = all.remove(&producer).unwrap_or_default();
            if all.is_empty() {
                self.groups.remove(&group);
            }
            (group, offsets)
        });

        taken.collect()
    }

    /// Forgets all pending offsets of a partition.
    pub(super) fn forget(&mut self, group: &str, topic: &str, partition: i32) {
        self.forget_before(group, topic, partition, u64::MAX);
    }

    /// Forgets the pending offsets of a partition that are older than the one with this number.
    pub(super) fn forget_before(&mut self, group: &str, topic: &str, partition: i32, number: u64) {
        let Some(all) = self.groups.get_mut(group) else { return };
        let key = (topic.to_owned(), partition);
        all.retain(|producer, offsets| {
            if offsets.get(&key).is_some_and(|pending| pending.number < number) {
                offsets.remove(&key);
            }

            if offsets.is_empty()
                && let Some(groups) = self.producers.get_mut(producer)
            {
                groups.remove(group);
                if groups.is_empty() {
                    self.producers.remove(producer);
                }
            }

            !offsets.is_empty()
        });

        if all.is_empty() {
            self.groups.remove(group);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::Offsets;
    use super::*;
    use quipu_protocol::time::Timestamp;

    const ONE: ProducerId = ProducerId(1);
    const TWO: ProducerId = ProducerId(2);

    fn at(offset: i64) -> Committed {
        let metadata = String::new();
        let committed = Timestamp(1);
        Committed { offset, leader_epoch: -1, metadata, committed, expires: None }
    }

    fn pend(offsets: &mut Offsets, producer: ProducerId, offset: i64) {
        offsets.insert_pending(producer, &"g".into(), "t".into(), 0, at(offset));
    }

    fn committed(offsets: &Offsets) -> Option<i64> {
        Some(offsets.of("g")?["t"][&0].offset)
    }

    #[test]
    fn pending_offset_counts_from_commit_of_its_transaction_on() {
        let mut offsets = Offsets::default();
        pend(&mut offsets, ONE, 5);
        assert_eq!((committed(&offsets), offsets.pending().has("g", "t", 0)), (None, true));
        offsets.end_transaction(ONE, true);
        assert_eq!((committed(&offsets), offsets.pending().has("g", "t", 0)), (Some(5), false));
        pend(&mut offsets, ONE, 6);
        offsets.end_transaction(ONE, false);
        assert_eq!(
            (committed(&offsets), offsets.pending()),
            (Some(5), &PendingOffsets { last: 2, ..Default::default() })
        );
    }

    #[test]
    fn last_offset_in_the_log_counts_whichever_transaction_ends_last() {
        let mut offsets = Offsets::default();
        pend(&mut offsets, ONE, 5);
        pend(&mut offsets, TWO, 6);
        offsets.end_transaction(TWO, true);
        offsets.end_transaction(ONE, true);
        assert_eq!(committed(&offsets), Some(6));
        pend(&mut offsets, ONE, 7);
        offsets.insert(&"g".into(), "t".into(), 0, at(8));
        offsets.end_transaction(ONE, true);
        assert_eq!(committed(&offsets), Some(8));
    }

    #[test]
    fn removed_offset_does_not_come_back_with_its_transaction() {
        let mut offsets = Offsets::default();
        pend(&mut offsets, ONE, 5);
        offsets.remove("g", "t", 0);
        assert_eq!(offsets.end_transaction(ONE, true), []);
        assert!(!offsets.has_any("g"));
    }
}
