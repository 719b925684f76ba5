//! Running a round: its operations are executed in order, and then made durable together.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::Peekable;
use std::mem;
use std::sync::Arc;
use std::vec::Drain;

use quipu_protocol::ids::{LogId, WriteSequence};

use crate::compaction::replace;
use crate::disk::{Disk, DiskResult};
use crate::error::{LogDirFailure, StoreError};
use crate::files::{
    crash_file, election, high_watermark_file, kept, meta_properties, names, origin, synced_ends,
};
use crate::locks::{read, write};
use crate::ops::{Keep, StoreOp, Stored};
use crate::placement::PlacementChanges;
use crate::writer::append_journal::RoundKind;
use crate::writer::diverged_tails::{save_diverged_tails, save_unsaved_tails};
use crate::writer::gaps::gaps_ahead;
use crate::writer::pending_reset::NewStart;
use crate::writer::round::Round;
use crate::writer::store::{RunState, Store};
use crate::writer::written_round::{SyncedRound, Written, WrittenRound};
use crate::writer::{round_order, snapshots};

/// The operations of a round, in order.
type Operations = Vec<(WriteSequence, StoreOp)>;

impl<D: Disk> Store<D> {
    /// Executes the operations in order, makes them durable, and empties `round`.
    ///
    /// # Errors
    /// The disk failed, now or in an earlier call. The log directory is not used any more, and none
    /// of this round's operations count.
    pub fn run(
        &mut self,
        round: &mut Vec<(WriteSequence, StoreOp)>,
    ) -> Result<Stored, LogDirFailure> {
        let Some(done) = round.last().map(|(sequence, _)| *sequence) else {
            return Ok(self.stored(WriteSequence(0)));
        };

        self.attempt(round, |store, round| {
            store.run_ops(round)?;
            let done = store.finish();
            store.round.record(done)
        })?;

        Ok(self.stored(done))
    }

    /// Returns how many of these operations, from the first one on, can be written while earlier
    /// ones are synced.
    pub fn overlapping(&self, round: &[(WriteSequence, StoreOp)]) -> usize {
        // Without syncs there is nothing to overlap with.
        let appends =
            round.iter().take_while(|(_, op)| matches!(op, StoreOp::Append { .. })).count();
        if self.options.synced { appends } else { 0 }
    }

    /// Writes a round of appends, and empties `round`. Nothing of it is durable before the result
    /// was synced, and so were those of all earlier rounds.
    ///
    /// # Errors
    /// The disk failed, now or in an earlier call. The log directory is not used any more.
    pub fn write(&mut self, round: &mut Vec<(WriteSequence, StoreOp)>) -> Written<D> {
        assert_eq!(self.overlapping(round), round.len(), "only appends overlap with a sync");
        let done = round.last().expect("a round has an operation").0;
        let mut ends = Vec::new();
        self.round.overlaps = true;

        self.attempt(round, |store, round| {
            store.run_ops(round)?;
            store.flush_all()?;
            store.write_journal()?;

            ends = store.advance_synced_ends()?;
            Ok(())
        })?;

        let Round { segments_written, frames, others, dirs, .. } = &mut self.round;
        let segments = mem::take(segments_written).into_iter().map(|(key, (file, _))| (key, file));

        Ok(WrittenRound {
            segments: segments.collect(),
            others: mem::take(others),
            dirs: mem::take(dirs),
            is_journaled: self.last_round == RoundKind::Journaled,
            outcome: SyncedRound {
                disk: self.shared.disk.clone(),
                frames: mem::take(frames),
                ends,
                failure: Arc::clone(&self.failure),
                stored: self.stored(done),
            },
        })
    }

    /// Does some work, unless the disk has failed before. If it fails now, remembers that.
    fn attempt(
        &mut self,
        round: &mut Operations,
        work: impl FnOnce(&mut Self, &mut Operations) -> Result<(), LogDirFailure>,
    ) -> Result<(), LogDirFailure> {
        let result = match self.failure.get() {
            Some(failure) => Err(failure.clone()),
            None => work(self, round),
        };
        round.clear();

        match result {
            Ok(()) => {
                if let Ok(space) = self.shared.disk.space() {
                    self.space = space;
                }
                Ok(())
            }
            Err(failure) => {
                self.round = Round::new();
                Err(self.failure.get_or_init(|| failure).clone())
            }
        }
    }

