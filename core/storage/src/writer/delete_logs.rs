//! Removing logs, and setting logs aside.

use quipu_protocol::ids::LogId;

use crate::disk::{Disk, DiskErrorKind};
use crate::error::StoreError;
use crate::files::{crash_file, names};
use crate::locks::read;
use crate::writer::outdated_log::{files_beside_tails, remove_renamed};
use crate::writer::pending_deletions::Deleted;
use crate::writer::store::Store;

impl<D: Disk> Store<D> {
    /// Removes a log, but for its truncated tails. Its directory is emptied once the removal is durable.
    pub(crate) fn remove(&mut self, log: LogId) -> Result<(), StoreError> {
        if self.writer(log).unsaved_tail.is_some() {
            return self.set_aside(log);
        }
        self.remove_outdated(log)?;
        if !self.set_strays_aside(log)? {
            return self.set_aside(log);
        }

        let dir = read(&self.writer(log).state).dir.to_string();
        let others = match files_beside_tails(&self.shared.disk, &dir) {
            Err(error) if error.kind == DiskErrorKind::NotFound => None,
            listed => listed?,
        };
        let Some(others) = others else {
            if let Some(gone) = self.take_out(log, names::deleted_dir)? {
                self.deletions.push(Deleted::Directory(gone));
            }
            return Ok(());
        };

        if let Some(aside) = self.take_out(log, names::aside_dir)? {
            self.note_kept(&aside);
            remove_renamed(&self.shared.disk, &aside, &others)?;
        }
        Ok(())
    }

    /// Takes a log out of use and keeps its files.
    pub(crate) fn set_aside(&mut self, log: LogId) -> Result<(), StoreError> {
        if log == LogId::METADATA {
            crash_file::note_lost_metadata(&self.shared.disk)?;

            if !self.logs.contains_key(&log) {
                return Ok(());
            }
        }

        // A copy has only what the leader has.
        if self.outdated.get(&log).is_some_and(|old| !old.is_superseded) {
            self.abandon_copy(log)?;
        }
        self.remove_outdated(log)?;

        if let Some(aside) = self.take_out(log, names::aside_dir)? {
            self.note_kept(&aside);
        }
        Ok(())
    }

    /// Removes a log from the store and renames its directory. Returns the new name, or `None` if
    /// there was no directory.
    fn take_out(
        &mut self,
        log: LogId,
        renamed: impl Fn(&str, u64) -> String,
    ) -> Result<Option<String>, StoreError> {
        self.writer(log);
        self.round.pending.remove(&log);
        if self.journal.has_log(log) {
            // Otherwise a start could write its records to a later log with the same id.
            self.sync_everything()?;
        }

        let writer = self.logs.remove(&log).expect("looked at just now");
        self.shared.take(log);
        self.full.remove(&log);
        self.replacements.take_of_log(log);
        self.round.segments_written.retain(|key, _| key.log != log);
        self.round.writes.retain(|write| write.key.log != log);

        let dir = read(&writer.state).dir.to_string();
        self.round.dirs.remove(&dir);
        self.unsynced.remove_log(log, &dir);
        self.deletions.forget_superseded(&dir);

        let gone = self.point.remove(self.id, log, |number| {
            let gone = renamed(&dir, number);
            match self.shared.disk.rename(&dir, &gone) {
                Ok(()) => Ok((Some(gone), None)),
                Err(e) if e.kind == DiskErrorKind::NotFound => Ok((None, None)),
                Err(e) => Err(e),
            }
        })?;

        if gone.is_some() {
            self.deletions.take_segments(&dir);
            self.round.dirs.insert(String::new());
        }
        Ok(gone)
    }
}
