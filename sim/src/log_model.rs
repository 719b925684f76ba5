//! A model of each broker's logs for the claims: every batch that the broker has ordered to be
//! written, and the offset up to which it has reported them as committed.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use memchr::memmem::Finder;
use quipu_core::broker::Broker;
use quipu_protocol::ids::{LaneId, LogId, WriteSequence};
use quipu_step::interface::{Effect, Note};
use quipu_storage::ops::{Recovered, StoreOp};
use quipu_storage::placement::LogDirState;

use crate::batch::{self, Written};
use crate::disk::{Loss, SimDisk};

/// The beginning of the names of the files with small appends that are not synced to their segments
/// yet.
const JOURNAL: &str = "append-journal-";

/// The logs of one broker.
#[derive(Debug, Default)]
pub struct BrokerModel {
    /// The logs, by id.
    pub logs: BTreeMap<LogId, LogModel>,
    /// The logs whose files were ever damaged, where the damage was confined to one log.
    pub damaged: BTreeSet<LogId>,
    /// The checkpoints in progress, each with the offsets that it guarantees once it is done.
    checkpoints: Vec<(LaneId, WriteSequence, BTreeMap<LogId, i64>)>,
    /// The outdated logs, while `logs` has their copies. A crash brings them back.
    outdated: BTreeMap<LogId, LogModel>,
    /// The copies that are being finished.
    finishing: Vec<(LaneId, WriteSequence, LogId)>,
}

/// The model of one log.
#[derive(Clone, Debug, Default)]
pub struct LogModel {
    /// Its batches in order, including those that retention has removed since the process started.
    pub batches: Vec<Written>,
    /// The number of bytes before each batch.
    before: Vec<u64>,
    /// The name of its directory, once it was looked up.
    dir: OnceCell<String>,
    /// The highest high watermark so far.
    pub committed: i64,
    /// The highest log start offset so far.
    pub start: i64,
    /// True if disk damage hit the middle of the log, or if a truncation would have split a batch.
    /// Some batches may then differ on disk or be missing here.
    pub has_hole: bool,
    /// True if the log was truncated below its committed offset, because a leader's disk had lost
    /// those records. The broker remembers only as many batches of each producer as an ordinary
    /// truncation can remove, and keeps the state it remembers until the log is restarted.
    pub rewound: bool,
    /// The offset below which the broker has compacted the log. Batches may lack records there, or
    /// be missing.
    pub compacted: i64,
    /// The offset below which the recovery point guarantees all records, unless the disk has lost a
    /// write.
    pub vouched: i64,
}

impl LogModel {
    /// Creates a log with these batches, committed up to an offset.
    pub fn of(batches: Vec<Written>, committed: i64) -> LogModel {
        let mut log = LogModel { committed, ..LogModel::default() };
        batches.into_iter().for_each(|batch| log.push(batch));
        log
    }

    /// Returns the offset after the last batch.
    pub fn end(&self) -> i64 {
        self.batches.last().map_or(self.start, |b| b.next)
    }

    /// Returns whether a batch that was written may be `found` on disk now, or missing.
    pub fn may_be(&self, written: &Written, found: Option<&Written>) -> bool {
        let Some(found) = found else { return written.next <= self.compacted };
        found == written || written.next <= self.compacted && found.is_left_of(written)
    }

    fn push(&mut self, batch: Written) {
        let before =
            self.before.last().map_or(0, |b| b + self.batches.last().map_or(0, |b| b.size));
        self.before.push(before);
        self.batches.push(batch);
    }

    /// Returns whether a truncation to this offset would split a batch. That happens only if two
    /// histories share an epoch, after disks have lost data. The disk refuses such a truncation,
    /// and the log goes offline.
    pub fn parts_batch(&self, to: i64) -> bool {
        self.at(to).is_some_and(|batch| batch.base < to)
    }

