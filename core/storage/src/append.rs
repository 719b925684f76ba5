//! Appending: the batches that a log receives during a round are written with one vectored write.

use std::sync::Arc;

use bytes::Bytes;
use quipu_protocol::ids::{LeaderEpoch, LogId, Offset};
use quipu_protocol::record::Batch;
use quipu_protocol::record::batch::PREFIX_BYTES;

use crate::aborted::aborted_by;
use crate::disk::{Disk, DiskError, DiskResult};
use crate::file_cache::SegmentKey;
use crate::journal_frames::Write;
use crate::names::{self, FileKind};
use crate::ops::{EpochStart, LogFailure};
use crate::recovery_point::Witness;
use crate::shared_state::{LogState, Segment, read, write};
use crate::store::{Lane, Store, Trouble};

/// The largest number of batches in one write, whatever the options say. A batch has two parts, and
/// one system call takes at most 1024 parts.
pub(crate) const MAX_BATCHES: usize = 500;
/// The largest number of bytes in one write, unless a single operation has more.
const MAX_BYTES: usize = 8 << 20;

/// The batches that will be appended to a log with the next write.
#[derive(Default)]
pub(crate) struct Pending {
    batches: Vec<Batch>,
    bytes: usize,
}

impl<D: Disk> Store<D> {
    /// Creates a log in memory. Its files are created with the first batch, because ten thousand
    /// partitions may be created at once and few of them used.
    pub(crate) fn create(&mut self, log: LogId, name: &str, interval: u32) {
        self.create_in(log, &names::log_dir(log, name), interval);
    }

    /// Creates a log in memory whose directory will have this name.
    pub(crate) fn create_in(&mut self, log: LogId, dir: &str, interval: u32) {
        assert!(!self.logs.contains_key(&log), "the log {log:?} is created twice");
        let birth = self.next_birth();
        let state = LogState::empty(dir, Offset(0), interval, birth);
        let lane = Lane {
            state: self.shelf.put(log, state),
            missing: true,
            reach: 0,
            last: None,
            point_end: Offset(0),
            written: false,
            epochs_changed: false,
            producers: Default::default(),
            producer_files: Vec::new(),
            snapshot: None,
            damaged: None,
            known_at: None,
            rebirth: None,
            fills_to: None,
        };
        self.logs.insert(log, lane);
    }

    /// Creates the directory and the first segment file of a log, if they do not exist yet.
    pub(crate) fn make_files(&mut self, log: LogId) -> Result<(), Trouble> {
        if !self.lane(log).missing {
            return Ok(());
        }
        let view = read(&self.lane(log).state).view(log, 0);
        let disk = self.shelf.disk.clone();
        let made = disk.create_dir(&view.dir).and_then(|()| disk.create(&view.path(FileKind::Log)));
        let file = self.or_full(log, made)?;
        if let Some(at) = self.lane(log).known_at {
            // The entry of this file becomes durable together with that of the first segment.
            let marked = disk.create(&names::known(&view.dir, at));
            self.or_full(log, marked)?;
        }
        self.lane(log).missing = false;
        self.round.dirs.insert(String::new());
        self.new_file(view.key, view.dir, file);
        Ok(())
    }

    fn new_file(&mut self, key: SegmentKey, dir: Arc<str>, file: D::File) {
        self.shelf.files.put(key, file.clone(), 1);
        self.round.dirs.insert(dir.to_string());
        self.round.touched.insert(key, (file, dir));
    }

    /// Returns the result of a disk operation. If disk space or file descriptors ran out, the error
    /// concerns this log only.
    pub(crate) fn or_full<T>(&mut self, log: LogId, result: DiskResult<T>) -> Result<T, Trouble> {
        match result {
            Err(e) if e.is_shortage() => Err(self.full(log, &e)),
            other => Ok(other?),
        }
    }

