//! A restore: the data directory of a new single broker, from the objects of a cluster alone.
//!
//! It reads the newest manifest, decides where each log ends so that no transaction is there in part,
//! and writes the logs and then the metadata. It reaches the store and the disk only through their
//! traits.

mod cuts;
pub mod error;
mod log_copy;
pub mod report;
mod source;
pub mod target;

use std::collections::BTreeMap;

use crate::cluster::image::Topic;
use crate::cluster::remote::remote_log::{Purpose, RemoteLog};
use crate::cluster::topic_names::CLUSTER_METADATA;
use crate::config::remote::compaction_lag_ms;
use crate::config::{BrokerConfig, TopicConfig};
use crate::ids::{BrokerId, LogId, Offset};
use crate::quorum::ElectionState;
use crate::restore::cuts::Cut;
use crate::restore::error::RestoreError;
use crate::restore::log_copy::LogCopy;
use crate::restore::report::{RestoreReport, RestoredPartition};
use crate::restore::source::Source;
use crate::restore::target::{FIRST_POSITION, Target};
use crate::storage::ops::StoreOp;
use crate::storage::remote::keys::Owner;
use crate::storage::remote::owner;
use crate::storage::remote::store::ObjectStore;
use crate::time::Timestamp;

/// What an operator has asked for.
#[derive(Clone, Copy, Debug)]
pub struct RestoreOptions {
    /// The id of the new broker.
    pub broker: BrokerId,
    /// The time after which records are left out.
    pub until: Option<Timestamp>,
    /// The number of the manifest, if it is not the newest.
    pub manifest: Option<Offset>,
    /// Whether the old cluster is fenced, and the new one goes on in its prefix.
    pub takes_over: bool,
    /// The time now.
    pub now: Timestamp,
}

/// A restore that knows what it will write.
pub struct Restore<'a> {
    options: RestoreOptions,
    source: Source<'a>,
    /// The new owner of the prefix, after a take-over.
    successor: Option<Owner>,
    cuts: BTreeMap<LogId, Cut>,
    report: RestoreReport,
}

impl<'a> Restore<'a> {
    /// Reads the manifest and the indexes of the newest objects. A take-over fences the old cluster
    /// here; nothing else writes to the store.
    ///
    /// # Errors
    /// The prefix has no readable manifest, or the store has failed.
    pub fn plan(
        store: &'a dyn ObjectStore,
        options: RestoreOptions,
    ) -> Result<Restore<'a>, RestoreError> {
        let mut source = Source::open(store, options.manifest)?;
        let mut successor = None;

        // The old cluster may delete objects of any manifest but the newest one before the fence.
        if options.takes_over {
            successor = Some(owner::take_over(store, source.owner)?);
            source = Source::open(store, options.manifest)?;
        }