    fn truncate(&mut self, to: i64) {
        self.has_hole |= self.parts_batch(to);
        self.rewound |= to < self.committed;
        self.compacted = self.compacted.min(to);
        let keep = self.batches.partition_point(|b| b.base < to);
        self.batches.truncate(keep);
        self.before.truncate(keep);
    }

    /// Replaces the log with an empty one at `at`, which may be below the old start. The old
    /// records are no longer expected.
    fn restart(&mut self, at: i64) {
        self.truncate(i64::MIN);
        // A crash may bring the old log back, but no more of it is committed than before.
        (self.start, self.committed, self.vouched) = (at, self.committed.min(at), at);
        (self.has_hole, self.rewound, self.compacted) = (false, false, 0);
    }

    /// Returns the batch that contains an offset.
    pub fn at(&self, offset: i64) -> Option<&Written> {
        let place = self.batches.partition_point(|b| b.next <= offset);
        self.batches.get(place).filter(|b| b.base <= offset)
    }

    /// Returns whether the batch that contains an offset would survive a power loss. If the broker
    /// does not sync its disk, returns whether the batch is written.
    pub fn is_durable(&self, log: LogId, offset: i64, disk: &SimDisk) -> bool {
        if offset < self.compacted {
            return true;
        }
        let place = self.batches.partition_point(|b| b.next <= offset);
        let Some(batch) = self.batches.get(place) else { return false };
        let loss = if log == LogId::METADATA { Loss::Power } else { disk.worst_loss() };
        if let Some(found) = self.dir.get().is_none().then(|| directory(disk, loss, log)).flatten()
        {
            self.dir.set(found).expect("it was empty");
        }
        let Some(dir) = self.dir.get() else { return false };
        let name = format!("{:020}.log", batch.base);
        let Some(file) = disk.floor_after(loss, dir, &name, ".log") else { return false };
        let base = segment_base(&file).expect("a segment's name");
        let first = self.batches.partition_point(|b| b.base < base);
        let at = self.before[place] - self.before[first];
        let bytes = disk.bytes_after(loss, &format!("{dir}/{file}"), at, batch.size as usize);
        bytes.and_then(|bytes| batch::read(&bytes)).as_ref() == Some(batch)
            || log != LogId::METADATA && is_journaled(batch, disk, loss)
    }
}

/// Returns whether the append journal has a batch. A start writes it to its segment again.
fn is_journaled(batch: &Written, disk: &SimDisk, loss: Loss) -> bool {
    let size = batch.size as usize;

    // A batch begins with its base offset and the length of the rest.
    let beginning = [&batch.base.to_be_bytes()[..], &(size as u32 - 12).to_be_bytes()].concat();
    let finder = Finder::new(&beginning);

    disk.search_after(loss, &disk.root_files(JOURNAL), |journal| {
        let is_batch = |bytes: &[u8]| batch::read(bytes).as_ref() == Some(batch);
        finder.find_iter(journal).find(|at| journal.get(*at..at + size).is_some_and(is_batch))
    })
}

impl BrokerModel {
    /// Returns whether a log is a copy that is not finished. A start removes it.
    pub fn is_copy(&self, log: LogId) -> bool {
        self.outdated.contains_key(&log)
    }

    /// Records an effect of the broker. `written` holds the batches that it appends. `flushed`
    /// returns the flushed offset of a log if there are several brokers: a broker may know that
    /// later records are committed, but does not have to keep them.
    pub fn effect(
        &mut self,
        effect: &Effect,
        written: &[Written],
        flushed: impl Fn(LogId) -> Option<i64>,
    ) {
        match effect {
            Effect::Store { op: StoreOp::Checkpoint { .. }, mark, lane } => {
                let ends = self.logs.iter().map(|(id, log)| (*id, log.end())).collect();
                self.checkpoints.push((*lane, *mark, ends));
            }
            Effect::Store { op: StoreOp::FinishCopy { log }, mark, lane } => {
                self.finishing.push((*lane, *mark, *log))
            }
            Effect::Placed { log, dir: None } => self.remove(*log),
            Effect::Store { op, .. } => self.ordered(op, written),
            Effect::Note(Note::Committed { log: id, high }) => {
                let log = self.logs.entry(*id).or_default();
                log.committed = log.committed.max(high.0.min(flushed(*id).unwrap_or(high.0)));
            }
            _ => {}
        }
    }

