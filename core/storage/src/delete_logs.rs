//! Removing logs, and setting logs aside.

use quipu_protocol::ids::LogId;

use crate::crash_file;
use crate::disk::{Disk, DiskErrorKind};
use crate::lanes::RECORDS_LANE;
use crate::names;
use crate::shared_state::read;
use crate::store::{Reclaim, Store, Trouble};

impl<D: Disk> Store<D> {
    /// Removes a log. Its directory is emptied once the removal is durable.
    pub(crate) fn remove(&mut self, log: LogId) -> Result<(), Trouble> {
        if let Some(gone) = self.take_out(log, names::deleted_dir)? {
            self.reclaim.push(Reclaim::Directory(gone));
        }
        Ok(())
    }

    /// Takes a log out of use and keeps its files.
    pub(crate) fn set_aside(&mut self, log: LogId) -> Result<(), Trouble> {
        if log == LogId::METADATA {
            crash_file::note_lost_metadata(&self.shelf.disk)?;

            if !self.logs.contains_key(&log) {
                return Ok(());
            }
        }

        self.take_out(log, names::aside_dir)?;

        // A recovery point with a later removal by the records' lane must not name this log. That
        // lane is still idle: only a start sets the metadata aside.
        if self.id != RECORDS_LANE {
            self.sync_everything()?;
            self.share_point();
        }
        Ok(())
    }

    /// Removes a log from the store and renames its directory. Returns the new name, or `None` if
    /// there was no directory.
    fn take_out(
        &mut self,
        log: LogId,
        renamed: impl Fn(&str, u64) -> String,
    ) -> Result<Option<String>, Trouble> {
        self.lane(log);
        self.remove_outdated(log)?;
        self.round.pending.remove(&log);
        if self.journal.has_log(log) {
            // Otherwise a start could write its records to a later log with the same id.
            self.sync_everything()?;
        }
        let lane = self.logs.remove(&log).expect("looked at just now");
        self.shelf.take(log);
        self.full.remove(&log);
        self.replaced.retain(|replaced| replaced.log != log);
        self.round.touched.retain(|key, _| key.log != log);
        self.round.writes.retain(|write| write.key.log != log);
        self.unsynced.retain(|key, _| key.log != log);
        let dir = read(&lane.state).dir.to_string();
        self.round.dirs.remove(&dir);
        self.unsynced_dirs.remove(&dir);
        let inside = format!("{dir}/");
        self.superseded.retain(|path| !path.starts_with(&inside));
        let gone = renamed(&dir, self.next_removal());
        match self.shelf.disk.rename(&dir, &gone) {
            Ok(()) => {}
            Err(e) if e.kind == DiskErrorKind::NotFound => return Ok(None),
            Err(e) => return Err(e.into()),
        }
        self.reclaim.retain(|r| !matches!(r, Reclaim::Segment { dir: d, .. } if *d == dir));
        self.markers.retain(|r| !matches!(r, Reclaim::Segment { dir: d, .. } if *d == dir));
        self.round.dirs.insert(String::new());
        Ok(Some(gone))
    }
}
