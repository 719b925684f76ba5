//! Outdated logs: a log that is copied anew from its leader is kept until the copy is complete.
//!
//! ```text
//! BeginCopy     t-0-<id> is renamed to t-0-<id>.<n>.outdated; the copy is written to a new t-0-<id>
//! FinishCopy    a recovery point names the copy; then the outdated directory is removed, but for truncated tails
//! AbandonCopy   the copy is removed, and the outdated directory gets its name back. A start does the same
//! ```
//!
//! Until the copy is finished, every recovery point describes the outdated log and has the name of
//! its directory. `n` is counted with the removals of logs, so a start also recognizes a directory
//! that is newer than the recovery point. Meanwhile the outdated log can be read by
//! [`LogId::outdated`].

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_protocol::ids::LogId;

use crate::disk::{Disk, DiskResult};
use crate::names::{self, Named};
use crate::ops::{LogFailure, TailKind};
use crate::recovery_point::{LogPoint, RecoveryPoint};
use crate::shared_state::{LogState, read};
use crate::store::{Lane, OutdatedLog, Reclaim, Store, Trouble};
use crate::sync::{log_point, remove_dir_if_there};

/// The suffix of the directory of an outdated log.
const OUTDATED: &str = ".outdated";

impl OutdatedLog {
    fn own_dir(&self) -> Arc<str> {
        Arc::clone(&read(&self.lane.state).dir)
    }

    fn outdated_dir(&self) -> String {
        format!("{}.{}{OUTDATED}", self.own_dir(), self.number)
    }
}

impl<D: Disk> Store<D> {
    /// Takes a log out of use, and puts an empty one in its place.
    pub(crate) fn begin_copy(&mut self, log: LogId) -> Result<(), Trouble> {
        assert!(!self.outdated.contains_key(&log), "{log:?} is being copied already");

        // The files must stay as the recovery points describe them, also that of an orderly
        // shutdown.
        self.tidy(&[log], true)?;
        self.sync_everything()?;

        let lane = self.take_lane(log);
        let (dir, interval) = {
            let state = read(&lane.state);
            (Arc::clone(&state.dir), state.interval)
        };
        let replaced = self.replaced.extract_if(.., |replaced| replaced.log == log).collect();
        let trimmed = self.take_trimmed(&dir);
        let known_at = lane.known_at;
        let old = OutdatedLog {
            lane,
            number: self.next_removal(),
            replaced,
            trimmed,
            is_superseded: false,
        };

        self.shelf.disk.rename(&dir, &old.outdated_dir())?;
        self.shelf.disk.sync(&[], &[""])?;
        let state = LogState { dir: old.outdated_dir().into(), ..read(&old.lane.state).clone() };
        self.shelf.put(log.outdated(), state);
        self.outdated.insert(log, old);

        self.create_in(log, &dir, interval);
        self.lane(log).known_at = known_at;
        Ok(())
    }

    /// Makes the copy of a log the one that counts, if it is not yet. If the disk is full, the log
    /// refuses appends until a truncation has tried again: a crash would remove them.
    pub(crate) fn finish_copy(&mut self, log: LogId) -> Result<(), Trouble> {
        let Some(old) = self.outdated.get_mut(&log) else { return Ok(()) };
        old.is_superseded = true;

        self.sync_everything()?;
        if self.save_point(false)? {
            return Ok(());
        }

        self.round.unkept = true;
        self.full.insert(log);
        let message =
            "the disk is too full to finish the copy: there is no room for a new recovery point";
        Err(Trouble::Log(LogFailure { log, full: true, message: message.into() }))
    }

    /// Finishes a copy that could not be finished because the disk was full.
    pub(crate) fn finish_copy_again(&mut self, log: LogId) -> Result<(), Trouble> {
        let is_due = self.outdated.get(&log).is_some_and(|old| old.is_superseded);
        if is_due { self.finish_copy(log) } else { Ok(()) }
    }

    /// Removes the copy of a log, and uses the outdated log again.
    pub(crate) fn abandon_copy(&mut self, log: LogId) -> Result<(), Trouble> {
        // A start must not write what the journal has of the copy to the old log.
        self.round.pending.remove(&log);
        self.sync_everything()?;

        let mut old = self.outdated.remove(&log).expect("only a copy under way is abandoned");
        let dir = old.own_dir();
        self.shelf.take(log.outdated());
        self.take_lane(log);
        self.replaced.retain(|replaced| replaced.log != log);
        self.take_trimmed(&dir);
        put_back(&self.shelf.disk, &old.outdated_dir(), &dir)?;

        let state = read(&old.lane.state).clone();
        old.lane.point_end = state.end;
        old.lane.state = self.shelf.put(log, state);
        self.logs.insert(log, old.lane);
        self.replaced.extend(old.replaced);
        self.reclaim.extend(old.trimmed);
        Ok(())
    }

    /// Removes the outdated log of a log that is being removed. The new number voids its entry in
    /// the recovery point.
    pub(crate) fn remove_outdated(&mut self, log: LogId) -> Result<(), Trouble> {
        let Some(old) = self.outdated.remove(&log) else { return Ok(()) };
        let number = self.next_removal();
        self.send_outdated_away(log, &old, number)
    }

