//! The append journal: a round of small appends to many logs is synced with one file instead of one
//! for each log.
//!
//! The appends are written to their segments as always, but only the journal is synced: it has the
//! same bytes, each with its place. The segments are synced beside the lane once a file of the
//! journal is full. After a power loss, a start writes what the journal has to the segments again
//! (`recovery/journal_replay.rs`), and recovers the logs as if they had been synced. A checkpoint
//! therefore need not sync them.
//!
//! Appends of up to a page to one or two logs use the journal, too. A sync that must store a new
//! length of its file costs the disk a second write, and the journal is overwritten in place. Zeros
//! at the end of a segment would do the same, but `kafka-dump-log` fails on them.
//!
//! The journal must never bring back what has changed since. Before that can happen, everything is
//! synced and the journal is emptied: before a log is truncated, restarted or removed, and before a
//! compacted segment takes the place of one with appends in the journal. Trimmed segments are not
//! created again.
//!
//! The metadata log is synced directly, because the quorum relies on it.

use std::collections::BTreeSet;

use bytes::Bytes;
use quipu_protocol::ids::{LogId, Offset, WriteSequence};
use quipu_protocol::record::Batch;

use crate::disk::{Disk, DiskResult};
use crate::files::checksummed_file::remove_if_there;
use crate::files::journal_frames::{SegmentWrite, encode};
use crate::files::names;
use crate::ops::StoreOp;
use crate::options::StoreOptions;
use crate::segment::file_cache::SegmentKey;
use crate::writer::round::Round;
use crate::writer::unsynced_segments::UnsyncedSegments;

/// The most journaled bytes for each segment on the slowest disk. A sync of the segment writes a
/// whole page, too.
const PAGE_BYTES: usize = 4 << 10;
/// A disk takes about as long for so many syncs as for the bytes of a full round.
const SYNCS_A_ROUND: usize = 512;

/// The most bytes for each segment in a frame. Writing more of them a second time costs more than a
/// sync.
const BYTES_A_SEGMENT: usize = 16 << 10;

/// The journal of a lane: two files, which are written in turns. One is emptied once all
/// segments that its appends belong to are synced.
pub(crate) struct AppendJournal<F> {
    /// Its number among the journals of the directory.
    number: u32,
    files: [JournalFile<F>; 2],
    /// Which of them takes the next frame.
    current: usize,
    /// The generation that was begun last.
    generation: u64,
    /// The most bytes for each segment with which a round uses the journal.
    journaled_bytes: usize,
}

/// One file of the journal.
struct JournalFile<F> {
    file: Option<F>,
    /// Where the next frame goes.
    end: u64,
    /// The number of its frames' generation: the file gets a new one each time it is emptied.
    generation: u64,
    /// The segments with appends in the file.
    segments: BTreeSet<(LogId, Offset)>,
}

impl<F: Clone> AppendJournal<F> {
    pub(crate) fn new(number: u32) -> AppendJournal<F> {
        let file =
            |generation| JournalFile { file: None, end: 0, generation, segments: BTreeSet::new() };

        AppendJournal {
            number,
            files: [file(1), file(2)],
            current: 0,
            generation: 2,
            journaled_bytes: BYTES_A_SEGMENT,
        }
    }

    /// Returns whether no append depends on the journal.
    pub(crate) fn is_empty(&self) -> bool {
        self.files.iter().all(|file| file.segments.is_empty())
    }

    /// Returns whether the file that is not being written waits for its segments to be synced.
    pub(crate) fn awaits_segment_sync(&self) -> bool {
        !self.files[1 - self.current].segments.is_empty()
    }

    /// Returns whether an append to this segment depends on the journal.
    pub(crate) fn has(&self, log: LogId, base: Offset) -> bool {
        self.files.iter().any(|file| file.segments.contains(&(log, base)))
    }

    /// Returns whether an append to this log depends on the journal.
    pub(crate) fn has_log(&self, log: LogId) -> bool {
        let all = (log, Offset(i64::MIN))..=(log, Offset(i64::MAX));
        self.files.iter().any(|file| file.segments.range(all.clone()).next().is_some())
    }

