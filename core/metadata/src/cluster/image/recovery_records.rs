//! Applies the records that say that the cluster goes on without some of its history.

use quipu_base::topic_names::TRANSACTION_STATE;
use quipu_protocol::ids::{LeaderEpoch, LogId};

use super::MetadataImage;

impl MetadataImage {
    pub(super) fn raise_leader_epochs(&mut self, epoch: LeaderEpoch) {
        self.safeguards.first_leader_epoch = epoch;
        self.doubt_producers();

        for partition in self.topics.values_mut().flat_map(|topic| &mut topic.partitions) {
            partition.leader_epoch = epoch;
            partition.partition_epoch += 1;
        }
    }

    pub(super) fn skip_leader_epochs(&mut self, epoch: LeaderEpoch) {
        self.safeguards.skipped_to = epoch;
        self.doubt_producers();
    }

    pub(super) fn leader_doubted(&mut self, log: LogId) {
        if let Some(epoch) = self.partition(log).map(|state| state.leader_epoch) {
            self.safeguards.doubted_leaders.insert(log, epoch);
            self.may_have_lost_records(log);
        }
    }

    /// Notes that a partition may have lost committed records.
    pub(super) fn may_have_lost_records(&mut self, log: LogId) {
        if self.names.get(TRANSACTION_STATE) == Some(&log.topic) {
            self.doubt_producers();
        }
    }

    fn doubt_producers(&mut self) {
        self.safeguards.doubted_producers_end = self.next_producer_id;
    }
}
