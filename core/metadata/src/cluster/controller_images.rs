//! The controller's metadata: the committed image, and a second one that includes decisions in
//! flight.

use std::collections::{BTreeMap, VecDeque};

use quipu_protocol::ids::{BrokerId, LeaderEpoch, Offset, TopicId};

use crate::cluster::image::MetadataImage;
use crate::cluster::log_comparison::MetadataPosition;
use crate::cluster::records::MetadataRecord;
use crate::cluster::registered_broker::DirectoryId;

/// The committed image, the latest image, and the uncommitted records by which they differ.
#[derive(Debug, Default)]
pub struct Images {
    /// The image of all committed records. Clients see this one.
    committed: MetadataImage,
    /// The same image with the records that are appended but not committed yet. Decisions are made
    /// against this one.
    speculative: MetadataImage,
    /// This broker, until it is a voter or the active controller.
    observer: Option<BrokerId>,
    /// Whether the topics of the draft have no partitions. Only a controller decides about those, so an
    /// observer saves their memory.
    is_outline: bool,
    under_way: VecDeque<Decided>,
    /// The first offset that is not in the committed image, and the epoch of the last record that
    /// is.
    position: (Offset, LeaderEpoch),
    /// The names of the topics that the last committed decision has deleted.
    deleted: BTreeMap<TopicId, String>,
    /// For each broker that is not active, a place in the log since which it has been in no ISR.
    /// After a snapshot, this is the end of the snapshot.
    away_since: BTreeMap<BrokerId, MetadataPosition>,
}

/// The records of one decision, which are appended as one batch.
#[derive(Debug)]
struct Decided {
    end: Offset,
    epoch: LeaderEpoch,
    records: Vec<MetadataRecord>,
}

impl Images {
    /// Returns empty images for this broker.
    pub(crate) fn of(me: BrokerId) -> Images {
        Images { observer: Some(me), ..Images::default() }
    }

    /// Gives the draft its partitions, for good.
    pub(crate) fn complete_draft(&mut self) {
        self.observer = None;
        if self.is_outline {
            self.rebuild_draft();
        }
    }

    /// Returns the image with all records of the log, and with its partitions.
    pub(crate) fn whole_draft(&self) -> MetadataImage {
        let mut draft = self.committed.clone();
        let records = self.under_way.iter().flat_map(|decided| &decided.records);

        records.for_each(|record| draft.apply(record));
        draft
    }

    fn rebuild_draft(&mut self) {
        self.speculative = self.whole_draft();
        self.is_outline = false;
        self.fit_draft_to_role();
    }

    fn fit_draft_to_role(&mut self) {
        let Some(me) = self.observer else { return };
        let voters = self.speculative.voters();

        if voters.contains_key(&me) {
            self.complete_draft();
        } else if !voters.is_empty() && !self.is_outline {
            self.is_outline = true;
            self.speculative.topics.values_mut().for_each(|topic| topic.partitions = Vec::new());
        }
    }

    fn apply_to_draft(&mut self, record: &MetadataRecord) {
        self.speculative.apply(record);

        if self.is_outline
            && let MetadataRecord::TopicCreated { id, .. }
            | MetadataRecord::PartitionsAdded { id, .. } = record
            && let Some(topic) = self.speculative.topics.get_mut(id)
        {
            topic.partitions = Vec::new();
        }
    }

    /// Starts from a snapshot.
    pub fn restore(&mut self, image: MetadataImage, position: (Offset, LeaderEpoch)) {
        assert!(self.under_way.is_empty(), "a snapshot over decisions under way");
        self.committed = image;
        self.rebuild_draft();
        self.position = position;
        self.note_away_in_snapshot();
    }

    /// Replaces the image with a snapshot from another broker. Decisions in flight here are either
    /// in the snapshot or were never committed. Returns the image that was committed here.
    pub fn replace(
        &mut self,
        image: MetadataImage,
        position: (Offset, LeaderEpoch),
    ) -> MetadataImage {
        assert!(position.0 >= self.position.0, "a snapshot of what is known already");
        self.under_way.clear();
        self.position = position;

        let before = std::mem::replace(&mut self.committed, image);
        self.rebuild_draft();
        self.note_away_in_snapshot();
        before
    }

    fn note_away_in_snapshot(&mut self) {
        let (end, epoch) = self.position;
        let away =
            self.committed.brokers().iter().filter(|(_, registration)| !registration.is_active());

        self.away_since = away.map(|(broker, _)| (*broker, (epoch, end))).collect();
    }

    /// Notes a record that was committed at the current position.
    fn note_away(&mut self, record: &MetadataRecord) {
        let (MetadataRecord::BrokerRegistered { broker, .. }
        | MetadataRecord::BrokerFenced { broker, .. }
        | MetadataRecord::BrokerUnfenced { broker, .. }
        | MetadataRecord::BrokerStopping { broker, .. }
        | MetadataRecord::BrokerUnregistered { broker, .. }) = record
        else {
            return;
        };

        let (end, epoch) = self.position;
        if self
            .committed
            .brokers()
            .get(broker)
            .is_some_and(|registration| !registration.is_active())
        {
            self.away_since.entry(*broker).or_insert((epoch, end));
        } else {
            self.away_since.remove(broker);
        }
    }

    /// Returns a place in the committed log since which a broker has been in no ISR, if it is not
    /// active.
    pub fn away_since(&self, broker: BrokerId) -> Option<MetadataPosition> {
        self.away_since.get(&broker).copied()
    }

    /// Applies a committed record that is read back from the log. `next` is the offset after it.
    pub fn replay(&mut self, record: &MetadataRecord, next: Offset, epoch: LeaderEpoch) {
        self.committed.apply(record);
        self.apply_to_draft(record);
        self.fit_draft_to_role();
        self.position = (next, epoch);
        self.note_away(record);
    }