    /// Adapts the limit for each segment to the bytes that the disk stores in a full round.
    pub(crate) fn set_round_bytes(&mut self, round_bytes: usize) {
        self.journaled_bytes = (round_bytes / SYNCS_A_ROUND).clamp(PAGE_BYTES, BYTES_A_SEGMENT);
    }

    /// Returns whether these operations are small appends to many logs.
    pub(crate) fn suits(&self, options: &StoreOptions, round: &[(WriteSequence, StoreOp)]) -> bool {
        let mut logs = BTreeSet::new();
        let mut bytes = 0;

        for (_, op) in round {
            let StoreOp::Append { log, batches, .. } = op else { return false };
            logs.insert(*log);
            bytes += batches.iter().map(Batch::size).sum::<usize>();
        }

        logs.len() >= options.journal_from_segments.max(1)
            && bytes <= logs.len() * self.journaled_bytes
            && bytes as u64 <= options.journal_bytes / 4
    }

    /// Makes this round durable through the journal. Returns false, and has changed nothing, if the
    /// round has other changes, or if syncing its segments costs less.
    pub(crate) fn sync_round<D: Disk<File = F>>(
        &mut self,
        disk: &D,
        options: &StoreOptions,
        round: &mut Round<D>,
        unsynced: &mut UnsyncedSegments,
    ) -> DiskResult<bool> {
        let mut writes = std::mem::take(&mut round.writes);
        writes.retain(|write| write.key.log != LogId::METADATA);
        writes.sort_by_key(|write| write.key);

        let is_journaled = self.sync_writes(disk, options, &writes, round, unsynced);

        // The next round reuses the memory.
        writes.clear();
        round.writes = writes;
        is_journaled
    }

    /// Does the same with the round's writes to partitions, which are sorted by segment.
    fn sync_writes<D: Disk<File = F>>(
        &mut self,
        disk: &D,
        options: &StoreOptions,
        writes: &[SegmentWrite],
        round: &mut Round<D>,
        unsynced: &mut UnsyncedSegments,
    ) -> DiskResult<bool> {
        let segments = writes.chunk_by(|one, next| one.key == next.key).count();
        let is_few = segments < options.journal_from_segments;
        if !options.synced || segments == 0 || is_few && options.ahead_bytes == 0 {
            return Ok(false);
        }

        let bytes: usize = writes.iter().flat_map(|write| &write.parts).map(Bytes::len).sum();
        let is_journaled = |key: &SegmentKey| {
            key.log == LogId::METADATA || writes.binary_search_by_key(key, |it| it.key).is_ok()
        };
        let only_appends = round.dirs.is_empty()
            && round.others.is_empty()
            && round.segments_written.keys().all(is_journaled);
        let bytes_a_segment = if is_few { PAGE_BYTES } else { self.journaled_bytes };
        if !only_appends || bytes > segments * bytes_a_segment {
            return Ok(false);
        }

        // A few segments are soon synced, so a short file does. It need not grow for long.
        let mut room = options.journal_bytes / 2;
        if is_few && self.files[self.current].segments.len() < options.journal_from_segments {
            room = room.min(options.ahead_bytes);
        }
        if bytes as u64 > room {
            return Ok(false);
        }

        let frame = match self.next_frame(writes, room) {
            None if self.change_file(disk, unsynced)? => self.next_frame(writes, room),
            frame => frame,
        };
        let Some(frame) = frame else { return Ok(false) };

        self.write_frame(disk, frame, writes, round, unsynced)
    }

    /// Returns the next frame, or `None` if the current file would have more than `room` bytes.
    fn next_frame(&self, writes: &[SegmentWrite], room: u64) -> Option<Bytes> {
        let current = &self.files[self.current];

        Some(encode(current.generation, writes))
            .filter(|frame| current.end + frame.len() as u64 <= room)
    }

