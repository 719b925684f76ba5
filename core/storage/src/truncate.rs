//! Truncating a log. A truncation is durable before anything else is written to the log, so that
//! truncated batches can never reappear between batches written later. The truncations of a round
//! share their syncs.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_protocol::ids::{LeaderEpoch, LogId, Offset};
use quipu_protocol::record::Batch;
use quipu_protocol::time::Timestamp;

use crate::checksummed_file;
use crate::disk::Disk;
use crate::error::ReadError;
use crate::index::Indexes;
use crate::index_files::remove_indexes;
use crate::names::{self, FileKind};
use crate::ops::LogFailure;
use crate::recovery_point::{ProducersKept, Witness};
use crate::shared_state::{LogState, Shelf, View, read, stumbled, write};
use crate::store::{Lane, Store, Trouble};

/// The position at which a log is truncated, and the state of its last segment after that.
pub(super) struct Cut {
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
    cut: Cut,
    before: LogState,
    last: Option<Witness>,
    producers: ProducersKept,
    producer_files: Vec<Offset>,
}

impl<D: Disk> Store<D> {
    /// Truncates logs to these offsets. A log that fails is noted in the round.
    pub(crate) fn truncate_all(&mut self, logs: BTreeMap<LogId, Offset>) -> Result<(), Trouble> {
        let mut truncations = Vec::new();
        for (log, to) in logs {
            let planned = self.plan_truncation(log, to).map(|planned| truncations.extend(planned));
            self.settle(planned).map_err(Trouble::Dead)?;
        }
        if truncations.is_empty() {
            return Ok(());
        }

        self.lower(&mut truncations)?;

        for Truncation { log, to, cut, .. } in truncations {
            let filled = cut.gap.map_or(Ok(()), |epoch| self.fill_gap(log, to, epoch));
            self.settle(filled).map_err(Trouble::Dead)?;
        }
        Ok(())
    }

    /// Finds where a log is truncated. Returns `None` if no batch has to be removed.
    fn plan_truncation(&mut self, log: LogId, to: Offset) -> Result<Option<Truncation>, Trouble> {
        let offline = read(&self.lane(log).state).offline.clone();
        if let Some(why) = offline {
            return Err(self.take_offline(log, why));
        }
        self.finish_copy_again(log)?;
        if let Some(rebirth) = self.lane(log).rebirth.clone() {
            return self.restart_again(log, rebirth, to).map(|()| None);
        }
        let refused = match self.flush(log) {
            Ok(()) => None,
            Err(Trouble::Log(failure)) => Some(failure),
            Err(dead) => return Err(dead),
        };
        let state = Arc::clone(&self.lane(log).state);
        let before = read(&state).clone();
        if let Some((_, epoch)) = self.lane(log).fills_to.take().filter(|(end, _)| *end == to) {
            self.full.remove(&log);
            return self.fill_gap(log, to, epoch).map(|()| None);
        }
        if to > before.end {
            return Err(self.lacks(log, to, refused));
        }
        self.full.remove(&log);
        assert!(to >= before.start, "{log:?} is cut to {to}, it begins at {}", before.start);
        if to == before.end {
            return Ok(None);
        }
        let before = self.with_segments_in_place(log, before)?;
        let cut = match find(&self.shelf, log, &before, to) {
            Ok(cut) => cut,
            Err(ReadError::Io(e)) => return Err(e.into()),
            Err(damage) => return Err(self.take_offline(log, damage.to_string())),
        };

        let lane = self.lane(log);
        Ok(Some(Truncation {
            log,
            to,
            cut,
            before,
            last: lane.last,
            producers: lane.producers.clone(),
            producer_files: lane.producer_files.clone(),
        }))
    }

    /// Ends a log at `to` with an empty batch, after a truncation inside a gap: a log without a
    /// batch that ends there would seem shorter after a restart, and followers would never reach
    /// its end.
    fn fill_gap(&mut self, log: LogId, to: Offset, epoch: LeaderEpoch) -> Result<(), Trouble> {
        let from = read(&self.lane(log).state).end;
        self.lane(log).fills_to = Some((to, epoch));
        self.append(log, vec![Batch::filler(from, to, epoch)], false)?;
        self.flush(log)?;
        self.lane(log).fills_to = None;
        Ok(())
    }

    /// Refuses a truncation to an offset beyond the end. The truncation was ordered before the
    /// machine learned that an append had failed on a full disk. It is refused like the appends
    /// after the failed one, and the log stays refused until the next truncation arrives.
    fn lacks(&mut self, log: LogId, to: Offset, refused: Option<LogFailure>) -> Trouble {
        let was_full = !self.full.insert(log);
        assert!(refused.is_some() || was_full, "{log:?} is cut to {to}, and ends before that");
        let message = format!("there was no room for what {log:?} has below {to}");
        Trouble::Log(refused.unwrap_or(LogFailure { log, full: true, message }))
    }

