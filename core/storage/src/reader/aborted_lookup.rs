//! The search for the aborted transactions that a consumer with `read_committed` must skip (Kafka:
//! `UnifiedLog.collectAbortedTransactions`).

use std::sync::RwLock;

use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::record::control::AbortedTransaction;

use crate::disk::Disk;
use crate::error::ReadError;
use crate::locks::read;
use crate::reader::batches::{Reader, view_at};
use crate::segment::log_state::{LogState, SegmentView};

impl<D: Disk> Reader<D> {
    /// Returns the aborted transactions that have records from `from` on and below `below`, ordered
    /// by their first offset. `below` is the end of the records that were read, and not above the
    /// last stable offset.
    ///
    /// The search begins in the segment of `from`, skips segments without aborted transactions, and
    /// ends when every transaction that began below `below` has ended.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub fn aborted(
        &self,
        log: LogId,
        from: Offset,
        below: Offset,
    ) -> Result<Vec<AbortedTransaction>, ReadError> {
        let mut found = Vec::new();
        let mut last = None;
        loop {
            let part = self.stable(log, |state| {
                let (first, _) = view_at(state, log, from)?;
                let next = last.map_or(first.span.base, |last: Offset| last + 1);
                let Some(view) = with_aborted(state, log, next) else {
                    return Ok((first.key, None));
                };

                // Unlike the search for a position, this cannot do without a part of the indexes.
                let loaded = read(state).loaded(&view.key).map(|it| it.aborted(from, below));
                let (some, done) = match loaded {
                    Some(found) => found,
                    None => self.shared.whole_indexes(&view)?.aborted(from, below),
                };
                Ok((view.key, Some((view.span.base, some, done))))
            })?;
            let Some((base, some, done)) = part else { break };

            found.extend(some);
            if done {
                break;
            }
            last = Some(base);
        }

        found.sort_unstable_by_key(|aborted: &AbortedTransaction| aborted.first_offset);
        Ok(found)
    }
}

/// Returns the first segment with aborted transactions that begins at `from` or later.
fn with_aborted(state: &RwLock<LogState>, log: LogId, from: Offset) -> Option<SegmentView> {
    let state = read(state);
    let base = *state.aborted.range(from..).next()?;
    Some(state.view(log, state.segment_of(base)))
}