    /// Writes a frame and syncs it. Returns false if the disk has no room for it.
    fn write_frame<D: Disk<File = F>>(
        &mut self,
        disk: &D,
        frame: Bytes,
        writes: &[SegmentWrite],
        round: &mut Round<D>,
        unsynced: &mut UnsyncedSegments,
    ) -> DiskResult<bool> {
        let current = &mut self.files[self.current];
        let mut dirs = Vec::new();
        if current.file.is_none() {
            match disk.create(&names::journal_files(self.number)[self.current]) {
                Err(e) if e.is_shortage() => return Ok(false),
                created => current.file = Some(created?),
            }
            dirs.push("");
        }

        let length = frame.len() as u64;
        let file = current.file.as_ref().expect("created just now");
        match disk.write_at(file, current.end, &[frame]) {
            Err(e) if e.is_shortage() => {
                // The name of a new file may not be durable.
                current.file.take_if(|_| !dirs.is_empty());
                return Ok(false);
            }
            written => written?,
        }

        // The metadata log is synced with the journal. The other segments follow later.
        let mut files = Vec::new();
        while let Some((key, (file, dir))) = round.segments_written.pop_first() {
            if key.log == LogId::METADATA {
                files.push(file);
            } else {
                unsynced.insert(key, dir);
            }
        }

        if files.is_empty() {
            disk.sync(std::slice::from_ref(file), &dirs)?;
        } else {
            files.insert(0, file.clone());
            disk.sync(&files, &dirs)?;
        }

        current.end += length;
        current.segments.extend(writes.iter().map(|write| (write.key.log, write.key.base)));
        Ok(true)
    }

    /// Lets the other file take the next frames. Returns false if it still has appends whose
    /// segments are not synced.
    fn change_file<D: Disk<File = F>>(
        &mut self,
        disk: &D,
        unsynced: &mut UnsyncedSegments,
    ) -> DiskResult<bool> {
        // An empty file that was passed over would later get newer appends than the other one, under
        // an earlier generation.
        if self.files[self.current].segments.is_empty() {
            return Ok(false);
        }

        let other = 1 - self.current;
        if !self.files[other].segments.is_empty() {
            if !unsynced.is_early_sync_done() {
                return Ok(false);
            }
            let emptied = self.write_empty_frame(disk, other)?;
            disk.sync(emptied.as_slice(), &[])?;
            self.files[other].segments.clear();
            unsynced.end_early_sync();
        }

        self.current = other;
        Ok(true)
    }

    /// Hides all frames of a file behind one without writes, which is of the next generation.
    /// Returns the file, if there is one.
    fn write_empty_frame<D: Disk<File = F>>(
        &mut self,
        disk: &D,
        at: usize,
    ) -> DiskResult<Option<F>> {
        self.generation += 1;
        let emptied = &mut self.files[at];
        emptied.generation = self.generation;

        let Some(file) = &emptied.file else { return Ok(None) };
        let frame = encode(emptied.generation, &[]);
        emptied.end = frame.len() as u64;
        disk.write_at(file, 0, &[frame])?;
        Ok(Some(file.clone()))
    }

    /// Empties the journal, durably. Everything in it must have been synced to the segments.
    pub(crate) fn clear<D: Disk<File = F>>(&mut self, disk: &D) -> DiskResult<()> {
        if self.is_empty() {
            return Ok(());
        }

        // The file that is written next must have the later generation.
        let mut files = Vec::new();
        let current = self.current;

        for at in [current, 1 - current] {
            files.extend(self.write_empty_frame(disk, at)?);
        }

        disk.sync(&files, &[])?;
        self.files.iter_mut().for_each(|file| file.segments.clear());
        Ok(())
    }

    /// Removes the journal before an orderly stop, so that older releases can open the directory.
    /// The caller syncs that.
    pub(crate) fn remove<D: Disk<File = F>>(&mut self, disk: &D) -> DiskResult<()> {
        assert!(self.is_empty(), "its appends are synced");
        *self = AppendJournal {
            journaled_bytes: self.journaled_bytes,
            ..AppendJournal::new(self.number)
        };

        names::journal_files(self.number).iter().try_for_each(|name| remove_if_there(disk, name))
    }
}
