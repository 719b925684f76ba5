//! The changes of the current round, which are synced together at its end.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;

use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::record::Batch;

use crate::disk::Disk;
use crate::error::{LogDirFailure, StoreError};
use crate::files::journal_frames::SegmentWrite;
use crate::ops::{CleanedSegment, LogFailure, TruncatedSegment};
use crate::segment::file_cache::SegmentKey;
use crate::segment::log_state::SegmentView;
use crate::writer::journal_file::UnsyncedFrame;

/// The changes of a round so far, which must still be made durable.
pub(crate) struct Round<D: Disk> {
    pub(crate) pending: BTreeMap<LogId, PendingBatches>,
    /// The segments to sync, each with its file and directory.
    pub(crate) segments_written: BTreeMap<SegmentKey, (D::File, Arc<str>)>,
    /// The appends to these segments.
    pub(crate) writes: Vec<SegmentWrite>,
    /// The logs whose ends may have moved.
    pub(crate) moved: Vec<LogId>,
    /// The files of the append journal to sync.
    pub(crate) frames: Vec<UnsyncedFrame<D::File>>,
    /// Whether earlier rounds may still be under way.
    pub(crate) overlaps: bool,
    /// The other files to sync.
    pub(crate) others: Vec<D::File>,
    /// The directories to sync.
    pub(crate) dirs: BTreeSet<String>,
    /// Whether a gap bound or the marker of a compacted log may wait for that sync.
    pub(crate) has_new_gap_bound: bool,
    /// The end of the last gap that this round will append to each log.
    pub(crate) later_gaps: BTreeMap<LogId, Offset>,
    pub(crate) failed: BTreeMap<LogId, LogFailure>,
    /// The segments that are below the start of their logs, and still have their files.
    pub(crate) trimmed: Vec<SegmentView>,
    /// Logs whose snapshot could not be written. They must not be trimmed, because their records
    /// are still needed.
    pub(crate) without_snapshot: BTreeSet<LogId>,
    /// Whether a checkpoint could not write a recovery point.
    pub(crate) is_point_behind: bool,
    /// Whether the file `log-dirs` could not be written.
    pub(crate) lacks_placements: bool,
    /// Whether a removed file or directory was emptied.
    pub(crate) emptied: bool,
    /// Whether the result lists the records that are set aside.
    pub(crate) lists_kept: bool,
    /// The segments that compaction has written and that are in use now.
    pub(crate) replaced: Vec<(LogId, CleanedSegment)>,
    /// The last segments of the logs that were truncated.
    pub(crate) truncated: Vec<(LogId, TruncatedSegment)>,
}

/// The batches that will be appended to a log with the next write.
#[derive(Default)]
pub(crate) struct PendingBatches {
    pub(crate) batches: Vec<Batch>,
    pub(crate) bytes: usize,
}

impl<D: Disk> Round<D> {
    pub(crate) fn new() -> Round<D> {
        Round {
            pending: BTreeMap::new(),
            segments_written: BTreeMap::new(),
            writes: Vec::new(),
            moved: Vec::new(),
            frames: Vec::new(),
            overlaps: false,
            others: Vec::new(),
            dirs: BTreeSet::new(),
            has_new_gap_bound: false,
            later_gaps: BTreeMap::new(),
            failed: BTreeMap::new(),
            trimmed: Vec::new(),
            without_snapshot: BTreeSet::new(),
            is_point_behind: false,
            lacks_placements: false,
            emptied: false,
            lists_kept: false,
            replaced: Vec::new(),
            truncated: Vec::new(),
        }
    }

    /// Returns this round, and begins the next one in its place. That keeps the memory of what
    /// every round with an append needs.
    pub(crate) fn begin_next(&mut self) -> Round<D> {
        let mut ended = mem::replace(self, Round::new());
        assert!(ended.pending.is_empty(), "a round ends with batches that are not written");

        mem::swap(&mut self.pending, &mut ended.pending);
        if ended.segments_written.is_empty() {
            mem::swap(&mut self.segments_written, &mut ended.segments_written);
        }
        ended.writes.clear();
        mem::swap(&mut self.writes, &mut ended.writes);
        ended.moved.clear();
        mem::swap(&mut self.moved, &mut ended.moved);
        ended.frames.clear();
        mem::swap(&mut self.frames, &mut ended.frames);

        ended
    }

    /// Records a failure that concerns one log, and returns one that concerns the whole directory.
    pub(crate) fn record(&mut self, result: Result<(), StoreError>) -> Result<(), LogDirFailure> {
        match result {
            Ok(()) => Ok(()),
            Err(StoreError::Log(failure)) => {
                self.failed.entry(failure.log).or_insert(failure);
                Ok(())
            }
            Err(StoreError::LogDir(failure)) => Err(failure),
        }
    }
}
