//! Executes the operations of a round in order, each by the module that knows it.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::Peekable;
use std::vec::Drain;

use quipu_protocol::ids::{LogId, WriteSequence};

use crate::crash_file;
use crate::disk::{Disk, DiskResult};
use crate::election;
use crate::high_watermark_file;
use crate::identity;
use crate::log_restart::Beginning;
use crate::ops::StoreOp;
use crate::round_order;
use crate::shared_state::{read, write};
use crate::store::{Store, Trouble};

impl<D: Disk> Store<D> {
    pub(crate) fn run_ops(
        &mut self,
        round: &mut Vec<(WriteSequence, StoreOp)>,
    ) -> Result<(), String> {
        self.clear_synced_ends(round).map_err(|error| error.message)?;

        round_order::group_by_kind(round);
        let mut ops = round.drain(..).peekable();

        while let Some((_, op)) = ops.next() {
            // Any other operation may rely on the files of a log being those that its state names.
            if !matches!(
                op,
                StoreOp::Trim { .. } | StoreOp::Producers { .. } | StoreOp::Append { .. }
            ) {
                let removed = self.remove_trimmed();
                self.settle(removed)?;
            }

            let done = self.execute(op, &mut ops);
            self.settle(done)?;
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
                | StoreOp::SetAside { log } => {
                    logs.insert(*log);
                }
                StoreOp::ForgetCrash => logs.extend(read(&self.synced_ends).lost().keys()),
                _ => {}
            }
        }

        if !logs.is_empty() {
            write(&self.synced_ends).clear(&logs)?;
            self.round.moved.extend(logs);
        }
        Ok(())
    }

    /// Executes an operation, with those of `later` that can share its syncs.
    fn execute(
        &mut self,
        op: StoreOp,
        later: &mut Peekable<Drain<'_, (WriteSequence, StoreOp)>>,
    ) -> Result<(), Trouble> {
        match op {
            StoreOp::Create { log, name, index_interval_bytes, known_at } => {
                self.create(log, &name, index_interval_bytes);
                self.lane(log).known_at = Some(known_at);
                Ok(())
            }
            StoreOp::Append { log, batches, roll } => self.append(log, batches, roll),
            StoreOp::Truncate { .. } => self.truncate_all(together(&op, later, |op| match op {
                StoreOp::Truncate { to, .. } => Some(*to),
                _ => None,
            })),
            StoreOp::KeepTail { .. } => self.keep_tails(together(&op, later, |op| match op {
                StoreOp::KeepTail { from, to, .. } => Some(*from..*to),
                _ => None,
            })),
            StoreOp::Restart { .. } => self.restart_all(together(&op, later, |op| match op {
                StoreOp::Restart { at, epoch, .. } => Some(Beginning { at: *at, epoch: *epoch }),
                _ => None,
            })),
            StoreOp::Trim { log, start } => self.trim(log, start),
            StoreOp::Replace { log, with } => self.replace(log, with),
            StoreOp::Compacted { log, to } => {
                write(&self.lane(log).state).compacted_to = to;
                Ok(())
            }
            StoreOp::BeginCopy { log } => self.begin_copy(log),
            StoreOp::FinishCopy { log } => self.finish_copy(log),
            StoreOp::AbandonCopy { log } => self.abandon_copy(log),
            StoreOp::Remove { log } => self.remove(log),
            StoreOp::SetAside { log } => self.set_aside(log),
            StoreOp::HighWatermarks { marks } => {
                Ok(high_watermark_file::save(&self.shelf.disk, &marks)?)
            }
            StoreOp::Producers { log, at, table } => self.keep_producers(log, at, &table),
            StoreOp::Snapshot { log, at, epoch, bytes } => {
                self.keep_snapshot(log, (at, epoch), &bytes)
            }
            StoreOp::Election { state } => self.keep_election(&state),
            StoreOp::Directory { directory_id } => {
                identity::change_directory_id(&self.shelf.disk, directory_id).map_err(Trouble::Dead)
            }
            StoreOp::ForgetCrash => {
                self.unsaved_crash = None;
                crash_file::forget(&self.shelf.disk).map_err(Trouble::from)
            }
            StoreOp::Tidy { logs } => self.tidy(&logs, false),
            StoreOp::Checkpoint { clean } => {
                let kept = self.checkpoint(clean);
                self.round.unkept |= !matches!(kept, Ok(true));
                kept.map(|_| ())
            }
        }
    }

    /// Writes the election state and syncs it at once, because the round itself is not synced if
    /// `synced` is off.
    fn keep_election(&mut self, state: &[u8]) -> Result<(), Trouble> {
        let disk = &self.shelf.disk;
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
