//! T5 and T7: a restore from the bucket as it is, into an empty disk that is then opened.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use quipu_client::TopicPartition;
use quipu_protocol::ids::LogId;
use quipu_protocol::record::{Batch, Records};
use quipu_protocol::time::{Instant, Timestamp};
use quipu_remote::restore::error::RestoreError;
use quipu_remote::restore::journal::Journal;
use quipu_remote::restore::report::{LostRange, RestoreReport};
use quipu_remote::restore::take_over::PendingTakeOver;
use quipu_remote::restore::target::{NewDirectory, Target};
use quipu_remote::restore::{Restore, RestoreOptions};
use quipu_storage::ops::{Recovered, StoreOp};
use quipu_storage::remote::store::RemoteError;
use quipu_storage::{FreshIdentity, Store, StoreOptions};

use super::catalog::Catalog;
use crate::batch::Written;
use crate::bucket::SimBucket;
use crate::claims::Verdict;
use crate::coverage::sometimes;
use crate::disk::SimDisk;
use crate::history::{COMPACTED, History, change};
use crate::log_model;

/// The result of a restore.
pub(crate) struct Restored {
    pub(crate) logs: BTreeMap<TopicPartition, RestoredLog>,
    pub(crate) report: RestoreReport,
    pub(crate) disk: SimDisk,
    /// What a start finds on the disk.
    found: Recovered,
}

/// A partition after a restore.
pub(crate) struct RestoredLog {
    pub(crate) id: LogId,
    /// The offsets that come from the old cluster.
    pub(crate) offsets: Range<i64>,
    /// The batches on the disk.
    pub(super) written: Vec<Written>,
    batches: Vec<Batch>,
}

/// A data directory that remembers what it is given.
#[derive(Default)]
struct Recorder {
    directory: Option<NewDirectory<SimDisk>>,
    journal: Vec<u8>,
    ids: BTreeMap<TopicPartition, LogId>,
    batches: BTreeMap<LogId, Vec<Batch>>,
}

impl Target for Recorder {
    fn run(&mut self, ops: Vec<StoreOp>) -> Result<(), RestoreError> {
        for op in &ops {
            match op {
                StoreOp::Create { log, name, .. } => {
                    self.ids.insert(TopicPartition::new(name.as_str(), log.partition), *log);
                }
                StoreOp::Append { log, batches, .. } => {
                    self.batches.entry(*log).or_default().extend(batches.iter().cloned());
                }
                _ => {}
            }
        }
        self.directory.as_mut().expect("it is open").run(ops)
    }

    fn note(&mut self, entry: &[u8]) -> Result<(), RestoreError> {
        self.journal.extend(entry);
        Ok(())
    }
}

impl Restored {
    /// Restores a cluster, and cuts the power of the new machine: at the end, and perhaps after so many
    /// changes of its disk. Returns `None` if the bucket has no manifest yet.
    pub(crate) fn from(
        bucket: &SimBucket,
        options: RestoreOptions,
        crash_after: Option<u64>,
    ) -> Result<Option<Restored>, String> {
        let now = options.now;
        let restore =
            match take_over(bucket, &options).and_then(|()| Restore::plan(bucket, options)) {
                Err(RestoreError::NoCluster | RestoreError::NoManifest) => return Ok(None),
                planned => planned.map_err(|why| why.to_string())?,
            };

        let disk = SimDisk::new(crash_after.unwrap_or(0));
        let directory = Some(NewDirectory::new(open(&disk, now)?.0));
        let mut target = Recorder { directory, ..Recorder::default() };
        crash_after.into_iter().for_each(|changes| disk.crash_after(changes));

        let mut written = restore.write(&mut target, &mut |_| {});
        if disk.is_down() {
            sometimes("restore: continued after a crash");
            target.directory = None;
            disk.lose_power();

            let (store, found) = open(&disk, now)?;
            let journal = Journal::read(&target.journal).ok_or("its journal has no plan")?;
            target.directory = Some(NewDirectory::new(store));
            written = Restore::resume(bucket, journal, found.logs)
                .and_then(|it| it.write(&mut target, &mut |_| {}));
        }

        let report = written.map_err(|why| why.to_string())?;
        let Recorder { directory, ids, mut batches, .. } = target;
        drop(directory);
        disk.calm();
        disk.lose_power();
        let (_, found) = open(&disk.fork(), now)?;

        let files = disk.paths();
        let mut logs = BTreeMap::new();
        for partition in &report.partitions {
            let of = TopicPartition::new(partition.topic.as_str(), partition.partition);
            let Some((offsets, id)) = partition.offsets.as_ref().zip(ids.get(&of)) else {
                continue;
            };

            let log = RestoredLog {
                id: *id,
                offsets: offsets.start.0..offsets.end.0,
                written: log_model::on_disk(&disk, &files, *id),
                batches: batches.remove(id).unwrap_or_default(),
            };
            logs.insert(of, log);
        }
        Ok(Some(Restored { logs, report, disk, found }))
    }