        let (cuts, partial_transactions) = cuts::decide(&mut source, options.until)?;
        let report = RestoreReport {
            cluster_id: source.image.cluster_id().map(str::to_owned),
            written_at: source.head.written_at,
            interval_ms: source.head.interval_ms,
            damaged_manifests: std::mem::take(&mut source.damaged_manifests),
            partial_transactions,
            ..RestoreReport::default()
        };
        Ok(Restore { options, source, successor, cuts, report })
    }

    /// Returns about how many bytes will be downloaded.
    pub fn bytes(&self) -> u64 {
        let of_log = |(log, cut): (&LogId, &Cut)| {
            let remote = self.source.image.remote().log(*log)?;
            let below = |offset| remote.segments.bytes_below(offset);

            Some(below(cut.end).saturating_sub(below(self.local_start(remote, cut))))
        };

        self.cuts.iter().filter_map(of_log).sum()
    }

    /// Downloads the records and writes the data directory. `progress` gets the bytes of each
    /// object. The caller must keep a broker from starting on a directory that is not finished.
    ///
    /// # Errors
    /// The store or the disk has failed. Missing and damaged objects are in the report instead.
    pub fn write(
        mut self,
        target: &mut dyn Target,
        progress: &mut dyn FnMut(u64),
    ) -> Result<RestoreReport, RestoreError> {
        let old = self.source.image.clone();
        let mut kept = Vec::new();

        for topic in old.restored_topics() {
            for partition in 0..topic.partitions.len() as i32 {
                let log = LogId { topic: topic.id, partition };
                let remote = old.remote().log(log);

                let common_end = self.write_log(topic, log, remote, target, progress)?;
                kept.extend(remote.map(|remote| (log, remote.restored_to(common_end))));
            }
        }

        let mut image = old.restored(self.options.broker, self.options.now);
        if let Some(owner) = self.successor {
            image.take_over(owner, kept);
        }

        let log = LogId::METADATA;
        let (at, epoch) = FIRST_POSITION;
        let election = ElectionState { epoch, ..ElectionState::default() };
        target.run(vec![
            StoreOp::Election { state: election.encode().into() },
            target::create(log, CLUSTER_METADATA, 4096),
            StoreOp::Snapshot { log, at, epoch, bytes: image.encode().into() },
            StoreOp::Restart { log, at, epoch: Some(epoch) },
        ])?;
        target.run(vec![StoreOp::Checkpoint { clean: true }])?;

        Ok(self.report)
    }

    /// Returns the offset up to which the old objects say the same as the restored log.
    fn write_log(
        &mut self,
        topic: &Topic,
        log: LogId,
        remote: Option<&RemoteLog>,
        target: &mut dyn Target,
        progress: &mut dyn FnMut(u64),
    ) -> Result<Offset, RestoreError> {
        let mut restored = RestoredPartition::empty(&topic.name, log.partition);
        let Some((remote, cut)) = remote.zip(self.cuts.get(&log)) else {
            self.report.partitions.push(restored);
            return Ok(Offset(0));
        };

        let from = self.local_start(remote, cut);
        let mut copy = LogCopy::new(topic, log, from..cut.end, self.options.now);
        restored.lost = copy.download(&mut self.source, target, progress)?;

        let end_of = |name: &str, partition| {
            let topic = self.source.image.topic(name)?.id;
            Some(self.cuts.get(&LogId { topic, partition }).map_or(Offset(0), |cut| cut.end))
        };
        let ending = copy.finish(target, end_of)?;

        self.report.aborted_transactions += ending.aborted.len();
        self.report.lowered_offsets += ending.lowered_offsets;

        let start = if from > remote.start { remote.start } else { ending.start };
        restored.offsets = Some(start.min(cut.end)..cut.end);
        restored.left_out = (remote.end - cut.end).unsigned_abs();
        restored.is_compacted_later = self.is_compacted_later(topic, remote, cut);
        self.report.partitions.push(restored);

        Ok(ending.aborted.into_iter().fold(cut.end, Offset::min))
    }

    /// Returns whether records after the chosen time may have replaced earlier ones in the objects.
    fn is_compacted_later(&self, topic: &Topic, remote: &RemoteLog, cut: &Cut) -> bool {
        let Some(until) = self.options.until.filter(|_| cut.end < remote.end) else { return false };
        let compacted_from =
            until.0.saturating_add(compaction_lag_ms(self.source.head.interval_ms));
        let mut needed = remote.segments.after(remote.start).take_while(|it| it.id.base < cut.end);

        TopicConfig::resolve(&BrokerConfig::default(), &topic.configs).compacts
            && needed.any(|segment| segment.uploaded_at.0 > compacted_from)
    }

    /// Returns the first offset to download. A take-over leaves the old records of a tiered partition
    /// where they are.
    fn local_start(&self, remote: &RemoteLog, cut: &Cut) -> Offset {
        match remote.purpose {
            Purpose::Tier if self.options.takes_over => {
                remote.restored_to(cut.settled_below).end.max(remote.start)
            }
            Purpose::Tier | Purpose::Copy => remote.start,
        }
    }
}
