//! One log as its lane writes it, and its entry in the recovery point.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, RwLock};

use quipu_protocol::ids::{LeaderEpoch, LogId, Offset};
use quipu_protocol::record::Batch;

use crate::files::recovery_point::{
    CompactionPoint, LogPoint, ProducersKept, SegmentPoint, Witness,
};
use crate::locks::{read, write};
use crate::ops::EpochStart;
use crate::segment::log_state::LogState;
use crate::segment::transaction_index::aborted_by;
use crate::writer::pending_reset::{NewStart, PendingReset};

/// The state of a log that only the lane needs.
pub(crate) struct LogWriter {
    pub(crate) state: Arc<RwLock<LogState>>,
    /// Whether the log has no files yet. Its directory and first segment file are created with the
    /// first batch.
    pub(crate) has_no_files: bool,
    /// The last batch.
    pub(crate) last: Option<Witness>,
    /// The log end offset in the recovery point on disk.
    pub(crate) point_end: Offset,
    /// Whether anything was appended since the log was last tidied.
    pub(crate) written: bool,
    /// Whether the epoch file is out of date.
    pub(crate) epochs_changed: bool,
    pub(crate) producers: ProducersKept,
    /// The offsets of the existing producer snapshots.
    pub(crate) producer_files: Vec<Offset>,
    pub(crate) snapshot: Option<(Offset, LeaderEpoch)>,
    /// The recovery point's entry for a log that is offline. It is written again with each recovery
    /// point.
    pub(crate) damaged: Option<LogPoint>,
    /// The end of the metadata log when this log was created here.
    pub(crate) known_at: Option<(Offset, LeaderEpoch)>,
    /// Set while the log restarts, until the recovery point on disk names its new segment.
    pub(crate) pending_reset: Option<PendingReset>,
    /// The segments that the pending restart may remove.
    pub(crate) old_segments: BTreeSet<Offset>,
    /// Set while a log that was truncated inside a gap lacks the empty batch that ends there: the
    /// new end, and the leader epoch of the gap.
    pub(crate) fills_to: Option<(Offset, LeaderEpoch)>,
    /// The gap bound in the log's directory, if there is one.
    pub(crate) gap_bound: Option<Offset>,
    /// The offsets that are to be kept in a file, while the disk has no room for it.
    pub(crate) unsaved_tail: Option<Range<Offset>>,
}

impl LogWriter {
    /// Creates the writer of a log whose files exist, and that ends at `end` in the recovery point.
    pub(crate) fn new(state: Arc<RwLock<LogState>>, end: Offset) -> LogWriter {
        LogWriter {
            state,
            has_no_files: false,
            last: None,
            point_end: end,
            written: false,
            epochs_changed: false,
            producers: ProducersKept::default(),
            producer_files: Vec::new(),
            snapshot: None,
            damaged: None,
            known_at: None,
            pending_reset: None,
            old_segments: BTreeSet::new(),
            fills_to: None,
            gap_bound: None,
            unsaved_tail: None,
        }
    }

    /// Updates the state of the log after batches were written.
    pub(crate) fn note_appended(&mut self, batches: &[Batch]) {
        let mut state = write(&self.state);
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
            indexes.note(header, position, size, interval);

            if let Some(aborted) = aborted_by(batch) {
                indexes.note_aborted(aborted);
                let base = active.span.base;
                state.aborted.insert(base);
            }

            self.last = Some(Witness { base: header.base_offset, position, size, crc: header.crc });
            if header.has_producer() && self.producers.replay_from.is_none() {
                self.producers.replay_from = Some(header.base_offset);
            }

            if state.epochs.last().is_none_or(|e| e.epoch < header.leader_epoch) {
                let start = state.end;
                state.epochs.push(EpochStart { epoch: header.leader_epoch, start });
                self.epochs_changed = true;
            }

            state.end = header.next_offset();
        }

        self.written = true;
    }

    /// Returns true if recovery found the log damaged, or if it has no files yet. The recovery
    /// point then keeps its previous entry for the log, if any.
    pub(crate) fn is_from_before(&self) -> bool {
        self.damaged.is_some() || self.has_no_files
    }

    /// Returns true if the files of a log may contain more than its entry in the recovery point,
    /// which an orderly shutdown must not vouch for. A log that was never written has neither files
    /// nor an entry.
    pub(crate) fn may_have_more(&self) -> bool {
        let is_unwritten = self.has_no_files
            && self.pending_reset.is_none()
            && read(&self.state).offline.is_none();

        self.is_from_before() && !is_unwritten
    }

    /// Returns the recovery point's entry for a log.
    pub(crate) fn log_point(&self, log: LogId) -> Option<LogPoint> {
        if self.is_from_before() {
            return self.damaged.clone();
        }
        if let Some(PendingReset::Due(new)) = &self.pending_reset {
            return Some(self.bare_point(log, *new));
        }

        let state = read(&self.state);
        let segments =
            state.segments.iter().map(|s| SegmentPoint { span: s.span, index: s.filed }).collect();

        // An empty last segment has no last batch to identify it.
        let active = state.segments.last().map(|s| s.span.bytes).filter(|bytes| *bytes > 0);
        Some(LogPoint {
            log,
            dir: state.dir.to_string(),
            start: state.start,
            end: state.end,
            interval: state.interval,
            segments,
            witness: self.last.filter(|last| Some(last.position + last.size) == active),
            epochs: state.epochs.clone(),
            producers: self.producers.clone(),
            snapshot: self.snapshot,
            aborted: state.aborted.clone(),
            compaction: CompactionPoint { to: state.compacted_to, moving: state.moving.clone() },
        })
    }

    /// Returns the recovery point of a log that restarts: it names no segments.
    fn bare_point(&self, log: LogId, new: NewStart) -> LogPoint {
        let state = read(&self.state);
        LogPoint {
            log,
            dir: state.dir.to_string(),
            start: new.at,
            end: new.at,
            interval: state.interval,
            segments: Vec::new(),
            witness: None,
            epochs: new.epochs(),
            producers: ProducersKept::default(),
            snapshot: self.snapshot,
            aborted: BTreeSet::new(),
            compaction: CompactionPoint::default(),
        }
    }
}

/// Returns the writer of a log. The machine sends operations only for existing logs, so a missing
/// log is a bug.
pub(crate) fn writer_of(logs: &mut BTreeMap<LogId, LogWriter>, log: LogId) -> &mut LogWriter {
    logs.get_mut(&log)
        .unwrap_or_else(|| panic!("an operation for the log {log:?}, which does not exist"))
}