    /// Changes the states first, then the recovery point if it is beyond a new end, and the files
    /// last. Takes out the truncations for which the disk is too full.
    fn lower(&mut self, truncations: &mut Vec<Truncation>) -> Result<(), Trouble> {
        // Unsynced batches may be among the truncated ones, so everything is synced first, as one
        // state.
        self.sync_everything()?;
        for Truncation { log, cut, .. } in truncations.iter() {
            let birth = self.next_birth();
            apply(self.lane(*log), cut, cut.end, birth);
        }

        let is_below_point = |it: &mut Truncation| it.cut.end < self.logs[&it.log].point_end;
        let below_point: Vec<Truncation> = truncations.extract_if(.., is_below_point).collect();
        if below_point.is_empty() || self.save_point(false)? {
            truncations.extend(below_point);
        } else {
            below_point.into_iter().for_each(|truncation| self.take_back(truncation));
        }

        for truncation in truncations {
            self.cut_files(truncation)?;
            if self.holds_many_files() {
                self.sync_other_files()?;
            }
        }
        Ok(self.sync_other_files()?)
    }

    /// Restores the state of a log whose truncation has found no room for a recovery point.
    fn take_back(&mut self, truncation: Truncation) {
        let log = truncation.log;
        let lane = self.lane(log);
        lane.last = truncation.last;
        lane.producers = truncation.producers;
        lane.producer_files = truncation.producer_files;
        *write(&lane.state) = truncation.before;

        let message =
            "the disk is too full to cut the log: there is no room for a new recovery point";
        self.full.insert(log);
        self.round.failed.entry(log).or_insert(LogFailure {
            log,
            full: true,
            message: message.into(),
        });
    }

    /// Removes what a truncation has taken out of a log. The caller syncs that.
    fn cut_files(&mut self, truncation: &Truncation) -> Result<(), Trouble> {
        let Truncation { cut, before, producer_files, .. } = truncation;
        let log = truncation.log;
        let gone: Vec<View> =
            (cut.segment..before.segments.len()).map(|i| before.view(log, i)).collect();

        let state = Arc::clone(&self.lane(log).state);
        let view = {
            let state = read(&state);
            state.view(log, state.segments.len() - 1)
        };
        let kept = self.lane(log).producer_files.clone();
        for old in &gone {
            self.shelf.files.forget(&old.key);
            self.shelf.indexes.forget(&old.key);
        }
        let disk = self.shelf.disk.clone();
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
        let file = self.shelf.file(&view)?;
        disk.set_len(&file, cut.position)?;
        self.lane(log).reach = 0;

        self.round.others.push(file);
        self.round.dirs.insert(view.dir.to_string());
        Ok(())
    }
}

/// Finds the position of an offset.
///
/// Returns an error if no batch ends at this offset, or if the segment cannot be read.
pub(super) fn find<D: Disk>(
    shelf: &Shelf<D>,
    log: LogId,
    state: &LogState,
    to: Offset,
) -> Result<Cut, ReadError> {
    // A segment that begins at `to` stays, empty: the recovery point may name it.
    let segment = state.segment_of(to);
    let view = state.view(log, segment);
    let mut indexes = match &state.segments[segment].loaded {
        Some(loaded) => (**loaded).clone(),
        None => (*shelf.whole_indexes(&view)?).clone(),
    };
    let place = indexes.truncate(to);
    let file = shelf.file(&view).map_err(ReadError::Io)?;
    let mut next = place.map_or(view.span.base, |p| p.last);
    let mut last = None;
    let mut gap = None;
    let mut walk = view.walk(&shelf.disk, file, place);
    let mut position = walk.position();
    while next < to {
        let Some(step) = walk.peek().map_err(|s| stumbled(&view, next, s))? else { break };
        if step.header.base_offset >= to {
            gap = Some(step.header.leader_epoch);
            break;
        }
        walk.pass(&step);
        next = step.header.next_offset();
        position = step.position + step.size;
        indexes.renote(&step.header, (step.position, step.size), state.interval);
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
             written. Nothing was cut; stop this broker, empty its data directory, and it takes a \
             copy from the others"
        )));
    }
    Ok(Cut { segment, position, indexes, last, end: next, gap })
}

fn apply(lane: &mut Lane, cut: &Cut, to: Offset, birth: u64) {
    let mut state = write(&lane.state);
    state.segments.truncate(cut.segment + 1);
    (state.end, state.compacted_to) = (to, state.compacted_to.min(to));
    let epochs = state.epochs.len();
    state.epochs.retain(|e| e.start < to);
    lane.epochs_changed |= epochs != state.epochs.len();
    let first = state.segments[0].span.base;
    let last = state.active().span.base;
    state.aborted.retain(|base| *base < last || *base == last && cut.indexes.has_aborted());
    let active = state.active();
    active.span.bytes = cut.position;
    active.span.max_timestamp = cut.indexes.peak_below(to).map_or(Timestamp(-1), |(t, _)| t);
    if cut.position == 0 {
        active.span.first_timestamp = Timestamp(-1);
    }
    (active.birth, active.filed, active.filed_bytes) = (birth, None, 0);
    active.loaded = Some(Box::new(cut.indexes.clone()));
    lane.last = cut.last;
    lane.producer_files.retain(|at| *at <= to);
    if lane.producers.at.is_some_and(|at| at > to) {
        lane.producers.at = lane.producer_files.last().copied();
        lane.producers.replay_from =
            Some(lane.producers.at.unwrap_or(first)).filter(|from| *from < to);
    } else {
        lane.producers.replay_from = lane.producers.replay_from.filter(|from| *from < to);
    }
}
