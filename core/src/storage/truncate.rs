//! Truncating a log. A truncation is durable before anything else is written to the log, so that truncated batches can
//! never reappear between batches written later.

use std::sync::Arc;

use super::error::ReadError;
use super::index_files::remove_indexes;
use super::names::{self, FileKind};
use super::ops::{LogFailure, TailKind};
use super::recovery_point::Witness;
use super::shared_state::{LogState, Shelf, View, read, stumbled, write};
use super::store::{Lane, Store, Trouble};
use super::truncated_tails::{self, Stretch};
use super::{checksummed_file, index::Indexes};
use crate::disk::{Disk, DiskErrorKind};
use crate::ids::{LeaderEpoch, LogId, Offset};
use crate::record::Batch;
use crate::time::Timestamp;

/// The position at which a log is truncated, and the state of its last segment after that.
struct Cut {
    /// The segment that will be the last one.
    segment: usize,
    position: u64,
    indexes: Indexes,
    last: Option<Witness>,
    /// The end of the last batch that stays. It is below the new log end offset if that lies in a gap, which is then of
    /// this leader epoch.
    end: Offset,
    gap: Option<LeaderEpoch>,
}

impl<D: Disk> Store<D> {
    pub(crate) fn truncate(&mut self, log: LogId, to: Offset) -> Result<(), Trouble> {
        let offline = read(&self.lane(log).state).offline.clone();
        if let Some(why) = offline {
            return Err(self.take_offline(log, why));
        }
        self.finish_copy_again(log)?;
        if let Some(rebirth) = self.lane(log).rebirth.clone() {
            return self.restart_again(log, rebirth, to);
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
            return self.fill_gap(log, to, epoch);
        }
        if to > before.end {
            return Err(self.lacks(log, to, refused));
        }
        self.full.remove(&log);
        assert!(to >= before.start, "{log:?} is cut to {to}, it begins at {}", before.start);
        if to == before.end {
            return Ok(());
        }
        let before = self.with_segments_in_place(log, before)?;
        let cut = match find(&self.shelf, log, &before, to) {
            Ok(cut) => cut,
            Err(ReadError::Io(e)) => return Err(e.into()),
            Err(damage) => return Err(self.take_offline(log, damage.to_string())),
        };
        let gap = cut.gap;
        self.lower(log, cut.end, cut, before)?;
        gap.map_or(Ok(()), |epoch| self.fill_gap(log, to, epoch))
    }

