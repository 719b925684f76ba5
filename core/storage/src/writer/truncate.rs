//! Truncating a log. A truncation is durable before anything else is written to the log, so that
//! truncated batches can never reappear between batches written later. The truncations of a round
//! share their syncs.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_protocol::ids::{LeaderEpoch, LogId, Offset};
use quipu_protocol::record::Batch;
use quipu_protocol::time::Timestamp;

use crate::disk::Disk;
use crate::error::ReadError;
use crate::error::StoreError;
use crate::files::checksummed_file;
use crate::files::names::{self, FileKind};
use crate::files::recovery_point::{ProducersKept, Witness};
use crate::locks::{read, write};
use crate::ops::{LogFailure, TruncatedSegment};
use crate::segment::index::Indexes;
use crate::segment::log_state::{LogState, SegmentView, read_error};
use crate::segment::shared_logs::SharedLogs;
use crate::writer::index_files::remove_indexes;
use crate::writer::log_writer::LogWriter;
use crate::writer::store::{RunState, Store};

/// The position at which a log is truncated, and the state of its last segment after that.
pub(super) struct TruncationPoint {
    /// The segment that will be the last one.
    pub(super) segment: usize,
    pub(super) position: u64,
    indexes: Indexes,
    last: Option<Witness>,
    /// The end of the last batch that stays. It is below the new log end offset if that lies in a
    /// gap, which is then of this leader epoch.
    end: Offset,
    gap: Option<LeaderEpoch>,
}

/// A truncation that has to change files, with the log as it is before.
struct Truncation {
    log: LogId,
    to: Offset,
    point: TruncationPoint,
    before: LogState,
    last: Option<Witness>,
    producers: ProducersKept,
    producer_files: Vec<Offset>,
}

impl<D: Disk> Store<D> {
    /// Truncates logs to these offsets. A log that fails is noted in the round.
    pub(crate) fn truncate_all(&mut self, logs: BTreeMap<LogId, Offset>) -> Result<(), StoreError> {
        let mut truncations = Vec::new();
        for (log, to) in logs {
            let planned = self.plan_truncation(log, to).map(|planned| truncations.extend(planned));
            self.round.record(planned)?;
        }
        if truncations.is_empty() {
            return Ok(());
        }

        self.apply_truncations(&mut truncations)?;

        for Truncation { log, to, point, .. } in truncations {
            let filled = point.gap.map_or(Ok(()), |epoch| self.fill_gap(log, to, epoch));
            self.round.record(filled)?;
        }
        Ok(())
    }

    /// Finds where a log is truncated. Returns `None` if no batch has to be removed.
    fn plan_truncation(
        &mut self,
        log: LogId,
        to: Offset,
    ) -> Result<Option<Truncation>, StoreError> {
        let offline = read(&self.writer(log).state).offline.clone();
        if let Some(why) = offline {
            return Err(self.take_offline(log, why));
        }

        if self.writer(log).unsaved_tail.is_some() {
            return Err(self.out_of_space(log, "there is no room to keep the truncated records"));
        }
        self.finish_copy_again(log)?;
        if let Some(pending_reset) = self.writer(log).pending_reset.clone() {
            return self.restart_again(log, pending_reset, to).map(|()| None);
        }

        let refused = match self.flush(log) {
            Ok(()) => None,
            Err(StoreError::Log(failure)) => Some(failure),
            Err(error) => return Err(error),
        };

        let state = Arc::clone(&self.writer(log).state);
        let before = read(&state).clone();
        if let Some((_, epoch)) = self.writer(log).fills_to.take().filter(|(end, _)| *end == to) {
            self.full.remove(&log);
            return self.fill_gap(log, to, epoch).map(|()| None);
        }
        if to > before.end {
            return Err(self.refuse_beyond_end(log, to, refused));
        }

        self.full.remove(&log);
        assert!(to >= before.start, "{log:?} is cut to {to}, it begins at {}", before.start);
        if to == before.end {
            return Ok(None);
        }

        let before = self.with_segments_in_place(log, before)?;
        let point = match find_point(&self.shared, log, &before, to) {
            Ok(point) => point,
            Err(ReadError::Io(e)) => return Err(e.into()),
            Err(damage) => return Err(self.take_offline(log, damage.to_string())),
        };

        let writer = self.writer(log);
        Ok(Some(Truncation {
            log,
            to,
            point,
            before,
            last: writer.last,
            producers: writer.producers.clone(),
            producer_files: writer.producer_files.clone(),
        }))
    }

