//! Reading the closed segments of a log from their beginning, beside the lane.

use std::sync::RwLock;

use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::record::Batch;

use crate::compaction::progress::CleanerError;
use crate::disk::{Disk, DiskErrorKind};
use crate::error::ReadError;
use crate::locks::read;
use crate::segment::index::IndexEntry;
use crate::segment::log_state::{LogState, SegmentView, read_error};
use crate::segment::shared_logs::SharedLogs;

/// A closed segment, as it was when the compaction began.
#[derive(Clone, Debug)]
pub(super) struct Source {
    pub(super) view: SegmentView,
    /// Where the next segment begins.
    pub(super) end: Offset,
}

/// The progress in a segment.
#[derive(Clone, Copy, Debug)]
pub(super) struct Position {
    pub(super) byte: u64,
    pub(super) next: Offset,
}

impl Source {
    /// Returns the segments of a log that end at `below` or before.
    pub(super) fn all(state: &RwLock<LogState>, log: LogId, below: Offset) -> Vec<Source> {
        let state = read(state);
        let ends = state.segments.iter().skip(1).map(|next| next.span.base);
        let closed = ends.take_while(|end| *end <= below).enumerate();
        closed.map(|(i, end)| Source { view: state.view(log, i), end }).collect()
    }

    /// Returns the beginning of the segment.
    pub(super) fn begin(&self) -> Position {
        Position { byte: 0, next: self.view.span.base }
    }

    /// Reads about `bytes` of the segment, at least one batch. Returns no batches at its end.
    pub(super) fn read<D: Disk>(
        &self,
        shared: &SharedLogs<D>,
        at: &mut Position,
        bytes: usize,
    ) -> Result<Vec<Batch>, CleanerError> {
        // A file of the same name may belong to another log by now.
        if !self.exists(shared) {
            return Err(CleanerError::Changed);
        }

        let file = shared.file(&self.view).map_err(|e| match e.kind {
            DiskErrorKind::NotFound => self.gone(shared, e.to_string()),
            _ => CleanerError::Failed(e.to_string()),
        })?;
        let place = IndexEntry { last: at.next, position: at.byte };
        let scanner = self.view.scanner(&shared.disk, file, Some(place)).whole(bytes);
        let mut scanner = scanner.expecting(at.next);
        let limit = at.byte + bytes as u64;
        let mut batches = Vec::new();

        while at.byte < limit {
            let step =
                scanner.next().map_err(|error| match read_error(&self.view, at.next, error) {
                    ReadError::Gone(why) | ReadError::Damaged(why) => self.gone(shared, why),
                    ReadError::Io(e) => CleanerError::Failed(e.to_string()),
                    ReadError::Remote(why) => CleanerError::Failed(why),
                })?;
            let Some(step) = step else { break };

            (at.byte, at.next) = (step.position + step.size, step.header.next_offset());
            batches.extend(step.batch);
        }

        Ok(batches)
    }

    /// Returns the error for a segment that is not as it was. If the lane has changed it, that is
    /// no damage.
    fn gone<D: Disk>(&self, shared: &SharedLogs<D>, why: String) -> CleanerError {
        if self.exists(shared) { CleanerError::Damaged(why) } else { CleanerError::Changed }
    }

    /// Returns whether the log still has the segment as it was.
    fn exists<D: Disk>(&self, shared: &SharedLogs<D>) -> bool {
        let key = &self.view.key;
        shared.log(key.log).is_some_and(|state| read(&state).has(key.base, key.generation))
    }
}