    /// Keeps the batches from an offset on in a file. Those that are not written yet were never reported as stored.
    pub(crate) fn keep_tail(&mut self, log: LogId, from: Offset, to: Offset) -> Result<(), Trouble> {
        let lane = self.lane(log);
        let state = read(&lane.state).clone();
        if state.offline.is_some() || lane.rebirth.is_some() || !(state.start..state.end).contains(&from) {
            return Ok(());
        }

        let (first, position) = match find(&self.shelf, log, &state, from) {
            Ok(cut) => (cut.segment, cut.position),
            Err(ReadError::Io(error)) => return Err(error.into()),
            // The offset is inside a batch, or behind damage. The whole segment is kept.
            Err(_) => (state.segment_of(from), 0),
        };

        let stretch = |segment: usize| {
            let view = state.view(log, segment);
            let from = if segment == first { position } else { 0 };

            Stretch { path: view.path(FileKind::Log), from, to: Some(view.span.bytes) }
        };
        let stretches = (first..state.segments.len()).map(stretch);
        let stretches: Vec<Stretch> = stretches.filter(|stretch| stretch.to > Some(stretch.from)).collect();

        let path = names::tail(&state.dir, from, to, TailKind::Diverged);
        match truncated_tails::save(&self.shelf.disk, &state.dir, &path, &stretches) {
            // A missing segment is damage to one log, and no failure of the disk.
            Err(error) if error.kind != DiskErrorKind::NotFound => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Ends a log at `to` with an empty batch, after a truncation inside a gap: a log without a batch that ends there
    /// would seem shorter after a restart, and followers would never reach its end.
    fn fill_gap(&mut self, log: LogId, to: Offset, epoch: LeaderEpoch) -> Result<(), Trouble> {
        let from = read(&self.lane(log).state).end;
        self.lane(log).fills_to = Some((to, epoch));
        self.append(log, vec![Batch::filler(from, to, epoch)], false)?;
        self.flush(log)?;
        self.lane(log).fills_to = None;
        Ok(())
    }

    /// Refuses a truncation to an offset beyond the end. The truncation was ordered before the machine learned that an
    /// append had failed on a full disk. It is refused like the appends after the failed one, and the log stays refused
    /// until the next truncation arrives.
    fn lacks(&mut self, log: LogId, to: Offset, refused: Option<LogFailure>) -> Trouble {
        let was_full = !self.full.insert(log);
        assert!(refused.is_some() || was_full, "{log:?} is cut to {to}, and ends before that");
        let message = format!("there was no room for what {log:?} has below {to}");
        Trouble::Log(refused.unwrap_or(LogFailure { log, full: true, message }))
    }

    /// Changes the state first, then the recovery point if it is beyond `to`, and the files last.
    fn lower(&mut self, log: LogId, to: Offset, cut: Cut, before: LogState) -> Result<(), Trouble> {
        // Unsynced batches may be among the truncated ones, so everything is synced first, as one state.
        self.sync_everything()?;
        let birth = self.next_birth();
        let gone: Vec<View> = (cut.segment..before.segments.len()).map(|i| before.view(log, i)).collect();
        let lane = self.lane(log);
        let was = (lane.last, lane.producers.clone(), lane.producer_files.clone());
        apply(lane, &cut, to, birth);
        if to < lane.point_end && !self.save_point(false)? {
            let lane = self.lane(log);
            (lane.last, lane.producers, lane.producer_files) = was;
            *write(&lane.state) = before;
            self.full.insert(log);
            let message =
                "the disk is too full to cut the log: there is no room for a new recovery point".to_string();
            return Err(Trouble::Log(LogFailure { log, full: true, message }));
        }
        self.cut_files(log, &cut, &gone, was.2)
    }

    fn cut_files(
        &mut self,
        log: LogId,
        cut: &Cut,
        gone: &[View],
        producers: Vec<Offset>,
    ) -> Result<(), Trouble> {
        let state = Arc::clone(&self.lane(log).state);
        let view = {
            let state = read(&state);
            state.view(log, state.segments.len() - 1)
        };
        let kept = self.lane(log).producer_files.clone();
        for old in gone {
            self.shelf.files.forget(&old.key);
            self.shelf.indexes.forget(&old.key);
        }
        let disk = self.shelf.disk.clone();
        for old in gone.iter().skip(1).rev() {
            disk.remove(&old.path(FileKind::Log))?;
        }
        for old in gone {
            remove_indexes(&disk, old)?;
        }
        for at in producers.into_iter().filter(|at| !kept.contains(at)) {
            checksummed_file::remove_if_there(&disk, &names::file(&view.dir, at, FileKind::Producers))?;
        }
        let file = self.shelf.file(&view)?;
        disk.set_len(&file, cut.position)?;
        self.lane(log).reach = 0;
        Ok(disk.sync(&[file], &[&view.dir])?)
    }
}

/// Finds the position of an offset.
///
/// Returns an error if no batch ends at this offset, or if the segment cannot be read.
fn find<D: Disk>(shelf: &Shelf<D>, log: LogId, state: &LogState, to: Offset) -> Result<Cut, ReadError> {
    // A segment that begins at `to` stays, empty: the recovery point may name it.
    let segment = state.segment_of(to);
    let view = state.view(log, segment);
    let mut indexes = match &state.segments[segment].loaded {
        Some(loaded) => (**loaded).clone(),
        None => (*shelf.whole_indexes(&view)?).clone(),
    };
    let place = indexes.truncate(to);
    let file = shelf.file(&view).map_err(ReadError::Io)?;
    let (mut next, mut last, mut gap) = (place.map_or(view.span.base, |p| p.last), None, None);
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
        last = Some(Witness { base: step.header.base_offset, position: step.position, size: step.size, crc });
    }
    if next != to && gap.is_none() {
        // The epochs of both logs say that they agree up to `to`. So there are two histories of one epoch: a disk has
        // lost records that it had reported as synced.
        return Err(ReadError::Damaged(format!(
            "it should be cut to offset {to}, as its leader's log is, but here that is inside a batch that ends at {next}: one of the two \
             disks has lost what it had said was written. Nothing was cut; stop this broker, empty its data directory, and it takes a copy \
             from the others"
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
        lane.producers.replay_from = Some(lane.producers.at.unwrap_or(first)).filter(|from| *from < to);
    } else {
        lane.producers.replay_from = lane.producers.replay_from.filter(|from| *from < to);
    }
}
