//! The append journal: a round of small appends to many logs is synced with one file instead of one
//! for each log.
//!
//! The appends are written to their segments as always, but only the journal is synced: it has the
//! same bytes, each with its place. The segments are synced beside the lane once a file of the
//! journal is full. After a power loss, a start writes what the journal has to the segments again
//! (`journal_frames.rs`), and recovers the logs as if they had been synced. A checkpoint therefore
//! need not sync them.
//!
//! The journal must never bring back what has changed since. Before that can happen, everything is
//! synced and the journal is emptied: before a log is truncated, restarted or removed, and before a
//! compacted segment takes the place of one with appends in the journal. Trimmed segments are not
//! created again.
//!
//! The metadata log is synced directly, because the quorum relies on it.

use std::collections::BTreeSet;

use bytes::Bytes;
use quipu_protocol::ids::{LogId, WriteSequence};
use quipu_protocol::record::Batch;

use crate::checksummed_file::remove_if_there;
use crate::disk::Disk;
use crate::file_cache::SegmentKey;
use crate::journal_frames::{AppendJournal, BYTES_A_SEGMENT, Write, encode};
use crate::names;
use crate::ops::StoreOp;
use crate::store::{Store, Trouble};

/// The most journaled bytes for each segment on the slowest disk. A sync of the segment writes a
/// whole page, too.
const PAGE_BYTES: usize = 4 << 10;
/// A disk takes about as long for so many syncs as for the bytes of a full round.
const SYNCS_A_ROUND: usize = 512;

impl<D: Disk> Store<D> {
    /// Sets the bytes that the disk stores in a full round. The less bandwidth it has, the less is
    /// written twice.
    pub fn set_round_bytes(&mut self, round_bytes: usize) {
        self.journaled_bytes = (round_bytes / SYNCS_A_ROUND).clamp(PAGE_BYTES, BYTES_A_SEGMENT);
    }

    /// Returns whether these operations are small appends to many logs. [`Store::run`] may then
    /// sync them through the journal, which [`Store::write`] never does.
    pub fn suits_journal(&self, round: &[(WriteSequence, StoreOp)]) -> bool {
        let mut logs = BTreeSet::new();
        let mut bytes = 0;

        for (_, op) in round {
            let StoreOp::Append { log, batches, .. } = op else { return false };
            logs.insert(*log);
            bytes += batches.iter().map(Batch::size).sum::<usize>();
        }

        logs.len() >= self.options.journal_from_segments.max(1)
            && bytes <= logs.len() * self.journaled_bytes
            && bytes as u64 <= self.options.journal_bytes / 4
    }

    /// Makes this round durable through the journal. Returns false, and has changed nothing, if the
    /// round has other changes, or if syncing its segments costs less.
    pub(crate) fn journal_round(&mut self) -> Result<bool, Trouble> {
        let mut writes = std::mem::take(&mut self.round.writes);
        if !self.options.synced || writes.len() < self.options.journal_from_segments {
            return Ok(false);
        }

        writes.retain(|write| write.key.log != LogId::METADATA);
        let segments: BTreeSet<SegmentKey> = writes.iter().map(|write| write.key).collect();
        if segments.len() < self.options.journal_from_segments.max(1) {
            return Ok(false);
        }
        let bytes: usize = writes.iter().flat_map(|write| &write.parts).map(Bytes::len).sum();
        let is_journaled = |key: &SegmentKey| key.log == LogId::METADATA || segments.contains(key);
        let only_appends = self.round.dirs.is_empty()
            && self.round.others.is_empty()
            && self.round.touched.keys().all(is_journaled);
        if !only_appends || bytes > segments.len() * self.journaled_bytes {
            return Ok(false);
        }
        self.write_frame(&writes)
    }

    /// Returns the next frame, for the file of the journal that has room for it. Returns `None` if
    /// there is no room.
    fn next_frame(&mut self, writes: &[Write]) -> Result<Option<Bytes>, Trouble> {
        let room = self.options.journal_bytes / 2;
        let frame = |store: &Self| {
            let current = &store.journal.files[store.journal.current];
            Some(encode(current.generation, writes))
                .filter(|frame| current.end + frame.len() as u64 <= room)
        };
        match frame(self) {
            None if self.change_journal_file()? => Ok(frame(self)),
            found => Ok(found),
        }
    }