    pub(crate) fn append(
        &mut self,
        log: LogId,
        batches: Vec<Batch>,
        roll: bool,
    ) -> Result<(), Trouble> {
        self.check_usable(log)?;
        assert!(!batches.is_empty(), "an append to {log:?} has no batches");
        if roll {
            self.flush(log)?;
            self.roll(log)?;
        }
        let at_once = self.batches_at_once();
        let pending = self.round.pending.entry(log).or_default();
        pending.bytes += batches.iter().map(Batch::size).sum::<usize>();
        pending.batches.extend(batches);
        if pending.bytes >= MAX_BYTES || pending.batches.len() >= at_once {
            self.flush(log)
        } else {
            Ok(())
        }
    }

    fn batches_at_once(&self) -> usize {
        self.options.batches_at_once.clamp(1, MAX_BATCHES)
    }

    /// Starts a new segment where the log ends, even if the first batch will begin later. A missing
    /// segment is therefore never taken for a gap.
    fn roll(&mut self, log: LogId) -> Result<(), Trouble> {
        let birth = self.next_birth();
        let state = Arc::clone(&self.lane(log).state);
        let (dir, base) = {
            let state = read(&state);
            let active = state.segments.last().expect("a log has a segment");
            if active.span.bytes == 0 {
                return Ok(());
            }
            (Arc::clone(&state.dir), state.end)
        };
        let drawn = self.draw_back(log);
        self.or_full(log, drawn)?;
        let made = self.shelf.disk.create(&names::file(&dir, base, FileKind::Log));
        let file = self.or_full(log, made)?;
        self.new_file(SegmentKey { log, base, birth }, dir, file);
        let mut state = write(&state);
        if let Some(indexes) = &mut state.active().loaded {
            indexes.note_peak();
        }
        state.segments.push(Segment::empty(base, birth));
        Ok(())
    }

    /// Writes the pending batches of every log.
    pub(crate) fn flush_all(&mut self) -> Result<(), Trouble> {
        let logs: Vec<LogId> = self.round.pending.keys().copied().collect();
        for log in logs {
            let done = self.flush(log);
            self.settle(done).map_err(Trouble::Dead)?;
        }
        Ok(())
    }

    /// Writes the pending batches of a log.
    pub(crate) fn flush(&mut self, log: LogId) -> Result<(), Trouble> {
        let Some(pending) = self.round.pending.remove(&log) else { return Ok(()) };
        self.check_usable(log)?;
        self.make_files(log)?;
        self.load_active(log)?;
        let state = Arc::clone(&self.lane(log).state);
        let (view, end, epoch) = {
            let state = read(&state);
            let epoch = state.epochs.last().map_or(LeaderEpoch(-1), |last| last.epoch);
            (state.view(log, state.segments.len() - 1), state.end, epoch)
        };
        if has_gap(log, (end, epoch), &pending.batches) {
            self.mark_compacted(log)?;
        }
        if self.round.touched.len() >= self.options.max_open_files {
            self.sync_round()?;
        }
        let file = self.shelf.file(&view);
        let file = self.or_full(log, file)?;
        self.early.bytes += pending.bytes;
        let position = view.span.bytes;
        self.reach_ahead(log, &file, position, pending.bytes as u64)?;
        for chunk in pending.batches.chunks(self.batches_at_once()) {
            let at = read(&state).segments.last().expect("a log has a segment").span.bytes;
            let parts = parts(chunk);
            let written = self.shelf.disk.write_at(&file, at, &parts);
            if written.as_ref().is_err_and(DiskError::is_shortage) {
                self.shelf.disk.set_len(&file, at)?;
                self.lane(log).reach = 0;
                self.round.touched.insert(view.key, (file.clone(), Arc::clone(&view.dir)));
            }
            self.or_full(log, written)?;
            self.round.writes.push(Write { key: view.key, position: at, parts });
            self.note(log, chunk);
        }
        assert!(position < read(&state).segments.last().expect("a log has a segment").span.bytes);
        self.round.touched.insert(view.key, (file, view.dir));
        Ok(())
    }

    /// Marks a log as compacted, so that its offsets may have gaps. The mark is durable with this
    /// round, as the batches are that follow the first gap; whoever removes synced batches must
    /// sync the mark before.
    pub(crate) fn mark_compacted(&mut self, log: LogId) -> Result<(), Trouble> {
        let state = Arc::clone(&self.lane(log).state);
        if read(&state).compacted {
            return Ok(());
        }
        self.make_files(log)?;
        let dir = Arc::clone(&read(&state).dir);
        let made = self.shelf.disk.create(&names::compacted(&dir));
        self.or_full(log, made)?;
        self.round.dirs.insert(dir.to_string());
        write(&state).compacted = true;
        Ok(())
    }