    /// Applies records that were appended to the log and end before `end`, but are not committed
    /// yet.
    pub fn decided(&mut self, records: Vec<MetadataRecord>, end: Offset, epoch: LeaderEpoch) {
        records.iter().for_each(|record| self.apply_to_draft(record));
        self.under_way.push_back(Decided { end, epoch, records });
        self.fit_draft_to_role();
    }

    /// Returns the records that [`Self::commit`] would apply next.
    pub fn next_committed(&self, high: Offset) -> Option<&[MetadataRecord]> {
        self.under_way.front().filter(|next| next.end <= high).map(|next| &*next.records)
    }

    /// Takes the next committed decision, applies it and returns its records.
    pub fn commit(&mut self, high: Offset) -> Option<Vec<MetadataRecord>> {
        let decided = self.under_way.pop_front_if(|d| d.end <= high)?;
        let deleted = decided.records.iter().filter_map(|record| match record {
            MetadataRecord::TopicDeleted { id } => {
                Some((*id, self.committed.topic_by_id(*id)?.name.clone()))
            }
            _ => None,
        });

        self.deleted = deleted.collect();
        decided.records.iter().for_each(|f| self.committed.apply(f));
        self.position = (decided.end, decided.epoch);
        decided.records.iter().for_each(|record| self.note_away(record));
        Some(decided.records)
    }

    /// Returns the name of a topic that the last committed decision has deleted.
    pub fn deleted_name(&self, id: TopicId) -> Option<String> {
        self.deleted.get(&id).cloned()
    }

    /// Drops the decisions beyond `to`, because the log was truncated there.
    pub fn cut(&mut self, to: Offset) {
        self.under_way.retain(|decided| decided.end <= to);
        self.rebuild_draft();
    }

    /// Returns the records that a truncation to this offset would drop.
    pub fn records_beyond(&self, to: Offset) -> impl Iterator<Item = &MetadataRecord> {
        self.under_way
            .iter()
            .filter(move |decided| decided.end > to)
            .flat_map(|decided| &decided.records)
    }

    /// Returns whether a decision in flight removes a voter from the quorum, as far as is known
    /// here.
    pub fn is_losing_vote(&self, voter: BrokerId, directory: DirectoryId) -> bool {
        let votes =
            |voters: &BTreeMap<BrokerId, DirectoryId>| voters.get(&voter) == Some(&directory);
        let voted = |record: &MetadataRecord| match record {
            MetadataRecord::QuorumFormed { voters, .. } => votes(voters),
            _ => false,
        };
        let under_way = || self.under_way.iter().flat_map(|decided| &decided.records).any(voted);
        !votes(self.speculative.voters()) && (votes(self.committed.voters()) || under_way())
    }

    /// Returns the committed image.
    pub fn image(&self) -> &MetadataImage {
        &self.committed
    }

    /// Returns the image that decisions are made against.
    pub fn draft(&self) -> &MetadataImage {
        &self.speculative
    }

    /// Returns the first offset that is not in the committed image, and the epoch of the last
    /// record that is.
    pub fn position(&self) -> (Offset, LeaderEpoch) {
        self.position
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn observer_gets_the_partitions_of_its_draft_with_a_vote() {
        let formed = |ids: &[i32]| MetadataRecord::QuorumFormed {
            cluster_id: "c".into(),
            voters: ids.iter().map(|id| (BrokerId(*id), [1; 16])).collect(),
        };
        let created = |id: u8| MetadataRecord::TopicCreated {
            id: TopicId([id; 16]),
            name: format!("t{id}"),
            replicas: vec![vec![BrokerId(1)]],
            configs: Default::default(),
        };

        let mut images = Images::of(BrokerId(2));
        images.decided(vec![formed(&[1]), created(1)], Offset(2), LeaderEpoch(0));
        images.commit(Offset(2));
        images.decided(vec![created(2)], Offset(3), LeaderEpoch(0));
        assert_eq!((images.image().partition_count(), images.draft().partition_count()), (1, 0));

        images.decided(vec![formed(&[1, 2])], Offset(4), LeaderEpoch(0));
        assert_eq!(images.draft().partition_count(), 2);
    }

    #[test]
    fn truncated_decisions_are_dropped() {
        let mut c = Images::default();
        let record = |next| vec![MetadataRecord::ProducerIdsAllocated { next }];
        (1..=3).for_each(|n| c.decided(record(n * 10), Offset(n), LeaderEpoch(0)));
        assert!(c.commit(Offset(1)).is_some());
        c.cut(Offset(2));
        assert_eq!((c.image().next_producer_id(), c.draft().next_producer_id()), (10, 20));
        c.decided(record(50), Offset(3), LeaderEpoch(1));
        assert_eq!(c.commit(Offset(3)), Some(record(20)));
        assert_eq!(c.commit(Offset(3)), Some(record(50)));
    }

    #[test]
    fn draft_has_uncommitted_decisions_and_image_has_not() {
        let mut c = Images::default();
        c.decided(
            vec![MetadataRecord::ProducerIdsAllocated { next: 10 }],
            Offset(1),
            LeaderEpoch(0),
        );

        c.decided(
            vec![MetadataRecord::ProducerIdsAllocated { next: 20 }],
            Offset(2),
            LeaderEpoch(0),
        );

        assert_eq!((c.image().next_producer_id(), c.draft().next_producer_id()), (0, 20));
        assert!(c.commit(Offset(1)).is_some() && c.commit(Offset(1)).is_none());
        assert_eq!(c.image().next_producer_id(), 10);
        c.cut(Offset(1));
        assert_eq!(c.draft(), c.image());
    }
}
