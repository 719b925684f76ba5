//! The compaction watermark of a partition: the offset below which every replica has compacted its
//! log. Tombstones and transaction markers are removed only below it, where no replica has a record
//! left that they delete or decide.
//!
//! In-sync replicas report how far their compacted logs are durable, and the active controller
//! raises the watermark in the metadata. A replica that is out of sync holds it back, unless its
//! broker stays away for `quipu.cleaner.replica.timeout.ms`. The watermark then passes it together
//! with a new leader epoch, so the replica cannot fetch again before it has learned that its log is
//! outdated.

use std::collections::BTreeMap;

use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId, Offset, TopicId};
use quipu_protocol::time::Instant;
use serde::{Deserialize, Serialize};

use crate::cluster::image::MetadataImage;
use crate::cluster::partition::{PartitionChange, PartitionState};
use crate::cluster::records::MetadataRecord;
use crate::cluster::view::ControllerView;

/// A replica's report of how far it has compacted its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompactedLog {
    /// The partition.
    pub log: LogId,
    /// The leader epoch in which the replica is in sync.
    pub epoch: LeaderEpoch,
    /// The offset below which the log is compacted or deleted, also after a crash.
    pub below: Offset,
}

/// The reports that the active controller has received. Replicas repeat them, so the next
/// controller needs none of it.
#[derive(Debug, Default)]
pub struct CompactionReports(BTreeMap<LogId, PartitionReports>);

#[derive(Debug, Default)]
struct PartitionReports {
    /// The newest report of each replica, with the run of its broker.
    newest: BTreeMap<BrokerId, (u64, CompactedLog)>,
    /// Since when each replica that is away has held the watermark back.
    away_since: BTreeMap<BrokerId, Instant>,
}

/// The decision to raise a watermark.
#[derive(Debug, PartialEq, Eq)]
pub struct Raise {
    /// The records. They must be decided together.
    pub records: Vec<MetadataRecord>,
    /// The replicas that were away for too long. They may have to copy the log anew.
    pub left_behind: Vec<BrokerId>,
}

impl CompactionReports {
    /// Notes the report of a broker in one of its runs. Returns the decision if the watermark
    /// rises.
    pub fn report(
        &mut self,
        view: &ControllerView<'_>,
        now: Instant,
        broker: BrokerId,
        run: u64,
        report: CompactedLog,
    ) -> Option<Raise> {
        let log = report.log;
        let state = view.image.partition(log)?;
        let watermark = view.image.compaction_watermark(log);
        if report.below <= watermark || !counts(view.image, state, broker, run, &report) {
            return None;
        }

        let reports = self.0.entry(log).or_default();
        reports.newest.insert(broker, (run, report));
        reports.note_who_is_away(view.image, state, now);

        let timeout_ms = view.config.cleaner.replica_timeout_ms;
        let is_awaited = |since: &Instant| now < since.after_ms(timeout_ms);
        let below = reports.lowest(view.image, state).filter(|below| *below > watermark)?;
        if reports.away_since.values().any(is_awaited) {
            return None;
        }

        // A replica that is still away holds the watermark back again: a new leader epoch for each
        // compaction would disturb clients.
        let left_behind: Vec<BrokerId> =
            std::mem::take(&mut reports.away_since).into_keys().collect();
        let mut records = vec![MetadataRecord::CompactionWatermarkRaised { log, below }];
        if !left_behind.is_empty() {
            let change =
                PartitionChange { leader: Some(state.leader), ..PartitionChange::default() };
            records.push(MetadataRecord::partition_changed(log, change));
        }
        Some(Raise { records, left_behind })
    }

    /// Forgets the partitions of a deleted topic.
    pub fn forget(&mut self, topic: TopicId) {
        self.0.extract_if(LogId::all_of(topic), |_, _| true).for_each(drop);
    }
}

impl PartitionReports {
    /// Updates the replicas that are away. One that may be elected without an unclean election
    /// never is.
    fn note_who_is_away(&mut self, image: &MetadataImage, state: &PartitionState, now: Instant) {
        let away = state
            .replicas
            .iter()
            .filter(|broker| !state.may_lead(**broker) && !image.is_active(**broker));
        let since =
            |broker: &BrokerId| (*broker, self.away_since.get(broker).copied().unwrap_or(now));
        self.away_since = away.map(since).collect();
    }

    /// Returns the offset below which all replicas that are not away have compacted, if all of them
    /// have reported it.
    fn lowest(&self, image: &MetadataImage, state: &PartitionState) -> Option<Offset> {
        let reported = |broker: &BrokerId| {
            let (run, report) = self.newest.get(broker)?;
            counts(image, state, *broker, *run, report).then_some(report.below)
        };
        let present = state.replicas.iter().filter(|broker| !self.away_since.contains_key(broker));
        present.map(reported).min().flatten()
    }
}

/// Returns whether a report still describes a replica. Its log may be another one after a restart,
/// in a new leader epoch, and while it is out of sync.
fn counts(
    image: &MetadataImage,
    state: &PartitionState,
    broker: BrokerId,
    run: u64,
    report: &CompactedLog,
) -> bool {
    let is_registered = image.brokers().get(&broker).is_some_and(|known| known.incarnation == run);
    is_registered && report.epoch == state.leader_epoch && state.isr.contains(&broker)
}

impl MetadataImage {
    /// Returns the offset below which every replica of a partition has compacted its log. It is 0
    /// before the first compaction, and again after an unclean election.
    pub fn compaction_watermark(&self, log: LogId) -> Offset {
        self.compaction_watermarks.get(&log).copied().unwrap_or_default()
    }

    /// Returns whether an unclean election after `epoch` has taken the watermark back, and it has
    /// not risen since. It is not known then which tombstones and markers a log from before the
    /// election has missed.
    pub fn has_lost_watermark_since(&self, log: LogId, epoch: LeaderEpoch) -> bool {
        self.compaction_watermarks.get(&log) == Some(&Offset(0))
            && self.unclean_election(log) > Some(epoch)
    }

    pub(super) fn compaction_watermark_raised(&mut self, log: LogId, below: Offset) {
        if self.partition(log).is_some() {
            self.compaction_watermarks.insert(log, below);
        }
    }
}

#[cfg(test)]
mod tests;