    /// Ends a log at `to` with an empty batch, after a truncation inside a gap: a log without a
    /// batch that ends there would seem shorter after a restart, and followers would never reach
    /// its end.
    fn fill_gap(&mut self, log: LogId, to: Offset, epoch: LeaderEpoch) -> Result<(), StoreError> {
        let from = read(&self.writer(log).state).end;
        self.writer(log).fills_to = Some((to, epoch));
        self.append(log, vec![Batch::filler(from, to, epoch)])?;
        self.flush(log)?;
        self.writer(log).fills_to = None;
        Ok(())
    }

    /// Refuses a truncation to an offset beyond the end. The truncation was ordered before the
    /// machine learned that an append had failed on a full disk. It is refused like the appends
    /// after the failed one, and the log stays refused until the next truncation arrives.
    fn refuse_beyond_end(
        &mut self,
        log: LogId,
        to: Offset,
        refused: Option<LogFailure>,
    ) -> StoreError {
        let was_full = !self.full.insert(log);
        assert!(refused.is_some() || was_full, "{log:?} is cut to {to}, and ends before that");
        let message = format!("there was no room for what {log:?} has below {to}");
        StoreError::Log(refused.unwrap_or(LogFailure { log, full: true, message }))
    }

    /// Changes the states first, then the recovery point if it is beyond a new end, and the files
    /// last. Takes out the truncations for which the disk is too full.
    fn apply_truncations(&mut self, truncations: &mut Vec<Truncation>) -> Result<(), StoreError> {
        // Unsynced batches may be among the truncated ones, so everything is synced first, as one
        // state.
        self.sync_everything()?;
        for Truncation { log, point, .. } in truncations.iter() {
            let generation = self.next_generation();
            apply(self.writer(*log), point, point.end, generation);
        }

        let is_below_point = |it: &mut Truncation| it.point.end < self.logs[&it.log].point_end;
        let below_point: Vec<Truncation> = truncations.extract_if(.., is_below_point).collect();
        if below_point.is_empty() || self.save_point(RunState::Running)? {
            truncations.extend(below_point);
        } else {
            for truncation in below_point {
                let failure = self.roll_back(truncation);
                self.round.record(Err(failure))?;
            }
        }

        for truncation in truncations {
            self.truncate_files(truncation)?;
            if self.holds_many_files() {
                self.sync_other_files()?;
            }
        }
        Ok(self.sync_other_files()?)
    }

    /// Restores the state of a log whose truncation has found no room for a recovery point.
    fn roll_back(&mut self, truncation: Truncation) -> StoreError {
        let log = truncation.log;
        let writer = self.writer(log);
        writer.last = truncation.last;
        writer.producers = truncation.producers;
        writer.producer_files = truncation.producer_files;
        *write(&writer.state) = truncation.before;

        let message =
            "the disk is too full to cut the log: there is no room for a new recovery point";
        self.out_of_space(log, message)
    }

    /// Removes what a truncation has taken out of a log. The caller syncs that.
    fn truncate_files(&mut self, truncation: &Truncation) -> Result<(), StoreError> {
        let Truncation { point, before, producer_files, .. } = truncation;
        let log = truncation.log;
        let gone: Vec<SegmentView> =
            (point.segment..before.segments.len()).map(|i| before.view(log, i)).collect();

        let state = Arc::clone(&self.writer(log).state);
        let view = {
            let state = read(&state);
            state.view(log, state.segments.len() - 1)
        };
        let kept = self.writer(log).producer_files.clone();

        for old in &gone {
            self.shared.forget_segment(&old.key);
        }

        let disk = self.shared.disk.clone();
        for old in gone.iter().skip(1).rev() {
            disk.remove(&old.path(FileKind::Log))?;
        }

        for old in &gone {
            remove_indexes(&disk, old)?;
        }

        for at in producer_files.iter().copied().filter(|at| !kept.contains(at)) {
            checksummed_file::remove_if_there(
                &disk,
                &names::file(&view.dir, at, FileKind::Producers),
            )?;
        }

        let file = self.shared.file(&view)?;
        disk.set_len(&file, point.position)?;

        let left =
            TruncatedSegment { base: view.span.base, end: truncation.to, bytes: point.position };
        self.round.truncated.push((log, left));
        self.round.others.push(file);
        self.round.dirs.insert(view.dir.to_string());
        Ok(())
    }

