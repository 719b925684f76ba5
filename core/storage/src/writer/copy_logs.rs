//! Outdated logs: a log that is copied anew from its leader is kept until the copy is complete.
//!
//! ```text
//! BeginCopy     t-0-<id> is renamed to t-0-<id>.<n>.outdated; the copy is written to a new
//!               t-0-<id>
//! FinishCopy    a recovery point names the copy; then the outdated directory is
//!               removed, but for truncated tails
//! AbandonCopy   the copy is removed, and the outdated directory gets its name back. A start does
//!               the same
//! ```
//!
//! Until the copy is finished, every recovery point describes the outdated log and has the name of
//! its directory. `n` is counted with the removals of logs, so a start also recognizes a directory
//! that is newer than the recovery point. Meanwhile the outdated log can be read by
//! [`LogId::outdated`].

use std::sync::Arc;

use quipu_protocol::ids::LogId;

use crate::disk::{Disk, DiskResult};
use crate::error::StoreError;
use crate::files::names;
use crate::locks::read;
use crate::segment::log_state::LogState;
use crate::writer::log_writer::LogWriter;
use crate::writer::outdated_log::{OutdatedLog, keep_tails_aside, put_back};
use crate::writer::pending_deletions::Deleted;
use crate::writer::store::{RunState, Store};

impl<D: Disk> Store<D> {
    /// Takes a log out of use, and puts an empty one in its place.
    pub(crate) fn begin_copy(&mut self, log: LogId) -> Result<(), StoreError> {
        assert!(!self.outdated.contains_key(&log), "{log:?} is being copied already");

        // The files must stay as the recovery points describe them, also that of an orderly
        // shutdown.
        self.tidy(&[log], RunState::Stopping)?;
        self.sync_everything()?;

        let may_have_strays = !self.set_strays_aside(log)?;
        let writer = self.take_writer(log);
        let (dir, interval) = {
            let state = read(&writer.state);
            (Arc::clone(&state.dir), state.interval)
        };
        let replaced = self.replacements.take_of_log(log);
        let trimmed = self.deletions.take_segments(&dir);
        let known_at = writer.known_at;
        let disk = &self.shared.disk;
        let old = self.point.remove(self.id, log, |number| {
            let old = OutdatedLog {
                writer,
                number,
                replaced,
                trimmed,
                may_have_strays,
                is_superseded: false,
            };
            disk.rename(&dir, &old.outdated_dir())?;
            let entry = old.log_point(log);
            Ok((old, entry))
        })?;
        disk.sync(&[], &[""])?;

        let state = LogState { dir: old.outdated_dir().into(), ..read(&old.writer.state).clone() };
        self.shared.put(log.outdated(), state);
        self.outdated.insert(log, old);

        self.create(log, &dir, interval);
        self.writer(log).known_at = known_at;
        Ok(())
    }

    /// Makes the copy of a log the one that counts, if it is not yet. If the disk is full, the log
    /// refuses appends until a truncation has tried again: a crash would remove them.
    pub(crate) fn finish_copy(&mut self, log: LogId) -> Result<(), StoreError> {
        let Some(old) = self.outdated.get_mut(&log) else { return Ok(()) };
        old.is_superseded = true;

        self.sync_everything()?;
        if self.save_point(RunState::Running)? {
            return Ok(());
        }

        self.round.is_point_behind = true;

        let message =
            "the disk is too full to finish the copy: there is no room for a new recovery point";
        Err(self.out_of_space(log, message))
    }

    /// Finishes a copy that could not be finished because the disk was full.
    pub(crate) fn finish_copy_again(&mut self, log: LogId) -> Result<(), StoreError> {
        let is_due = self.outdated.get(&log).is_some_and(|old| old.is_superseded);
        if is_due { self.finish_copy(log) } else { Ok(()) }
    }

    /// Removes the copy of a log, and uses the outdated log again.
    pub(crate) fn abandon_copy(&mut self, log: LogId) -> Result<(), StoreError> {
        // A start must not write what the journal has of the copy to the old log.
        self.round.pending.remove(&log);
        self.sync_everything()?;

        let mut old = self.outdated.remove(&log).expect("only a copy under way is abandoned");
        let dir = old.own_dir();
        self.shared.take(log.outdated());
        self.take_writer(log);
        self.replacements.take_of_log(log);
        self.deletions.take_segments(&dir);
        if let Some(aside) = put_back(&self.shared.disk, &old.outdated_dir(), &dir)? {
            self.note_kept(&aside);
        }

        let state = read(&old.writer.state).clone();
        old.writer.point_end = state.end;
        old.writer.state = self.shared.put(log, state);
        self.logs.insert(log, old.writer);
        old.replaced.into_iter().for_each(|replaced| self.replacements.push(replaced));
        old.trimmed.into_iter().for_each(|segment| self.deletions.push(segment));
        Ok(())
    }

    /// Removes the outdated log of a log that is being removed. The new number voids its entry in
    /// the recovery point.
    pub(crate) fn remove_outdated(&mut self, log: LogId) -> DiskResult<()> {
        let Some(old) = self.outdated.remove(&log) else { return Ok(()) };
        let renamed = self
            .point
            .remove(self.id, log, |number| Ok((self.rename_outdated(log, &old, number)?, None)))?;
        self.delete_renamed(renamed)
    }

    /// Removes the outdated logs whose copies the recovery point on disk describes.
    pub(crate) fn remove_superseded_logs(&mut self) -> DiskResult<()> {
        let superseded: Vec<_> = self.outdated.extract_if(.., |_, old| old.is_superseded).collect();

        for (log, old) in superseded {
            let renamed = self.rename_outdated(log, &old, old.number)?;
            self.delete_renamed(renamed)?;
        }
        Ok(())
    }

    /// Renames the directory of an outdated log, to remove it or to keep its tails. Returns the name.
    fn rename_outdated(&self, log: LogId, old: &OutdatedLog, removal: u64) -> DiskResult<String> {
        self.shared.take(log.outdated());

        let aside = names::aside_dir(&old.own_dir(), removal);
        if old.writer.unsaved_tail.is_some() || old.may_have_strays {
            self.shared.disk.rename(&old.outdated_dir(), &aside)?;
            return Ok(aside);
        }
        if keep_tails_aside(&self.shared.disk, &old.outdated_dir(), &aside)? {
            return Ok(aside);
        }

        let gone = names::deleted_dir(&old.own_dir(), removal);
        self.shared.disk.rename(&old.outdated_dir(), &gone)?;
        Ok(gone)
    }

    fn delete_renamed(&mut self, renamed: String) -> DiskResult<()> {
        self.shared.disk.sync(&[], &[""])?;
        match renamed.ends_with(names::ASIDE) {
            true => self.note_kept(&renamed),
            false => self.deletions.push(Deleted::Directory(renamed)),
        }
        Ok(())
    }

    /// Takes a log out of the store. All of it is synced. Its failures do not concern the log that
    /// takes its place.
    fn take_writer(&mut self, log: LogId) -> LogWriter {
        let writer = self.logs.remove(&log).expect("an operation for a log that exists");
        self.shared.take(log);
        self.full.remove(&log);
        self.round.failed.remove(&log);

        self.deletions.forget_superseded(&read(&writer.state).dir);
        writer
    }
}
