//! The state that the lane and readers share: the segments of every log, behind short locks that
//! are never held during I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::time::Timestamp;

use crate::disk::{Disk, DiskError, DiskErrorKind};
use crate::error::ReadError;
use crate::files::names::{self, FileKind};
use crate::ops::{EpochStart, SegmentSpan};
use crate::segment::batch_scanner::{BatchScanner, ScanError};
use crate::segment::file_cache::SegmentKey;
use crate::segment::index::{IndexEntry, IndexSum, Indexes};

/// The current state of one log.
#[derive(Clone, Debug)]
pub(crate) struct LogState {
    pub(crate) dir: Arc<str>,
    pub(crate) start: Offset,
    pub(crate) end: Offset,
    pub(crate) interval: u32,
    pub(crate) segments: Vec<Segment>,
    pub(crate) epochs: Vec<EpochStart>,
    /// Whether the log is compacted: batches may be missing between two others. Otherwise a gap is
    /// damage.
    pub(crate) compacted: bool,
    /// The base offsets of the segments with markers of aborted transactions.
    pub(crate) aborted: BTreeSet<Offset>,
    /// The compacted segments whose files are not in their places yet, by base offset, with the
    /// numbers of the files.
    pub(crate) moving: BTreeMap<Offset, u64>,
    /// The first offset that was not compacted yet.
    pub(crate) compacted_to: Offset,
    /// How often compaction has replaced segments.
    pub(crate) replacements: u64,
    /// Why the log is offline: what is damaged, and where.
    pub(crate) offline: Option<String>,
}

/// One segment of a log.
#[derive(Clone, Debug)]
pub(crate) struct Segment {
    pub(crate) span: SegmentSpan,
    /// A number that is unique to this state of the file. It changes when the segment is truncated.
    pub(crate) generation: u64,
    /// The indexes, while they are in memory. Those of a segment that is being appended to always
    /// are.
    pub(crate) loaded: Option<Box<Indexes>>,
    /// Lengths and checksums of the index files, if they were written. The files may lack the
    /// newest entries.
    pub(crate) filed: Option<IndexSum>,
    /// The size of the segment in bytes when the index files were written.
    pub(crate) filed_bytes: u64,
}

/// A copy of one segment's state, which a reader uses after it has released the lock.
#[derive(Clone, Debug)]
pub(crate) struct SegmentView {
    pub(crate) key: SegmentKey,
    pub(crate) dir: Arc<str>,
    pub(crate) span: SegmentSpan,
    pub(crate) interval: u32,
    pub(crate) filed: Option<IndexSum>,
    /// Where the segment ends, if the log is compacted.
    gaps_below: Option<Offset>,
    /// Whether the segment has the marker of an aborted transaction.
    pub(crate) has_aborted: bool,
    /// The number of the segment's file, if compaction has written it and it may not be in its
    /// place yet.
    pub(crate) moving: Option<u64>,
}

impl Segment {
    /// Creates a segment without batches.
    pub(crate) fn empty(base: Offset, generation: u64) -> Segment {
        let span = SegmentSpan {
            base,
            bytes: 0,
            first_timestamp: Timestamp(-1),
            max_timestamp: Timestamp(-1),
        };

        Segment {
            span,
            generation,
            loaded: Some(Box::new(Indexes::new(base))),
            filed: None,
            filed_bytes: 0,
        }
    }
}

impl LogState {
    /// Creates the state of a log without batches that starts at this offset.
    pub(crate) fn empty(dir: &str, start: Offset, interval: u32, generation: u64) -> LogState {
        LogState {
            dir: Arc::from(dir),
            start,
            end: start,
            interval,
            segments: vec![Segment::empty(start, generation)],
            epochs: Vec::new(),
            compacted: false,
            aborted: BTreeSet::new(),
            moving: BTreeMap::new(),
            compacted_to: Offset(0),
            replacements: 0,
            offline: None,
        }
    }