    /// Removes the outdated logs whose copies the recovery point on disk describes.
    pub(crate) fn remove_superseded_logs(&mut self) -> Result<(), Trouble> {
        let superseded: Vec<_> = self.outdated.extract_if(.., |_, old| old.is_superseded).collect();

        for (log, old) in superseded {
            let aside = names::aside_dir(&old.own_dir(), old.number);

            if keep_tails_aside(&self.shelf.disk, &old.outdated_dir(), &aside)? {
                self.shelf.take(log.outdated());
            } else {
                self.send_outdated_away(log, &old, old.number)?;
            }
        }
        Ok(())
    }

    /// Returns the recovery point's entry for a log: that of the outdated log, while its copy is
    /// not complete.
    pub(crate) fn point_of(&self, log: LogId, lane: &Lane) -> Option<LogPoint> {
        match self.outdated.get(&log).filter(|old| !old.is_superseded) {
            Some(old) => Some(LogPoint { dir: old.outdated_dir(), ..log_point(log, &old.lane)? }),
            None => log_point(log, lane),
        }
    }

    fn send_outdated_away(
        &mut self,
        log: LogId,
        old: &OutdatedLog,
        removal: u64,
    ) -> Result<(), Trouble> {
        self.shelf.take(log.outdated());

        let gone = names::deleted_dir(&old.own_dir(), removal);
        self.shelf.disk.rename(&old.outdated_dir(), &gone)?;
        self.shelf.disk.sync(&[], &[""])?;
        self.reclaim.push(Reclaim::Directory(gone));
        Ok(())
    }

    /// Takes a log out of the store. All of it is synced. Its failures do not concern the log that
    /// takes its place.
    fn take_lane(&mut self, log: LogId) -> Lane {
        let lane = self.logs.remove(&log).expect("an operation for a log that exists");
        self.shelf.take(log);
        self.full.remove(&log);
        self.round.failed.remove(&log);

        let inside = format!("{}/", read(&lane.state).dir);
        self.superseded.retain(|path| !path.starts_with(&inside));
        lane
    }

    /// Takes the trimmed segments in a directory that are still to be emptied or removed.
    fn take_trimmed(&mut self, dir: &str) -> Vec<Reclaim> {
        let is_inside =
            |item: &mut Reclaim| matches!(item, Reclaim::Segment { dir: of, .. } if of == dir);
        self.reclaim
            .extract_if(.., is_inside)
            .chain(self.markers.extract_if(.., is_inside))
            .collect()
    }
}

/// The directory of an outdated log that a start has found.
pub(crate) struct OutdatedDir {
    log: LogId,
    number: u64,
    name: String,
    /// The name that it had before.
    own_name: String,
}

impl OutdatedDir {
    /// Parses the name of a directory. Returns `None` if it is not that of an outdated log.
    pub(crate) fn parse(name: &str) -> Option<OutdatedDir> {
        let (own_name, number) = name.strip_suffix(OUTDATED)?.rsplit_once('.')?;
        let log = names::parse_log_dir(own_name)?;
        Some(OutdatedDir {
            log,
            number: number.parse().ok()?,
            name: name.into(),
            own_name: own_name.into(),
        })
    }

    /// Puts the outdated log back in the place of its copy, or removes it if the copy was finished.
    /// `logs` has the directories of all logs.
    pub(crate) fn recover<D: Disk>(
        self,
        disk: &D,
        point: &RecoveryPoint,
        logs: &mut BTreeMap<LogId, String>,
    ) -> DiskResult<()> {
        // The recovery point may have its name only in memory. A power loss must not bring back the
        // one before it.
        disk.sync(&[], &[""])?;

        let is_named = point.logs.iter().any(|log| log.dir == self.name);
        if !is_named && self.number <= point.removals {
            if !keep_tails_aside(disk, &self.name, &names::aside_dir(&self.own_name, self.number))?
            {
                remove_dir_if_there(disk, &self.name)?;
            }
            return disk.sync(&[], &[""]);
        }

        put_back(disk, &self.name, &self.own_name)?;
        logs.insert(self.log, self.own_name);
        Ok(())
    }
}

/// Sets the directory of a replaced log aside if it has truncated tails that only people may
/// remove, and removes its other files. Returns whether it did.
fn keep_tails_aside<D: Disk>(disk: &D, dir: &str, aside: &str) -> DiskResult<bool> {
    let is_kept = |name: &str| matches!(names::parse(name), Some(Named::Tail(.., kind)) if kind != TailKind::Torn);

    let entries = match disk.list(dir) {
        Ok(entries) if entries.iter().any(|(name, _)| is_kept(name)) => entries,
        Ok(_) => return Ok(false),
        // Nothing is removed unseen.
        Err(error) if error.is_shortage() => Vec::new(),
        Err(error) => return Err(error),
    };

    disk.rename(dir, aside)?;
    disk.sync(&[], &[""])?;

    for (name, _) in entries.iter().filter(|(name, bytes)| bytes.is_some() && !is_kept(name)) {
        disk.remove(&format!("{aside}/{name}"))?;
    }
    Ok(true)
}

/// Removes the copy in `dir`, and gives that name to the outdated directory.
fn put_back<D: Disk>(disk: &D, outdated_dir: &str, dir: &str) -> DiskResult<()> {
    remove_dir_if_there(disk, dir)?;
    disk.sync(&[], &[""])?;
    disk.rename(outdated_dir, dir)?;
    disk.sync(&[], &[""])
}
