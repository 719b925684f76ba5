//! Holders: for a partition without an eligible leader, the data directory that last had all
//! committed records.
//!
//! A broker that starts with another data directory, for example because a volume is not mounted,
//! loses its place in every partition. If it was the last eligible replica of a partition, no
//! replica may lead it any more. The records are still in the old directory. When the broker comes
//! back with that directory, it is eligible again, without an unclean election.

use quipu_protocol::ids::{BrokerId, LogId};

use crate::cluster::image::MetadataImage;
use crate::cluster::partition::{PartitionChange, PartitionState};
use crate::cluster::records::MetadataRecord;
use crate::cluster::registered_broker::{DirectoryId, Holder};

impl MetadataImage {
    /// Records the holder when the last eligible replica loses its place, and removes it once a
    /// replica is eligible again.
    ///
    /// The broker's previous registration is still in the image at that point, because a batch
    /// lists the partition changes before the new registration. A replica that has lost only its
    /// last records is kept as the last known leader, not as a holder.
    pub(super) fn keep_holder(
        &mut self,
        log: LogId,
        before: &PartitionState,
        after: &PartitionState,
    ) {
        if has_eligible(after) || !after.last_known_elr.is_empty() {
            self.holders.remove(&log);
            return;
        }

        let last = before.leader.or(before.isr.first().copied()).or(before.elr.first().copied());
        let holder = last.and_then(|broker| {
            let registration = self.brokers.get(&broker)?;
            Some(Holder {
                broker,
                directory: registration.directory?,
                mark: self.newest_mark(broker)?,
            })
        });

        if let Some(holder) = holder {
            self.holders.insert(log, holder);
        }
    }

    /// Returns the records that make a broker eligible again for the partitions whose holder is
    /// this directory. An out-of-date copy of the directory does not count: it lacks the mark that
    /// was recorded.
    pub fn returned(
        &self,
        broker: BrokerId,
        directory: DirectoryId,
        runs: &[u64],
    ) -> Vec<MetadataRecord> {
        let back = self.holders.iter().filter(|(log, holder)| {
            let replica =
                self.partition(**log).is_some_and(|state| state.replicas.contains(&broker));
            replica
                && (holder.broker, holder.directory) == (broker, directory)
                && runs.contains(&holder.mark)
        });

        let eligible = PartitionChange { elr: Some(vec![broker]), ..PartitionChange::default() };

        back.map(|(log, _)| MetadataRecord::partition_changed(*log, eligible.clone())).collect()
    }
}

fn has_eligible(state: &PartitionState) -> bool {
    state.leader.is_some() || !state.isr.is_empty() || !state.elr.is_empty()
}