    /// Makes a round durable after its operations were executed.
    fn finish(&mut self) -> Result<(), StoreError> {
        self.flush_all()?;
        self.remove_trimmed()?;
        self.sync_round()?;

        let ends = self.advance_synced_ends()?;
        synced_ends::write(&self.shared.disk, ends)?;
        self.empty_deleted()?;
        self.state_files.save_unsaved(&self.shared.disk)?;

        Ok(crash_file::keep(&self.shared.disk, &mut self.unsaved_crash)?)
    }

    /// Returns the result of the round, and begins the next one.
    fn stored(&mut self, done: WriteSequence) -> Stored {
        let round = self.round.begin_next();
        let failed = round.failed.into_values().collect();
        let kept = !round.is_point_behind;

        // A file that cannot be emptied now is tried again in later rounds.
        let more = round.emptied && self.deletions.left_to_empty() > 0;
        Stored {
            done,
            failed,
            kept,
            lacks_placements: round.lacks_placements,
            more,
            replaced: round.replaced,
            truncated: round.truncated,
            set_aside: round.lists_kept.then(|| self.shared.list_kept().ok()).flatten(),
            free_bytes: self.space.0,
            total_bytes: self.space.1,
        }
    }

    fn run_ops(&mut self, round: &mut Operations) -> Result<(), LogDirFailure> {
        self.clear_synced_ends(round)?;

        round_order::group_by_kind(round);
        self.round.later_gaps = gaps_ahead(round);
        let mut ops = round.drain(..).peekable();

        while let Some((_, op)) = ops.next() {
            // Any other operation may rely on the files of a log being those that its state names.
            if !matches!(
                op,
                StoreOp::Trim { .. } | StoreOp::Producers { .. } | StoreOp::Append { .. }
            ) {
                let removed = self.remove_trimmed();
                self.round.record(removed)?;
            }

            let done = self.execute(op, &mut ops);
            self.round.record(done)?;
        }

        Ok(())
    }

    /// Clears the synced ends that these operations make wrong or unnecessary. The end of the round
    /// writes the new ones.
    fn clear_synced_ends(&mut self, round: &[(WriteSequence, StoreOp)]) -> DiskResult<()> {
        let mut logs = BTreeSet::new();

        for (_, op) in round {
            match op {
                StoreOp::Truncate { log, .. }
                | StoreOp::Restart { log, .. }
                | StoreOp::BeginCopy { log }
                | StoreOp::Remove { log }
                | StoreOp::Vacate { log }
                | StoreOp::SetAside { log } => {
                    logs.insert(*log);
                }
                StoreOp::ForgetCrash => logs.extend(read(&self.synced_ends).lost_in(self.id)),
                _ => {}
            }
        }

        if !logs.is_empty() {
            let cleared = write(&self.synced_ends).clear(&logs)?;
            self.shared.disk.sync(cleared.as_slice(), &[])?;
            self.round.moved.extend(logs);
        }
        Ok(())
    }