    /// Loads the indexes of the active segment into memory, so that entries can be added.
    pub(crate) fn load_active(&mut self, log: LogId) -> Result<(), Trouble> {
        let state = Arc::clone(&self.lane(log).state);
        let view = {
            let state = read(&state);
            if state.segments.last().expect("a log has a segment").loaded.is_some() {
                return Ok(());
            }
            state.view(log, state.segments.len() - 1)
        };
        match self.shelf.whole_indexes(&view) {
            Ok(indexes) => write(&state).active().loaded = Some(Box::new((*indexes).clone())),
            Err(super::error::ReadError::Io(e)) => return self.or_full(log, Err(e)),
            Err(damage) => return Err(self.take_offline(log, damage.to_string())),
        }
        self.shelf.indexes.forget(&view.key);
        Ok(())
    }

    /// Takes a log offline after damage was found.
    pub(crate) fn take_offline(&mut self, log: LogId, why: String) -> Trouble {
        write(&self.lane(log).state).offline = Some(why.clone());
        Trouble::Log(LogFailure { log, full: false, message: why })
    }

    /// Updates the state of a log after batches were written.
    fn note(&mut self, log: LogId, batches: &[Batch]) {
        let lane = self.logs.get_mut(&log).expect("checked by the caller");
        let mut state = write(&lane.state);
        let interval = state.interval;
        for batch in batches {
            let header = batch.header();
            let active = state.active();
            let position = active.span.bytes;
            let size = batch.size() as u64;
            if position == 0 {
                active.span.first_timestamp = header.max_timestamp;
            }
            active.span.bytes += size;
            active.span.max_timestamp = active.span.max_timestamp.max(header.max_timestamp);
            let indexes = active.loaded.as_mut().expect("loaded before");
            indexes.note(header, (position, size), interval);
            if let Some(aborted) = aborted_by(batch) {
                indexes.note_aborted(aborted);
                let base = active.span.base;
                state.aborted.insert(base);
            }
            lane.last = Some(Witness { base: header.base_offset, position, size, crc: header.crc });
            if header.has_producer() && lane.producers.replay_from.is_none() {
                lane.producers.replay_from = Some(header.base_offset);
            }
            if state.epochs.last().is_none_or(|e| e.epoch < header.leader_epoch) {
                let start = state.end;
                state.epochs.push(EpochStart { epoch: header.leader_epoch, start });
                lane.epochs_changed = true;
            }
            state.end = header.next_offset();
        }
        lane.written = true;
        self.round.moved.push(log);
    }
}

/// Returns true if there is a gap before one of the batches. Panics if they do not follow the end
/// of the log: otherwise two records could have the same offset (KAFKA-3047).
fn has_gap(log: LogId, (mut end, mut epoch): (Offset, LeaderEpoch), batches: &[Batch]) -> bool {
    let mut gap = false;
    for batch in batches {
        let header = batch.header();
        let base = header.base_offset;
        assert!(header.follows(end, epoch), "{log:?} ends at {end}, an append begins at {base}");
        gap |= base != end;
        (end, epoch) = (header.next_offset(), header.leader_epoch);
    }
    gap
}

/// Returns the parts of a vectored write: for each batch the prefix with its offset and epoch, and
/// the rest as it arrived. All prefixes share one buffer.
fn parts(batches: &[Batch]) -> Vec<Bytes> {
    let prefixes: Vec<u8> = batches.iter().flat_map(|b| b.prefix()).collect();
    let prefixes = Bytes::from(prefixes);
    let mut parts = Vec::with_capacity(batches.len() * 2);
    for (i, batch) in batches.iter().enumerate() {
        parts.push(prefixes.slice(i * PREFIX_BYTES..(i + 1) * PREFIX_BYTES));
        parts.push(batch.rest());
    }
    parts
}
