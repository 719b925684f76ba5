//! Appending: the batches that a log receives during a round are written with one vectored write.

use std::sync::Arc;

use bytes::Bytes;
use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::record::Batch;
use quipu_protocol::record::batch::PREFIX_BYTES;

use crate::disk::{Disk, DiskError, DiskResult};
use crate::error::ReadError;
use crate::error::{LogDirFailure, StoreError};
use crate::files::journal_frames::SegmentWrite;
use crate::files::names;
use crate::locks::{read, write};
use crate::options::MAX_BATCHES;
use crate::segment::file_cache::SegmentKey;
use crate::segment::log_state::{LogState, Segment};
use crate::writer::gaps::end_of_last_gap;
use crate::writer::log_writer::LogWriter;
use crate::writer::store::Store;

/// The largest number of bytes in one write, unless a single operation has more.
const MAX_BYTES: usize = 8 << 20;

impl<D: Disk> Store<D> {
    /// Creates a log in memory whose directory will have this name. Its files are created with the
    /// first batch, because ten thousand partitions may be created at once and few of them used.
    pub(crate) fn create(&mut self, log: LogId, dir: &str, interval: u32) {
        assert!(!self.logs.contains_key(&log), "the log {log:?} is created twice");
        let generation = self.next_generation();
        let state = LogState::empty(dir, Offset(0), interval, generation);
        let writer = LogWriter::new(self.shared.put(log, state), Offset(0));
        self.logs.insert(log, LogWriter { has_no_files: true, ..writer });
    }

    /// Creates the directory and the first segment file of a log, if they do not exist yet.
    pub(crate) fn make_files(&mut self, log: LogId) -> Result<(), StoreError> {
        if !self.writer(log).has_no_files {
            return Ok(());
        }

        self.set_strays_aside(log)?;

        let view = read(&self.writer(log).state).view(log, 0);
        let disk = self.shared.disk.clone();
        let made =
            disk.create_dir(&view.dir).and_then(|()| self.create_segment(&view.dir, view.key.base));
        let file = self.or_full(log, made)?;

        if let Some((at, epoch)) = self.writer(log).known_at {
            // The entry of this file becomes durable together with that of the first segment.
            let marked = disk.create(&names::known(&view.dir, at, epoch));
            self.or_full(log, marked)?;
        }

        self.writer(log).has_no_files = false;
        self.round.dirs.insert(String::new());
        self.new_file(view.key, view.dir, file);
        Ok(())
    }

    fn new_file(&mut self, key: SegmentKey, dir: Arc<str>, file: D::File) {
        self.shared.files.put(key, file.clone(), 1);
        self.round.dirs.insert(dir.to_string());
        self.round.segments_written.insert(key, (file, dir));
    }

    /// Ends the active segment of a log, and adds any batches to the first write of the next one.
    pub(crate) fn append_to_new_segment(
        &mut self,
        log: LogId,
        batches: Vec<Batch>,
    ) -> Result<(), StoreError> {
        self.check_usable(log)?;
        self.flush(log)?;
        let rolled = self.roll(log);
        self.or_full(log, rolled)?;
        if batches.is_empty() { Ok(()) } else { self.append(log, batches) }
    }