    /// Records that a lane has completed all operations up to `done`. `kept` tells whether it had
    /// room for the recovery points.
    pub fn stored(&mut self, broker: &Broker, lane: LaneId, done: WriteSequence, kept: bool) {
        let lane_of = |log: LogId| broker.lanes().of_log(broker.placement(log).dir, log);

        for (.., log) in self.finishing.extract_if(.., |(of, mark, _)| *of == lane && *mark <= done)
        {
            self.outdated.retain(|of, _| *of != log || !kept);
        }
        for (.., ends) in
            self.checkpoints.extract_if(.., |(of, mark, _)| *of == lane && *mark <= done)
        {
            for (id, end) in ends.into_iter().filter(|(log, _)| kept && lane_of(*log) == lane) {
                if let Some(log) = self.logs.get_mut(&id) {
                    log.vouched = log.vouched.max(end);
                }
            }
        }
    }

    fn remove(&mut self, log: LogId) {
        self.logs.remove(&log);
        self.outdated.remove(&log);
    }

    fn ordered(&mut self, op: &StoreOp, written: &[Written]) {
        match op {
            StoreOp::Append { log, batches, .. } => {
                let log = self.logs.entry(*log).or_default();
                assert_eq!(written.len(), batches.len(), "what is written is a batch");
                written.iter().for_each(|batch| log.push(*batch));
            }
            StoreOp::Truncate { log, to } => {
                // A checkpoint that is under way does not guarantee the records that follow.
                for end in self.checkpoints.iter_mut().filter_map(|(.., ends)| ends.get_mut(log)) {
                    *end = to.0.min(*end);
                }

                let log = self.logs.entry(*log).or_default();
                log.truncate(to.0);
                log.vouched = log.vouched.min(to.0);
            }
            StoreOp::Restart { log, at, .. } => {
                let log = self.logs.entry(*log).or_default();
                log.restart(at.0);
            }
            StoreOp::Replace { log, with } => {
                let log = self.logs.entry(*log).or_default();
                log.compacted = log.compacted.max(with.end.0);
            }
            StoreOp::Trim { log, start } => {
                let log = self.logs.entry(*log).or_default();
                log.start = log.start.max(start.0);
            }
            StoreOp::Remove { log } | StoreOp::SetAside { log } => self.remove(*log),
            StoreOp::BeginCopy { log } => {
                self.outdated.insert(*log, self.logs.remove(log).unwrap_or_default());
            }
            StoreOp::AbandonCopy { log } => {
                self.logs.insert(*log, self.outdated.remove(log).unwrap_or_default());
            }
            StoreOp::Create { .. }
            | StoreOp::FinishCopy { .. }
            | StoreOp::Producers { .. }
            | StoreOp::Snapshot { .. }
            | StoreOp::Election { .. }
            | StoreOp::Directory { .. }
            | StoreOp::KeepTail { .. }
            | StoreOp::KeepOutdatedTail { .. }
            | StoreOp::Vacate { .. }
            | StoreOp::Place(_)
            | StoreOp::ForgetCrash
            | StoreOp::Remember(..)
            | StoreOp::ListKept
            | StoreOp::ExpireTail { .. }
            | StoreOp::Compacted { .. }
            | StoreOp::HighWatermarks { .. }
            | StoreOp::Tidy { .. }
            | StoreOp::Checkpoint { .. } => {}
        }
    }