    /// Executes an operation, with those of `later` that can share its syncs.
    fn execute(
        &mut self,
        op: StoreOp,
        later: &mut Peekable<Drain<'_, (WriteSequence, StoreOp)>>,
    ) -> Result<(), StoreError> {
        match op {
            StoreOp::Create { log, name, index_interval_bytes, known_at } => {
                self.create(log, &names::log_dir(log, &name), index_interval_bytes);
                self.writer(log).known_at = Some(known_at);
                Ok(())
            }
            StoreOp::Append { log, batches, roll: true } => {
                self.append_to_new_segment(log, batches)
            }
            StoreOp::Append { log, batches, roll: false } => self.append(log, batches),
            StoreOp::Truncate { .. } => {
                let logs = together(&op, later, |op| match op {
                    StoreOp::Truncate { to, .. } => Some(*to),
                    _ => None,
                });
                save_unsaved_tails(self, logs.keys().copied())?;
                self.truncate_all(logs)
            }
            StoreOp::KeepTail { .. } => {
                let tails = together(&op, later, |op| match op {
                    StoreOp::KeepTail { from, to, keep, .. } => Some((*from..*to, *keep)),
                    _ => None,
                });
                save_diverged_tails(self, tails)
            }
            StoreOp::Restart { .. } => self.restart_all(together(&op, later, |op| match op {
                StoreOp::Restart { at, epoch, .. } => Some(NewStart { at: *at, epoch: *epoch }),
                _ => None,
            })),
            StoreOp::Trim { log, start } => self.trim(log, start),
            StoreOp::Replace { log, with } => replace::replace(self, log, with),
            StoreOp::Compacted { log, to } => {
                write(&self.writer(log).state).compacted_to = to;
                Ok(())
            }
            StoreOp::BeginCopy { log } => self.begin_copy(log),
            StoreOp::KeepOutdatedTail { log, from, to } => {
                save_diverged_tails(self, [(log.outdated(), (from..to, Keep::UntilRemoved))].into())
            }
            StoreOp::FinishCopy { log } => self.finish_copy(log),
            StoreOp::AbandonCopy { log } => self.abandon_copy(log),
            StoreOp::Remove { log } | StoreOp::Vacate { log } => self.remove(log),
            StoreOp::SetAside { log } => self.set_aside(log),
            StoreOp::HighWatermarks { marks } => {
                Ok(high_watermark_file::save(&self.shared.disk, &marks)?)
            }
            StoreOp::Producers { log, at, table } => {
                snapshots::write_producers(self, log, at, &table)
            }
            StoreOp::Snapshot { log, at, epoch, bytes } => {
                snapshots::write_snapshot(self, log, (at, epoch), &bytes)
            }
            StoreOp::Election { state } => self.write_election(&state),
            StoreOp::Directory { directory_id } => {
                Ok(meta_properties::change_directory_id(&self.shared.disk, directory_id)?)
            }
            StoreOp::Place(changes) => self.place(changes),
            StoreOp::ForgetCrash => self.forget_crash(),
            StoreOp::Remember(file, contents) => {
                Ok(self.state_files.save(&self.shared.disk, file, contents)?)
            }
            StoreOp::ExpireTail { path } => Ok(kept::expire(&self.shared.disk, &path)?),
            StoreOp::ListKept => {
                self.round.lists_kept = true;
                Ok(())
            }
            StoreOp::Tidy { logs } => self.tidy(&logs, RunState::Running),
            StoreOp::Checkpoint { clean } => self.execute_checkpoint(clean),
        }
    }

    fn execute_checkpoint(&mut self, is_final: bool) -> Result<(), StoreError> {
        let kept = if is_final { self.final_checkpoint() } else { self.checkpoint() };

        self.round.is_point_behind |= !matches!(kept, Ok(true));
        kept.map(|_| ())
    }

    fn forget_crash(&mut self) -> Result<(), StoreError> {
        self.unsaved_crash = None;
        if mem::take(&mut self.is_copy) {
            origin::declare_original(&self.shared.disk)?;
        }
        Ok(crash_file::forget(&self.shared.disk)?)
    }

    /// Changes the file `log-dirs`, durably. On a full disk, a later operation writes the changes.
    fn place(&mut self, changes: PlacementChanges) -> Result<(), StoreError> {
        let file = self.placements.as_mut().expect("only several directories have placements");
        file.apply(changes);

        self.round.lacks_placements = !file.save(&self.shared.disk)?;
        Ok(())
    }

    /// Writes the election state and syncs it at once, because the round itself is not synced if
    /// `synced` is off.
    fn write_election(&mut self, state: &[u8]) -> Result<(), StoreError> {
        let disk = &self.shared.disk;
        let file = match &mut self.election {
            Some(file) => file,
            none => {
                let made = election::make(disk)?;
                disk.sync(&[], &[""])?;
                none.insert(made)
            }
        };

        Ok(file.keep(disk, state)?)
    }
}

/// Takes the operations of the same kind that follow `first` and concern other logs. Returns the
/// argument for each log.
fn together<T>(
    first: &StoreOp,
    later: &mut Peekable<Drain<'_, (WriteSequence, StoreOp)>>,
    argument: impl Fn(&StoreOp) -> Option<T>,
) -> BTreeMap<LogId, T> {
    let entry = |op: &StoreOp| op.log().zip(argument(op));
    let mut logs = BTreeMap::from_iter(entry(first));

    while let Some((log, argument)) = later.peek().and_then(|(_, op)| entry(op))
        && !logs.contains_key(&log)
    {
        logs.insert(log, argument);
        later.next();
    }
    logs
}