    /// Returns whether the restore lacks records of an object that a fault has removed.
    pub(crate) fn lacks_lost_object(&self, catalog: &Catalog) -> bool {
        let segments: Vec<_> =
            catalog.lost.iter().flat_map(|key| catalog.bucket.segments_in(key)).collect();

        self.report.partitions.iter().any(|it| {
            let log = self.logs.get(&TopicPartition::new(it.topic.as_str(), it.partition));
            let mut own = segments.iter().filter(|(of, _)| log.is_some_and(|log| log.id == *of));

            own.any(|(_, name)| {
                it.lost.iter().any(|lost| (name.id.base..name.end).contains(&lost.offsets.start))
            })
        })
    }

    /// Checks T5.
    pub(crate) fn has_prefixes(&self, catalog: &Catalog) -> Verdict {
        for it in &self.report.partitions {
            let of = TopicPartition::new(it.topic.as_str(), it.partition);
            let Some(log) = self.logs.get(&of) else { continue };

            // Only the damage of the last replica may leave a gap.
            let is_skipped = |lost: &LostRange| matches!(lost.why, RemoteError::Unavailable(_));
            let may_lack = catalog.impaired.contains(&log.id);

            if !it.lost.iter().all(|lost| is_skipped(lost) && may_lack) {
                return Err(format!("{of} lacks {:?}", it.lost));
            }

            self.is_prefix(catalog, log, &it.lost)
                .map_err(|why| format!("{of} after a restore: {why}"))?;
        }
        Ok(())
    }

    /// Checks T7, once the final reader has read the compacted topic. Returns `None` if there is none.
    pub(crate) fn has_newest_values(&self, history: &History) -> Option<Verdict> {
        let mut verdict = None;
        let compacted = history.logs.iter().filter(|(of, _)| &*of.topic == COMPACTED);

        for (of, read) in compacted.filter(|(of, _)| !history.is_impaired(of)) {
            let Some(log) = self.logs.get(of).filter(|_| read.unreadable.is_none()) else {
                continue;
            };
            let start = read.start.max(log.offsets.start);

            let changes = read.records.iter().map(|(offset, number, _)| (*offset, change(*number)));
            let expected =
                live(changes.map(|(offset, (key, deletes))| (key, offset, deletes)), start);

            let records = log.batches.iter().flat_map(|it| Records::read_all(it, usize::MAX));
            let records = records.flatten().map(|it| (it.key, it.offset.0, it.value.is_none()));
            let restored = live(records, start);

            if let Some(offset) = expected.symmetric_difference(&restored).next() {
                let only = if restored.contains(offset) { "restored" } else { "old" };
                return Some(Err(format!(
                    "{of}: offset {offset} counts only in the {only} cluster"
                )));
            }
            verdict = Some(Ok(()));
        }
        verdict
    }

    pub(super) fn is_prefix(
        &self,
        catalog: &Catalog,
        log: &RestoredLog,
        lost: &[LostRange],
    ) -> Verdict {
        let Range { start, end } = log.offsets;
        let found = self.found.logs.iter().find(|found| found.log == log.id);

        // A log has no files until it is written.
        if found.map_or(end > 0, |found| found.start.0 != start || found.end.0 < end) {
            let found = found.map(|found| (found.start, found.end));
            return Err(format!("it should have {start} to {end}, but a start finds {found:?}"));
        }
        if catalog.newest.log(log.id).is_some_and(|remote| remote.start.0 < start) {
            return Err(format!("it starts at {start}, which the cluster has not reached"));
        }

        let commits = |it: &&Written| it.marker_record.is_some_and(|marker| marker.commits);
        if let Some(marker) = log.written.iter().filter(commits).find(|it| it.base >= end) {
            return Err(format!("it has a commit marker of its own: {marker:?}"));
        }

        let Some(committed) = catalog.committed.get(&log.id) else { return Ok(()) };
        let mut from = start;
        for LostRange { offsets, .. } in lost {
            committed.are(&log.written, from, offsets.start.0)?;
            from = offsets.end.0;
        }
        committed.are(&log.written, from, committed.lost_from(&log.written).unwrap_or(end))
    }
}

/// Takes a bucket over in which nothing happens, if the options ask for that.
fn take_over(bucket: &SimBucket, options: &RestoreOptions) -> Result<(), RestoreError> {
    if !options.takes_over {
        return Ok(());
    }

    let mut pending = PendingTakeOver::begin(bucket, options)?;
    let mut now = Instant::default();
    while let Some(lifetime_ms) = pending.advance(bucket, || now)? {
        now = now.after_ms(lifetime_ms);
    }
    Ok(())
}

/// Returns the offsets from `start` on that have the newest value of a key that is not deleted.
fn live<K: Ord>(changes: impl Iterator<Item = (K, i64, bool)>, start: i64) -> BTreeSet<i64> {
    let newest: BTreeMap<K, Option<i64>> =
        changes.map(|(key, offset, deletes)| (key, (!deletes).then_some(offset))).collect();

    newest.into_values().flatten().filter(|offset| *offset >= start).collect()
}

fn open(disk: &SimDisk, now: Timestamp) -> Result<(Store<SimDisk>, Recovered), String> {
    let fresh = FreshIdentity {
        cluster_id: None,
        new_cluster_id: "cmVzdG9yZWQtY2x1c3Rlcg".into(),
        node_id: 1,
        directory_id: [1; 16],
    };

    Store::open(disk.clone(), StoreOptions::default(), &fresh, now).map_err(|why| why.to_string())
}