    /// Replaces the model with the logs that a start has found, as the checkers read them from the
    /// disk. `alone`: there is no other broker that has to confirm what is committed.
    pub fn started(&mut self, disk: &SimDisk, found: &Recovered, damaged: bool, alone: bool) {
        // Without room, the recovery point of the last life still applies.
        let (files, full) = (disk.paths(), disk.is_full());
        self.checkpoints.clear();
        self.finishing.clear();
        let is_away = |log: &LogId| is_in_offline_dir(found, *log);
        for (id, outdated) in self.outdated.extract_if(.., |log, _| !is_away(log)) {
            // The start has found either of the two logs.
            self.logs.insert(id, LogModel { compacted: outdated.compacted, ..LogModel::default() });
        }
        let mut logs: BTreeMap<LogId, LogModel> =
            self.logs.extract_if(.., |log, _| is_away(log)).collect();
        for log in &found.logs {
            // A damaged disk may hold less than before.
            let damaged = damaged || self.damaged.contains(&log.log);
            let before = self.logs.get(&log.log).filter(|_| !damaged);
            let mut model = LogModel {
                // A start makes everything it finds durable. On a single broker that is as good as
                // committed.
                committed: before.map_or(0, |b| b.committed).max(if alone { log.end.0 } else { 0 }),
                start: log.start.0.max(before.map_or(0, |b| b.start)),
                compacted: self.logs.get(&log.log).map_or(0, |b| b.compacted).min(log.end.0),
                rewound: self.logs.get(&log.log).is_some_and(|b| b.rewound),
                vouched: if full {
                    self.logs.get(&log.log).map_or(0, |b| b.vouched)
                } else {
                    log.end.0
                },
                ..LogModel::default()
            };
            let segments = segments(disk, &files, log.log);
            segments.iter().flat_map(|s| batch::read_all(s)).for_each(|batch| model.push(batch));
            let whole = model.batches.first().is_none_or(|first| first.base <= log.start.0);
            let dense = whole && model.batches.is_sorted_by(|a, b| a.next == b.base);
            let sound = || segments.iter().all(|segment| batch::are_sound(segment));
            model.has_hole = damaged && (model.end() != log.end.0 || !dense || !sound());
            logs.insert(log.log, model);
        }
        self.logs = logs;
    }
}

/// Returns whether a start could not look for a log, because its directory is offline or replaced.
pub fn is_in_offline_dir(found: &Recovered, log: LogId) -> bool {
    let state = found
        .log_dirs
        .as_ref()
        .and_then(|dirs| Some(&dirs.dirs[dirs.placements.get(&log)?.dir.0 as usize].state));
    state.is_some_and(|state| *state != LogDirState::Online)
}

/// Returns the batches of a log on the disk.
pub fn on_disk(disk: &SimDisk, files: &BTreeMap<String, u64>, log: LogId) -> Vec<Written> {
    segments(disk, files, log).iter().flat_map(|segment| batch::read_all(segment)).collect()
}

/// Returns the contents of a log's segments, in order.
pub fn segments(disk: &SimDisk, files: &BTreeMap<String, u64>, log: LogId) -> Vec<Arc<Vec<u8>>> {
    let suffix = format!("-{}-{}", log.partition, log.topic);
    let mut segments: Vec<(i64, &String)> = files
        .keys()
        .filter_map(|path| {
            let (dir, name) = path.split_once('/')?;
            dir.ends_with(&suffix).then(|| segment_base(name)).flatten().map(|base| (base, path))
        })
        .collect();
    segments.sort_unstable();
    segments.into_iter().map(|(_, path)| disk.held(path).unwrap_or_default()).collect()
}

fn directory(disk: &SimDisk, loss: Loss, log: LogId) -> Option<String> {
    let suffix = format!("-{}-{}", log.partition, log.topic);
    disk.names_after(loss, "").into_iter().find(|name| name.ends_with(&suffix))
}

fn segment_base(name: &str) -> Option<i64> {
    name.strip_suffix(".log").filter(|base| base.len() == 20)?.parse().ok()
}
