//! Putting a compacted segment in the place of the old ones.
//!
//! The recovery point decides which segments exist, so an old segment stays on disk until a
//! recovery point names the new one:
//! - The lane uses the new segment from `Replace` on, and its file keeps the name
//!   `<base>.<n>.cleaned`.
//! - The next recovery point names the new segment, with its `n`.
//! - Then the file is renamed over the old one, and the other files that it replaces are removed.
//!
//! After a crash before the second step, the old segments count. After a crash in the third step,
//! the start finishes it ([`super::recover`]). The lane needs no sync of its own for any of this,
//! only the one after the renames.

use std::collections::BTreeSet;
use std::sync::Arc;

use quipu_protocol::ids::{LogId, Offset};

use crate::checksummed_file::remove_if_there;
use crate::disk::{Disk, DiskErrorKind};
use crate::file_cache::SegmentKey;
use crate::index_files::remove_indexes;
use crate::names::{self, DELETED, FileKind};
use crate::ops::{CleanedSegment, LogFailure};
use crate::shared_state::{LogState, Segment, View, read, write};
use crate::store::{Reclaim, Replaced, Store, Trouble};

impl<D: Disk> Store<D> {
    /// Uses a compacted segment from now on, or discards it if the log has changed since it was
    /// written.
    pub(crate) fn replace(&mut self, log: LogId, new: CleanedSegment) -> Result<(), Trouble> {
        let state = Arc::clone(&self.lane(log).state);
        let dir = Arc::clone(&read(&state).dir);
        let place = place_of(&read(&state), &new).filter(|_| self.lane(log).rebirth.is_none());
        // From now on, offsets may have gaps. Without room for the mark, the old segments stay.
        let is_marked = place.is_some() && self.has_mark(log)?;
        let Some(first) = place.filter(|_| is_marked) else {
            return Ok(remove_if_there(
                &self.shelf.disk,
                &names::cleaned(&dir, new.span.base, new.birth),
            )?);
        };
        let gone: Vec<View> = {
            let state = read(&state);
            (first..first + new.replaces.len()).map(|i| state.view(log, i)).collect()
        };
        self.take_over(&new, &gone);
        for old in &gone {
            remove_indexes(&self.shelf.disk, old)?;
            self.shelf.files.forget(&old.key);
            self.shelf.indexes.forget(&old.key);
            // After a crash before the next recovery point, the old segment counts. It must stay as
            // durable as it is.
            if !self.options.synced {
                self.unsynced.remove(&old.key);
            }
        }
        let merged = gone[1..].iter().map(|old| old.key.base).collect();
        self.replaced.push(Replaced { log, base: new.span.base, n: new.birth, merged });
        self.round.replaced.push((log, new));
        Ok(())
    }

    /// Marks a log as compacted. Returns false if there is no room, in which case appends to the
    /// log may go on.
    fn has_mark(&mut self, log: LogId) -> Result<bool, Trouble> {
        let was_full = self.full.contains(&log);
        match self.mark_compacted(log) {
            Ok(()) => Ok(true),
            Err(Trouble::Log(_)) => {
                if !was_full {
                    self.full.remove(&log);
                }
                Ok(false)
            }
            Err(dead) => Err(dead),
        }
    }

    /// Shows the new segment to readers.
    fn take_over(&self, new: &CleanedSegment, gone: &[View]) {
        let log = gone[0].key.log;
        let base = new.span.base;
        let birth = new.birth;
        // The cleaner has left the indexes in the cache. They are written to files with the next
        // checkpoint.
        let key = SegmentKey { log, base, birth };
        let loaded = self.shelf.indexes.get(&key).map(|indexes| Box::new((*indexes).clone()));
        let segment = Segment { span: new.span, birth, loaded, filed: None, filed_bytes: 0 };
        let state = self.shelf.log(log).expect("the caller has looked at it");
        let mut state = write(&state);
        let first = state.segment_of(base);
        state.segments.splice(first..first + gone.len(), [segment]);
        state.aborted.retain(|with| *with < base || *with >= new.end);
        if new.has_aborted {
            state.aborted.insert(base);
        }
        state.moving.insert(base, birth);
        state.replacements += 1;
    }

    /// Returns the state of a log that is to be truncated, with all compacted segments in their
    /// places. Otherwise a crash could bring back an old segment that has what was truncated.
    pub(crate) fn with_segments_in_place(
        &mut self,
        log: LogId,
        state: LogState,
    ) -> Result<LogState, Trouble> {
        if state.moving.is_empty() {
            return Ok(state);
        }
        self.sync_everything()?;
        if !self.save_point(false)? {
            self.full.insert(log);
            let message = "the disk is too full to truncate the log: there is no room for a new \
                           recovery point";
            return Err(Trouble::Log(LogFailure { log, full: true, message: message.into() }));
        }
        Ok(read(&self.lane(log).state).clone())
    }

    /// Gives compacted segments their final names, and removes the files that they replace. The
    /// recovery point on disk names the new segments already.
    pub(crate) fn finish_replacements(&mut self) -> Result<(), Trouble> {
        let replaced = std::mem::take(&mut self.replaced);
        let mut dirs = BTreeSet::new();
        let disk = self.shelf.disk.clone();
        for Replaced { log, base, n, merged } in &replaced {
            let dir = Arc::clone(&read(&self.lane(*log).state).dir);
            match disk
                .rename(&names::cleaned(&dir, *base, *n), &names::file(&dir, *base, FileKind::Log))
            {
                // Its readers find out, as with any other missing file.
                Err(e) if e.kind == DiskErrorKind::NotFound => {}
                renamed => renamed?,
            }
            for base in merged {
                remove_if_there(&disk, &names::file(&dir, *base, FileKind::Log))?;
            }
            dirs.insert(dir);
        }
        if !dirs.is_empty() {
            disk.sync(&[], &dirs.iter().map(|dir| &**dir).collect::<Vec<_>>())?;
        }
        for Replaced { log, base, .. } in replaced {
            write(&self.lane(log).state).moving.remove(&base);
        }
        Ok(())
    }

    /// Removes the file of a compacted segment that is trimmed before it was in its place. The
    /// files that it has replaced are sent away like trimmed segments, because the recovery point
    /// still names them.
    pub(crate) fn drop_replacement(&mut self, view: &View) -> Result<(), Trouble> {
        let Some(n) = view.moving else { return Ok(()) };
        let disk = self.shelf.disk.clone();
        remove_if_there(&disk, &names::cleaned(&view.dir, view.key.base, n))?;
        let is_it = |replaced: &mut Replaced| (replaced.log, replaced.n) == (view.key.log, n);
        for base in self.replaced.extract_if(.., is_it).flat_map(|replaced| replaced.merged) {
            let path = names::file(&view.dir, base, FileKind::Log);
            let gone = format!("{path}{DELETED}");
            disk.rename(&path, &gone)?;
            self.reclaim.push(Reclaim::Segment { path: gone, dir: view.dir.to_string() });
        }
        Ok(())
    }
}

/// Returns the index of the first segment that the new one replaces, if all of them are as they
/// were and closed.
fn place_of(state: &LogState, new: &CleanedSegment) -> Option<usize> {
    let first = state.segment_of(new.span.base);
    let old = state.segments.get(first..first + new.replaces.len())?;
    let next: Offset = state.segments.get(first + new.replaces.len())?.span.base;
    let same = old.iter().map(|s| (s.span.base, s.birth)).eq(new.replaces.iter().copied());
    (same && next == new.end && state.offline.is_none()).then_some(first)
}