    /// Returns the state of a log that is to be truncated, with all compacted segments in their
    /// places. Otherwise a crash could bring back an old segment that has what was truncated.
    fn with_segments_in_place(
        &mut self,
        log: LogId,
        state: LogState,
    ) -> Result<LogState, StoreError> {
        if state.moving.is_empty() {
            return Ok(state);
        }

        self.sync_everything()?;
        if !self.save_point(RunState::Running)? {
            let message = "the disk is too full to truncate the log: there is no room for a new \
                           recovery point";
            return Err(self.out_of_space(log, message));
        }

        Ok(read(&self.writer(log).state).clone())
    }
}

/// Finds the position of an offset.
///
/// Returns an error if no batch ends at this offset, or if the segment cannot be read.
pub(super) fn find_point<D: Disk>(
    shared: &SharedLogs<D>,
    log: LogId,
    state: &LogState,
    to: Offset,
) -> Result<TruncationPoint, ReadError> {
    // A segment that begins at `to` stays, empty: the recovery point may name it.
    let segment = state.segment_of(to);
    let view = state.view(log, segment);
    let mut indexes = match &state.segments[segment].loaded {
        Some(loaded) => (**loaded).clone(),
        None => (*shared.whole_indexes(&view)?).clone(),
    };
    let place = indexes.truncate(to);
    let file = shared.file(&view).map_err(ReadError::Io)?;
    let mut next = place.map_or(view.span.base, |p| p.last);
    let mut last = None;
    let mut gap = None;
    let mut scanner = view.scanner(&shared.disk, file, place);
    let mut position = scanner.position();

    while next < to {
        let Some(step) = scanner.peek().map_err(|s| read_error(&view, next, s))? else { break };
        if step.header.base_offset >= to {
            gap = Some(step.header.leader_epoch);
            break;
        }

        scanner.pass(&step);
        next = step.header.next_offset();
        position = step.position + step.size;
        indexes.renote(&step.header, step.position, step.size, state.interval);

        let crc = step.header.crc;
        last = Some(Witness {
            base: step.header.base_offset,
            position: step.position,
            size: step.size,
            crc,
        });
    }

    if next != to && gap.is_none() {
        // The epochs of both logs say that they agree up to `to`. So there are two histories of one
        // epoch: a disk has lost records that it had reported as synced.
        return Err(ReadError::Damaged(format!(
            "it should be cut to offset {to}, as its leader's log is, but here that is inside a \
             batch that ends at {next}: one of the two disks has lost what it had said was \
             written. Nothing was cut; start this broker on an empty data directory, and it takes a \
             copy from the others. Keep this directory: it may have records that they lack"
        )));
    }

    Ok(TruncationPoint { segment, position, indexes, last, end: next, gap })
}

fn apply(writer: &mut LogWriter, point: &TruncationPoint, to: Offset, generation: u64) {
    let mut state = write(&writer.state);
    state.segments.truncate(point.segment + 1);
    (state.end, state.compacted_to) = (to, state.compacted_to.min(to));

    let epochs = state.epochs.len();
    state.epochs.retain(|e| e.start < to);
    writer.epochs_changed |= epochs != state.epochs.len();

    let first = state.segments[0].span.base;
    let last = state.active().span.base;
    state.aborted.retain(|base| *base < last || *base == last && point.indexes.has_aborted());

    let active = state.active();
    active.span.bytes = point.position;
    active.span.max_timestamp = point.indexes.peak_below(to).map_or(Timestamp(-1), |(t, _)| t);

    if point.position == 0 {
        active.span.first_timestamp = Timestamp(-1);
    }

    (active.generation, active.filed, active.filed_bytes) = (generation, None, 0);
    active.loaded = Some(Box::new(point.indexes.clone()));
    writer.last = point.last;
    writer.producer_files.retain(|at| *at <= to);

    if writer.producers.at.is_some_and(|at| at > to) {
        writer.producers.at = writer.producer_files.last().copied();
        writer.producers.replay_from =
            Some(writer.producers.at.unwrap_or(first)).filter(|from| *from < to);
    } else {
        writer.producers.replay_from = writer.producers.replay_from.filter(|from| *from < to);
    }
}
