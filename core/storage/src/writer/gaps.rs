//! Appending batches after a gap: the marker of a compacted log and its gap bound are on disk first.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_protocol::ids::{LeaderEpoch, LogId, Offset, WriteSequence};
use quipu_protocol::record::Batch;

use crate::disk::Disk;
use crate::error::{LogDirFailure, StoreError};
use crate::files::{gap_bound, names};
use crate::locks::{read, write};
use crate::ops::StoreOp;
use crate::segment::log_state::LogState;
use crate::writer::round::PendingBatches;
use crate::writer::store::Store;

impl<D: Disk> Store<D> {
    /// Returns the logs whose pending batches have gaps, each with the end of its last gap.
    pub(crate) fn pending_gaps(&self) -> Vec<(LogId, Offset)> {
        let with_gap = |(log, pending): (&LogId, &PendingBatches)| {
            let state = read(&self.logs.get(log)?.state);
            Some((*log, end_of_last_gap(*log, &state, &pending.batches)?))
        };

        self.round.pending.iter().filter_map(with_gap).collect()
    }

    /// Lets recovery accept the gaps of a log up to this offset, once its directory is synced.
    pub(crate) fn allow_gaps(&mut self, log: LogId, to: Offset) -> Result<(), StoreError> {
        self.make_files(log)?;
        self.raise_gap_bound(log, to)?;
        self.mark_compacted(log)
    }

    /// Marks a log as compacted, so that its offsets may have gaps. The marker file becomes durable
    /// with this round. It must be synced before synced batches are removed.
    pub(crate) fn mark_compacted(&mut self, log: LogId) -> Result<(), StoreError> {
        let state = Arc::clone(&self.writer(log).state);
        if read(&state).compacted {
            return Ok(());
        }

        self.make_files(log)?;
        self.raise_gap_bound(log, Offset(0))?;

        let dir = Arc::clone(&read(&state).dir);
        let made = self.shared.disk.create(&names::compacted(&dir));
        self.or_full(log, made)?;
        self.round.dirs.insert(dir.to_string());
        self.round.has_new_gap_bound = true;
        write(&state).compacted = true;
        Ok(())
    }

    /// Lets recovery accept gaps that end at this offset or before. The bound becomes durable with
    /// this round.
    fn raise_gap_bound(&mut self, log: LogId, to: Offset) -> Result<(), StoreError> {
        let old = self.writer(log).gap_bound;
        if old.is_some_and(|old| old >= to) {
            return Ok(());
        }

        let dir = Arc::clone(&read(&self.writer(log).state).dir);
        let saved = gap_bound::save(&self.shared.disk, &dir, old, to);
        self.or_full(log, saved)?;
        self.round.dirs.insert(dir.to_string());
        self.round.has_new_gap_bound = true;
        self.writer(log).gap_bound = Some(to);
        Ok(())
    }

    /// Allows the gaps of several logs. A log that fails is noted in the round.
    pub(crate) fn allow_all_gaps(
        &mut self,
        gaps: Vec<(LogId, Offset)>,
    ) -> Result<(), LogDirFailure> {
        for (log, gap_end) in gaps {
            let allowed = self.check_usable(log).and_then(|()| self.allow_gaps(log, gap_end));
            self.round.record(allowed)?;
        }
        Ok(())
    }

    /// Makes the gap bound in a directory durable: after a power loss, a batch that is on the disk
    /// without its bound would look damaged. The later gaps of the round share that sync.
    pub(crate) fn sync_gap_bounds(&mut self, dir: &str) -> Result<(), StoreError> {
        if !(self.options.synced && self.round.has_new_gap_bound && self.round.dirs.contains(dir)) {
            return Ok(());
        }

        let mut later = std::mem::take(&mut self.round.later_gaps);
        later.retain(|log, _| self.logs.contains_key(log) && self.check_usable(*log).is_ok());
        self.allow_all_gaps(later.into_iter().collect())?;

        self.sync_other_files()?;
        self.round.has_new_gap_bound = false;
        Ok(())
    }
}

/// Returns the end of the last gap between the batches that a round appends to each log. Only a
/// round that begins a segment looks ahead: others seldom write to a log more than once.
pub(crate) fn gaps_ahead(round: &[(WriteSequence, StoreOp)]) -> BTreeMap<LogId, Offset> {
    let mut gaps = BTreeMap::new();
    if !round.iter().any(|(_, op)| matches!(op, StoreOp::Append { roll: true, .. })) {
        return gaps;
    }

    let mut ends = BTreeMap::new();
    for (_, op) in round {
        let StoreOp::Append { log, batches, .. } = op else {
            // It may move the end of its log.
            if let Some(log) = op.log() {
                ends.remove(&log);
            }
            continue;
        };

        for header in batches.iter().map(Batch::header) {
            let end = ends.insert(*log, header.next_offset());
            if end.is_some_and(|end| end < header.base_offset) {
                gaps.insert(*log, header.base_offset);
            }
        }
    }
    gaps
}

/// Returns the base offset of the last batch that follows a gap. Panics if the batches do not
/// follow the end of the log: otherwise two records could have the same offset (KAFKA-3047).
pub(crate) fn end_of_last_gap(log: LogId, state: &LogState, batches: &[Batch]) -> Option<Offset> {
    let mut end = state.end;
    let mut epoch = state.epochs.last().map_or(LeaderEpoch(-1), |last| last.epoch);
    let mut gap_end = None;

    for batch in batches {
        let header = batch.header();
        let base = header.base_offset;
        assert!(header.follows(end, epoch), "{log:?} ends at {end}, an append begins at {base}");
        if base != end {
            gap_end = Some(base);
        }
        (end, epoch) = (header.next_offset(), header.leader_epoch);
    }

    gap_end
}