    fn write_frame(&mut self, writes: &[Write]) -> Result<bool, Trouble> {
        let Some(frame) = self.next_frame(writes)? else { return Ok(false) };
        let disk = self.shelf.disk.clone();
        let at = self.journal.current;
        let mut dirs = Vec::new();
        let current = &mut self.journal.files[at];
        if current.file.is_none() {
            match disk.create(names::JOURNAL[at]) {
                Err(e) if e.is_shortage() => return Ok(false),
                created => current.file = Some(created?),
            }
            dirs.push("");
        }
        let length = frame.len() as u64;
        let file = current.file.as_ref().expect("created just now");
        match disk.write_at(file, current.end, &[frame]) {
            Err(e) if e.is_shortage() => {
                // Its name may not be durable.
                current.file.take_if(|_| !dirs.is_empty());
                return Ok(false);
            }
            written => written?,
        }
        let files = vec![file.clone()];
        self.sync_journal(files, &dirs)?;
        let current = &mut self.journal.files[at];
        current.end += length;
        current.segments.extend(writes.iter().map(|write| (write.key.log, write.key.base)));
        Ok(true)
    }

    /// Syncs the journal and what the round has written to the metadata log. The other segments
    /// follow later.
    fn sync_journal(&mut self, mut files: Vec<D::File>, dirs: &[&str]) -> Result<(), Trouble> {
        for (key, (file, dir)) in std::mem::take(&mut self.round.touched) {
            if key.log == LogId::METADATA {
                files.push(file);
            } else {
                self.unsynced.insert(key, dir);
            }
        }
        Ok(self.shelf.disk.sync(&files, dirs)?)
    }

    /// Lets the other file take the next frames. Returns false if it still has appends whose
    /// segments are not synced.
    fn change_journal_file(&mut self) -> Result<bool, Trouble> {
        let other = 1 - self.journal.current;
        if !self.journal.files[other].segments.is_empty() {
            if !self.is_early_sync_done() {
                return Ok(false);
            }
            let emptied = self.write_empty_frame(other)?;
            self.shelf.disk.sync(emptied.as_slice(), &[])?;
            self.journal.files[other].segments.clear();
            self.end_early_sync();
        }
        self.journal.current = other;
        Ok(true)
    }

    /// Hides all frames of a file behind one without writes, which is of the next generation.
    /// Returns the file, if there is one.
    fn write_empty_frame(&mut self, at: usize) -> Result<Option<D::File>, Trouble> {
        self.journal.generation += 1;
        let emptied = &mut self.journal.files[at];
        emptied.generation = self.journal.generation;
        let Some(file) = &emptied.file else { return Ok(None) };
        let frame = encode(emptied.generation, &[]);
        emptied.end = frame.len() as u64;
        self.shelf.disk.write_at(file, 0, &[frame])?;
        Ok(Some(file.clone()))
    }

    /// Empties the journal, durably. Everything in it must have been synced to the segments.
    pub(crate) fn empty_journal(&mut self) -> Result<(), Trouble> {
        if self.journal.is_empty() {
            return Ok(());
        }
        // The file that is written next must have the later generation.
        let mut files = Vec::new();
        let current = self.journal.current;
        for at in [current, 1 - current] {
            files.extend(self.write_empty_frame(at)?);
        }
        self.shelf.disk.sync(&files, &[])?;
        self.journal.files.iter_mut().for_each(|file| file.segments.clear());
        Ok(())
    }

    /// Removes the journal before an orderly stop, so that older releases can open the directory.
    /// The caller syncs that.
    pub(crate) fn remove_journal(&mut self) -> Result<(), Trouble> {
        assert!(self.journal.is_empty(), "its appends are synced");
        self.journal = AppendJournal::default();
        names::JOURNAL.iter().try_for_each(|name| remove_if_there(&self.shelf.disk, name))?;
        Ok(())
    }
}
