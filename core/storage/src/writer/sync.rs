//! Syncing a round of writes.

use std::sync::Arc;

use quipu_protocol::ids::{LogId, WriteSequence};

use crate::disk::{Disk, DiskResult};
use crate::error::StoreError;
use crate::files::synced_ends::SlotWrite;
use crate::locks::{read, write};
use crate::ops::{StoreOp, SyncedEnd};
use crate::segment::file_cache::SegmentKey;
use crate::writer::append_journal::RoundKind;
use crate::writer::early_sync::EarlySync;
use crate::writer::journal_file::UnsyncedFrame;
use crate::writer::store::Store;

/// A lane may overlap one sync for so many files that it may keep open.
const OPEN_FILES_A_SYNC: usize = 8;

/// A segment that a round has written to, with its file and directory.
type Touched<D> = (SegmentKey, <D as Disk>::File, Arc<str>);

impl<D: Disk> Store<D> {
    /// Syncs the files that this round has written and the directories that it has changed, all at
    /// once. A new segment's directory entry is then synced at the same time as its contents, and
    /// neither counts without the other.
    pub(crate) fn sync_round(&mut self) -> DiskResult<()> {
        self.write_journal()?;
        self.sync_files()
    }

    /// Writes the appends of this round to the journal, if they suit it.
    pub(crate) fn write_journal(&mut self) -> DiskResult<()> {
        self.journal.free_bytes = self.space.0;
        self.last_round = self.journal.write_round(
            &self.shared.disk,
            &self.options,
            &mut self.round,
            &mut self.unsynced,
        )?;
        Ok(())
    }

    /// Returns the most rounds that may be synced through the journal at once. Each needs two file
    /// descriptors, which a process with a low limit must leave to its segments.
    pub(crate) fn most_syncs(&self) -> usize {
        (self.options.max_open_files / OPEN_FILES_A_SYNC).max(1)
    }

    /// Returns whether the last round had small appends, so that its time is that of a sync.
    pub fn was_small(&self) -> bool {
        self.last_round != RoundKind::Other
    }

    /// Syncs what the round has written, and adds nothing to the journal.
    fn sync_files(&mut self) -> DiskResult<()> {
        self.round.writes.clear();

        // The map keeps its memory for the next round.
        let segments_written = std::iter::from_fn(|| self.round.segments_written.pop_first());
        let segments_written =
            segments_written.map(|(key, (file, dir))| (key, file, dir)).collect();
        if !self.options.synced {
            return self.sync_metadata(segments_written);
        }

        self.sync_with_names(segments_written)?;
        self.deletions.remove_superseded(&self.shared.disk)
    }

    /// Syncs what a round has written to the metadata log, and leaves the other logs for later. The
    /// leader of the quorum relies on stored records as it does on votes: if one broker lost them
    /// in a power loss, others could lose committed records.
    fn sync_metadata(&mut self, segments_written: Vec<Touched<D>>) -> DiskResult<()> {
        let (metadata, rest): (Vec<_>, Vec<_>) =
            segments_written.into_iter().partition(|(key, ..)| key.log == LogId::METADATA);
        for (key, _, dir) in rest {
            self.unsynced.insert(key, dir);
        }

        let its_dir =
            self.logs.get(&LogId::METADATA).map(|writer| read(&writer.state).dir.to_string());
        if metadata.is_empty() && its_dir.is_none_or(|dir| !self.round.dirs.contains(&dir)) {
            self.unsynced.insert_dirs(std::mem::take(&mut self.round.dirs));
            return Ok(());
        }
        self.sync_with_names(metadata)
    }

    /// Syncs segments, together with the other files and the directories that the round has
    /// changed.
    fn sync_with_names(&mut self, segments: Vec<Touched<D>>) -> DiskResult<()> {
        let journal = self.round.frames.iter().map(|frame| frame.file.clone());
        let mut files: Vec<D::File> = journal.collect();
        files.extend(segments.into_iter().map(|(_, file, _)| file));
        files.append(&mut self.round.others);

        let dirs: Vec<&str> = self.round.dirs.iter().map(String::as_str).collect();
        self.shared.disk.sync(&files, &dirs)?;
        self.round.dirs.clear();

        // If rounds overlap, earlier ones may not be synced yet.
        if !self.round.overlaps {
            self.round.frames.drain(..).for_each(UnsyncedFrame::release);
        }
        Ok(())
    }

    /// Syncs the changed directories and the files that are not in the cache, even if rounds are
    /// not synced.
    pub(crate) fn sync_other_files(&mut self) -> DiskResult<()> {
        let files = std::mem::take(&mut self.round.others);
        let dirs = std::mem::take(&mut self.round.dirs);

        self.shared.disk.sync(&files, &dirs.iter().map(String::as_str).collect::<Vec<_>>())
    }

    /// Returns what to write to `synced-ends` after the sync of this round. An unfinished copy or
    /// restart gets no entry, because a start removes its records.
    pub(crate) fn advance_synced_ends(&mut self) -> DiskResult<Vec<SlotWrite<D>>> {
        let is_durable = |log: &&LogId| {
            (self.options.synced || **log == LogId::METADATA) && !self.outdated.contains_key(log)
        };

        let ends = self.round.moved.iter().filter(is_durable).filter_map(|log| {
            let writer = self
                .logs
                .get(log)
                .filter(|writer| writer.pending_reset.is_none() && !writer.is_from_before())?;
            let state = read(&writer.state);

            Some((*log, SyncedEnd { epoch: state.epochs.last()?.epoch, end: state.end }))
        });
        write(&self.synced_ends).advance(self.id, ends)
    }

    /// Returns whether so many of those files are open and wait for a sync that it is time for one.
    pub(crate) fn holds_many_files(&self) -> bool {
        self.round.others.len() >= self.options.max_open_files.div_ceil(2)
    }

    /// Writes all pending batches and syncs everything that is not synced yet.
    pub(crate) fn sync_everything(&mut self) -> Result<(), StoreError> {
        self.flush_all()?;
        self.sync_files()?;
        self.sync_deferred()?;
        Ok(self.journal.clear(&self.shared.disk)?)
    }

    /// Syncs the files that earlier rounds have left unsynced.
    pub(crate) fn sync_deferred(&mut self) -> DiskResult<()> {
        self.unsynced.sync_all(&self.shared, &mut self.round, self.options.max_open_files)?;
        self.deletions.remove_superseded(&self.shared.disk)
    }

    /// Returns segments to sync beside the lane, if it is time: one half of the journal waits to be
    /// emptied, or, if rounds are not synced, enough was appended since the last time.
    pub fn early_sync(&mut self) -> Option<EarlySync<D>> {
        let is_running = self.unsynced.is_early_sync_running();
        let is_due = if self.options.synced {
            self.journal.awaits_segment_sync() && !self.unsynced.is_early_sync_done()
        } else {
            self.unsynced.appended_bytes() >= self.options.early_bytes
        };
        if is_running || !is_due {
            return None;
        }

        Some(self.unsynced.begin_early_sync(&self.shared, Arc::clone(&self.failure)))
    }

    /// Sets the bytes that the disk stores in a full round. The less bandwidth it has, the less is
    /// written twice.
    pub fn set_round_bytes(&mut self, round_bytes: usize) {
        self.journal.round_bytes = round_bytes;
    }

    /// Returns whether these operations are small appends, which are synced through the journal if
    /// it has room.
    pub fn suits_journal(&self, round: &[(WriteSequence, StoreOp)]) -> bool {
        self.journal.suits(&self.options, round)
    }
}