    /// Adds batches to the next write of a log.
    pub(crate) fn append(&mut self, log: LogId, batches: Vec<Batch>) -> Result<(), StoreError> {
        self.check_usable(log)?;
        assert!(!batches.is_empty(), "an append to {log:?} has no batches");

        let at_once = self.batches_at_once();
        let pending = self.round.pending.entry(log).or_default();
        pending.bytes += batches.iter().map(Batch::size).sum::<usize>();
        if pending.batches.is_empty() {
            pending.batches = batches;
        } else {
            pending.batches.extend(batches);
        }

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
    pub(crate) fn roll(&mut self, log: LogId) -> DiskResult<()> {
        let generation = self.next_generation();
        let state = Arc::clone(&self.writer(log).state);
        let (dir, base) = {
            let state = read(&state);
            let active = state.segments.last().expect("a log has a segment");
            if active.span.bytes == 0 {
                return Ok(());
            }
            (Arc::clone(&state.dir), state.end)
        };

        let file = self.create_segment(&dir, base)?;
        self.new_file(SegmentKey { log, base, generation }, dir, file);
        let mut state = write(&state);
        if let Some(indexes) = &mut state.active().loaded {
            indexes.note_peak();
        }
        state.segments.push(Segment::empty(base, generation));
        Ok(())
    }

    /// Writes the pending batches of every log.
    pub(crate) fn flush_all(&mut self) -> Result<(), LogDirFailure> {
        // The gap bounds of several logs share one sync.
        if self.round.pending.len() > 1 {
            self.allow_all_gaps(self.pending_gaps())?;
        }

        while let Some(&log) = self.round.pending.keys().next() {
            let done = self.flush(log);
            self.round.record(done)?;
        }
        Ok(())
    }

    /// Writes the pending batches of a log.
    pub(crate) fn flush(&mut self, log: LogId) -> Result<(), StoreError> {
        let Some(pending) = self.round.pending.remove(&log) else { return Ok(()) };
        self.check_usable(log)?;

        let writer = self.writer(log);
        let state = Arc::clone(&writer.state);
        if writer.has_no_files || !is_active_loaded(&read(&state)) {
            self.make_files(log)?;
            self.load_active(log)?;
        }

        let (view, gap_end) = {
            let state = read(&state);
            let gap_end = end_of_last_gap(log, &state, &pending.batches);
            (state.view(log, state.segments.len() - 1), gap_end)
        };
        if let Some(gap_end) = gap_end {
            self.allow_gaps(log, gap_end)?;
            self.sync_gap_bounds(&view.dir)?;
        }
        if self.round.segments_written.len() >= self.options.max_open_files {
            self.sync_round()?;
        }

        let file = self.shared.file(&view);
        let file = self.or_full(log, file)?;
        self.unsynced.count_appended(pending.bytes);

        let position = view.span.bytes;
        for chunk in pending.batches.chunks(self.batches_at_once()) {
            let at = read(&state).segments.last().expect("a log has a segment").span.bytes;
            let parts = parts(chunk);
            let written = self.shared.disk.write_at(&file, at, &parts);

            if written.as_ref().is_err_and(DiskError::is_shortage) {
                // A part of the batches may have been written.
                self.shared.disk.set_len(&file, at)?;
                self.round.segments_written.insert(view.key, (file.clone(), Arc::clone(&view.dir)));
            }

            self.or_full(log, written)?;
            self.round.writes.push(SegmentWrite { key: view.key, position: at, parts });
            self.writer(log).note_appended(chunk);
            self.round.moved.push(log);
        }

        assert!(position < read(&state).segments.last().expect("a log has a segment").span.bytes);
        self.round.segments_written.insert(view.key, (file, view.dir));
        Ok(())
    }

    /// Loads the indexes of the active segment into memory, so that entries can be added.
    pub(crate) fn load_active(&mut self, log: LogId) -> Result<(), StoreError> {
        let state = Arc::clone(&self.writer(log).state);
        let view = {
            let state = read(&state);
            if is_active_loaded(&state) {
                return Ok(());
            }
            state.view(log, state.segments.len() - 1)
        };

        match self.shared.whole_indexes(&view) {
            Ok(indexes) => write(&state).active().loaded = Some(Box::new((*indexes).clone())),
            Err(ReadError::Io(e)) => return self.or_full(log, Err(e)),
            Err(damage) => return Err(self.take_offline(log, damage.to_string())),
        }

        self.shared.indexes.forget(&view.key);
        Ok(())
    }
}

fn is_active_loaded(state: &LogState) -> bool {
    state.segments.last().expect("a log has a segment").loaded.is_some()
}

/// Returns the parts of a vectored write: for each batch the prefix with its offset and epoch, and
/// the rest as it arrived. All prefixes share one buffer.
fn parts(batches: &[Batch]) -> Vec<Bytes> {
    let mut prefixes = Vec::with_capacity(batches.len() * PREFIX_BYTES);
    batches.iter().for_each(|batch| prefixes.extend_from_slice(&batch.prefix()));
    let mut prefixes = Bytes::from(prefixes);
    let mut parts = Vec::with_capacity(batches.len() * 2);

    for batch in batches {
        parts.push(prefixes.split_to(PREFIX_BYTES));
        parts.push(batch.rest());
    }
    parts
}
