//! Writing a compacted segment to a new file.
//!
//! Besides what compaction keeps, a segment keeps the first and the last batch of each leader
//! epoch, without records if need be. All replicas then agree where epochs begin, and a gap between
//! two batches lies within one epoch and one segment: anything else is damage
//! ([`BatchHeader::follows`](quipu_protocol::record::BatchHeader::follows)).

use std::sync::Arc;

use bytes::Bytes;
use quipu_protocol::ids::{LeaderEpoch, Offset};
use quipu_protocol::record::Batch;
use quipu_protocol::time::Timestamp;

use crate::compaction::progress::CleanerError;
use crate::compaction::record_filter::Rest;
use crate::compaction::room::Room;
use crate::disk::{Disk, DiskError, DiskErrorKind};
use crate::files::names;
use crate::ops::SegmentSpan;
use crate::segment::file_cache::SegmentKey;
use crate::segment::index::Indexes;
use crate::segment::transaction_index::aborted_by;

/// The number of bytes that are written at once.
const CHUNK: usize = 1 << 20;

/// A segment that is being written.
pub(super) struct SegmentWriter<D: Disk> {
    disk: D,
    dir: Arc<str>,
    key: SegmentKey,
    interval: u32,
    room: Room,
    file: Option<D::File>,
    /// What is not written yet, and where it belongs.
    pending: Vec<u8>,
    written: u64,
    span: SegmentSpan,
    indexes: Indexes,
    /// The leader epoch of the last batch, and that batch if nothing but its place in the epoch can
    /// keep it.
    epoch: Option<LeaderEpoch>,
    last: Option<Batch>,
    /// Whether anything was removed or changed.
    changed: bool,
}

/// A complete segment.
pub(super) struct Written {
    pub(super) span: SegmentSpan,
    pub(super) indexes: Indexes,
}

impl<D: Disk> SegmentWriter<D> {
    pub(super) fn new(
        disk: D,
        dir: Arc<str>,
        key: SegmentKey,
        interval: u32,
        room: Room,
    ) -> SegmentWriter<D> {
        let span = SegmentSpan {
            base: key.base,
            bytes: 0,
            first_timestamp: Timestamp(-1),
            max_timestamp: Timestamp(-1),
        };

        SegmentWriter {
            disk,
            dir,
            key,
            interval,
            room,
            file: None,
            pending: Vec::new(),
            written: 0,
            span,
            indexes: Indexes::new(key.base),
            epoch: None,
            last: None,
            changed: false,
        }
    }

    /// Returns the name and number of the segment.
    pub(super) fn key(&self) -> SegmentKey {
        self.key
    }

    /// Adds what stays of a batch.
    pub(super) fn add(&mut self, batch: &Batch, rest: Rest) -> Result<(), CleanerError> {
        let header = *batch.header();
        let begins = self.epoch != Some(header.leader_epoch);

        // The batch before this one was the last of its epoch.
        if let Some(last) = self.last.take().filter(|_| begins) {
            self.put(&last)?;
        }

        self.epoch = Some(header.leader_epoch);
        let had_records = header.count > 0;
        match rest {
            Rest::Whole => return self.put(batch),
            Rest::Part(part) => {
                self.changed = true;
                return self.put(&part);
            }
            Rest::Header | Rest::Nothing => self.changed |= had_records,
        }

        let empty = if had_records { Batch::without_records(header) } else { batch.clone() };
        if begins || rest == Rest::Header {
            return self.put(&empty);
        }

        self.last = Some(empty);
        Ok(())
    }

    fn put(&mut self, batch: &Batch) -> Result<(), CleanerError> {
        let header = batch.header();
        let position = self.span.bytes;
        let size = batch.size() as u64;

        if position == 0 {
            self.span.first_timestamp = header.max_timestamp;
        }

        self.span.max_timestamp = self.span.max_timestamp.max(header.max_timestamp);
        self.span.bytes += size;
        self.indexes.note(header, position, size, self.interval);
        aborted_by(batch).into_iter().for_each(|aborted| self.indexes.note_aborted(aborted));
        batch.write_to(&mut self.pending);
        if self.pending.len() >= CHUNK { self.flush() } else { Ok(()) }
    }

    /// Returns an error if producers have come to need the space that the file has taken.
    pub(super) fn yield_to_producers(&self) -> Result<(), CleanerError> {
        if self.file.is_none() {
            return Ok(());
        }
        self.room.check(&self.disk, &self.path(), 0)
    }

    fn flush(&mut self) -> Result<(), CleanerError> {
        let path = self.path();
        self.room.check(&self.disk, &path, self.pending.len() as u64)?;

        let file = match &self.file {
            Some(file) => file.clone(),
            None => self.file.insert(self.disk.create(&path).map_err(|e| failed(&e))?).clone(),
        };
        let bytes = Bytes::from(std::mem::take(&mut self.pending));
        let at = self.written;
        let len = bytes.len() as u64;
        self.disk.write_at(&file, at, &[bytes]).map_err(|e| failed(&e))?;
        self.written += len;
        Ok(())
    }

    /// Completes the segment, which ends at `end`, and makes it durable. Returns `None` if it would
    /// be the same as the segment that it was written from.
    pub(super) fn finish(
        &mut self,
        end: Offset,
        old_bytes: u64,
        merges: bool,
    ) -> Result<Option<Written>, CleanerError> {
        if let Some(last) = self.last.take() {
            self.put(&last)?;
        }

        if !merges && !self.changed && self.span.bytes == old_bytes {
            self.discard();
            return Ok(None);
        }

        self.flush()?;
        assert!(
            self.written == self.span.bytes && self.span.base < end,
            "a segment is written whole"
        );

        let file = self.file.take().expect("created by the flush");
        self.disk.sync(&[file], &[&self.dir]).map_err(|e| failed(&e))?;
        self.indexes.note_peak();
        Ok(Some(Written { span: self.span, indexes: self.indexes.clone() }))
    }

    /// Removes the file. If that fails, the next start removes it.
    pub(super) fn discard(&mut self) {
        if self.file.take().is_some() {
            let _ = self.disk.remove(&self.path());
        }
    }

    fn path(&self) -> String {
        names::cleaned(&self.dir, self.key.base, self.key.generation)
    }
}

/// Returns the error for a failed write. If the directory is gone, the log was removed.
fn failed(e: &DiskError) -> CleanerError {
    match e.kind {
        DiskErrorKind::NotFound => CleanerError::Changed,
        DiskErrorKind::Full | DiskErrorKind::TooManyOpen => CleanerError::Failed(e.to_string()),
        DiskErrorKind::Io => CleanerError::Dead(e.to_string()),
    }
}