    /// Returns the index of the segment that contains this offset, or would contain it.
    pub(crate) fn segment_of(&self, offset: Offset) -> usize {
        self.segments.partition_point(|s| s.span.base <= offset).saturating_sub(1)
    }

    /// Returns true if the log still has the segment with this base offset and generation.
    pub(crate) fn has(&self, base: Offset, generation: u64) -> bool {
        let segment = self.segments.get(self.segment_of(base));
        segment.is_some_and(|segment| (segment.span.base, segment.generation) == (base, generation))
    }

    /// Returns the indexes of a segment if they are in memory, and the segment is still in the
    /// state that the key names.
    pub(crate) fn loaded(&self, key: &SegmentKey) -> Option<&Indexes> {
        let segment = self
            .segments
            .get(self.segment_of(key.base))
            .filter(|_| self.has(key.base, key.generation));
        segment?.loaded.as_deref()
    }

    /// Returns the active segment.
    pub(crate) fn active(&mut self) -> &mut Segment {
        self.segments.last_mut().expect("a log has a segment")
    }

    /// Copies the state of one segment.
    pub(crate) fn view(&self, log: LogId, segment: usize) -> SegmentView {
        let s = &self.segments[segment];
        SegmentView {
            key: SegmentKey { log, base: s.span.base, generation: s.generation },
            dir: Arc::clone(&self.dir),
            span: s.span,
            interval: self.interval,
            filed: s.filed,
            has_aborted: self.aborted.contains(&s.span.base),
            moving: self.moving.get(&s.span.base).copied(),
            gaps_below: self
                .compacted
                .then(|| self.segments.get(segment + 1).map_or(self.end, |s| s.span.base)),
        }
    }

    /// Removes the epochs that ended before the new log start offset. The epoch that contains
    /// `start` then begins there.
    pub(crate) fn trim_epochs(epochs: &mut Vec<EpochStart>, start: Offset) {
        let below = epochs.partition_point(|e| e.start <= start);
        epochs.drain(..below.saturating_sub(1));
        if let Some(first) = epochs.first_mut().filter(|_| below > 0) {
            first.start = start;
        }
    }
}

impl SegmentView {
    /// Returns the path of one of the segment's files.
    pub(crate) fn path(&self, kind: FileKind) -> String {
        names::file(&self.dir, self.span.base, kind)
    }

    /// Returns a scanner over the batches of the segment, from this place on or from the first
    /// batch on.
    pub(crate) fn scanner<'a, D: Disk>(
        &self,
        disk: &'a D,
        file: D::File,
        from: Option<IndexEntry>,
    ) -> BatchScanner<'a, D> {
        let scanner =
            BatchScanner::headers(disk, file, from.map_or(0, |p| p.position), self.span.bytes);
        let scanner = scanner
            .with_gaps_below(self.gaps_below)
            .with_first_timestamp(self.span.first_timestamp);
        if from.is_none() { scanner.expecting(self.span.base) } else { scanner }
    }

    /// Returns the error message for damage at this position and offset.
    pub(crate) fn damage(&self, position: u64, offset: Offset, why: impl fmt::Display) -> String {
        format!(
            "{} is damaged at byte {position} (offset {offset}): {why}",
            self.path(FileKind::Log)
        )
    }
}

/// Converts an error while reading a segment into a read error. `offset` is the offset that was
/// expected there.
pub(crate) fn read_error(view: &SegmentView, offset: Offset, error: ScanError) -> ReadError {
    match error {
        ScanError::Bad { position, defect } => {
            ReadError::Damaged(view.damage(position, offset, defect))
        }
        ScanError::Io(e) => gone_or_io(view, e),
    }
}

/// Converts a disk error into a read error. A missing file is reported as damage; the reader then
/// checks whether the segment was removed meanwhile.
pub(crate) fn gone_or_io(view: &SegmentView, e: DiskError) -> ReadError {
    match e.kind {
        DiskErrorKind::NotFound => {
            ReadError::Damaged(view.damage(0, view.span.base, "the file is missing"))
        }
        _ => ReadError::Io(e),
    }
}
