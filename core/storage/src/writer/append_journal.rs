//! The append journal: a round of small appends is synced with one file instead of one for each log.
//!
//! The appends are written to their segments as always, but only the journal is synced: it has the
//! same bytes, each with its place. After a power loss, a start writes what the journal has to the
//! segments again (`recovery/journal_replay.rs`), and recovers the logs as if they had been synced.
//! A checkpoint therefore need not sync them.
//!
//! The journal has two halves. While one takes frames, the segments of the other are synced beside
//! the lane, and it is emptied. A half has a file for each round that may be synced at the same time.
//!
//! Appends to a single log use the journal, too. A sync that must store a new length of its file
//! costs the disk a second write, and the journal is overwritten in place. Zeros at the end of a
//! segment would do the same, but `kafka-dump-log` fails on them.
//!
//! The journal must never bring back what has changed since. Before that can happen, everything is
//! synced and the journal is emptied: before a log is truncated, restarted or removed, and before a
//! compacted segment takes the place of one with appends in the journal. Trimmed segments are not
//! created again.
//!
//! The metadata log is synced directly, because the quorum relies on it.
//!
//! The appends reach their segments at once, so that readers, tools and a start after `kill -9`
//! find every record there. Keeping them in memory saved at most a tenth of the CPU time, and took
//! 70 MiB for 200 partitions.

use std::collections::BTreeSet;
use std::mem;
use std::ops::Range;

use bytes::Bytes;
use quipu_protocol::ids::{LogId, Offset, WriteSequence};
use quipu_protocol::record::Batch;

use crate::disk::{Disk, DiskResult};
use crate::files::checksummed_file::remove_if_there;
use crate::files::journal_frames::{SegmentWrite, SyncedPart, most_frame_bytes};
use crate::files::journal_run::JournalRun;
use crate::ops::StoreOp;
use crate::options::StoreOptions;
use crate::segment::file_cache::SegmentKey;
use crate::writer::journal_file::{JournalFile, UnsyncedFrame};
use crate::writer::round::Round;
use crate::writer::sync_depth::MOST_SYNCS;
use crate::writer::unsynced_segments::UnsyncedSegments;

/// The most journaled bytes for each segment on the slowest disk. A sync of the segment writes a
/// whole page, too.
const PAGE_BYTES: usize = 4 << 10;
/// The same on a fast disk. Writing more bytes a second time costs more than a sync.
const BYTES_A_SEGMENT: usize = 32 << 10;
/// A disk takes about as long for so many syncs as for the bytes of a full round.
const SYNCS_A_ROUND: usize = 256;
/// While syncs overlap, fewer segments count as so many: only the journal has a file for each sync.
const FEWEST_SEGMENTS: usize = 4;

/// A half holds at most so many full rounds, because a truncation waits until they are on disk.
const ROUNDS_A_HALF: u64 = 4;
/// The halves of all lanes may have so many bytes on any disk, and otherwise this part of its free space.
const SMALL_HALF_BYTES: u64 = 8 << 20;
const FREE_PART: u64 = 64;

/// How the appends of a round are made durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RoundKind {
    Journaled,
    /// In their segments, although they are small enough for the journal if syncs overlap.
    Small,
    /// In their segments, or there are none.
    Other,
}

/// The journal of a lane.
pub(crate) struct AppendJournal<F> {
    /// The number of its lane among those of the directory.
    lane: u32,
    pub(crate) run: JournalRun,
    /// Whether its files may have records that were deleted, also in frames that are hidden.
    pub(crate) has_deleted_records: bool,
    /// The half that takes the next frame.
    current: Half<F>,
    /// The half that is empty, or waits for its segments to be synced.
    previous: Half<F>,
    /// The bytes that the disk stores in a full round.
    pub(crate) round_bytes: usize,
    /// The free space of the disk.
    pub(crate) free_bytes: u64,
}

struct Half<F> {
    files: Vec<JournalFile<F>>,
    /// The bytes of its frames.
    bytes: u64,
    /// The segments with appends in it.
    segments: BTreeSet<(LogId, Offset)>,
}

impl<F: Clone> AppendJournal<F> {
    pub(crate) fn new(lane: u32, run: JournalRun) -> AppendJournal<F> {
        let files = MOST_SYNCS as u32;
        let half = |half: u32| Half::new(half * files..(half + 1) * files, run);

        AppendJournal {
            lane,
            run,
            has_deleted_records: false,
            current: half(2 * lane),
            previous: half(2 * lane + 1),
            round_bytes: BYTES_A_SEGMENT * SYNCS_A_ROUND,
            free_bytes: 0,
        }
    }

    /// Returns whether the half that is not being written waits for its segments to be synced.
    pub(crate) fn awaits_segment_sync(&self) -> bool {
        !self.previous.segments.is_empty()
    }

    /// Returns whether an append to this segment depends on the journal.
    pub(crate) fn has(&self, log: LogId, base: Offset) -> bool {
        self.halves().any(|half| half.segments.contains(&(log, base)))
    }

    /// Returns whether an append to this log depends on the journal.
    pub(crate) fn has_log(&self, log: LogId) -> bool {
        let all = (log, Offset(i64::MIN))..=(log, Offset(i64::MAX));
        self.halves().any(|half| half.segments.range(all.clone()).next().is_some())
    }

    fn halves(&self) -> impl Iterator<Item = &Half<F>> {
        [&self.current, &self.previous].into_iter()
    }

    /// Returns whether these operations are appends that an overlapping round would sync through
    /// the journal.
    pub(crate) fn suits(&self, options: &StoreOptions, round: &[(WriteSequence, StoreOp)]) -> bool {
        let mut logs = BTreeSet::new();
        let mut bytes = 0;

        for (_, op) in round {
            let StoreOp::Append { log, batches, .. } = op else { return false };
            if *log != LogId::METADATA {
                logs.insert(*log);
                bytes += batches.iter().map(Batch::size).sum::<usize>();
            }
        }

        self.pays(options, logs.len(), bytes, FEWEST_SEGMENTS)
    }

    /// Returns whether writing so many bytes a second time costs less than syncing their segments,
    /// which count as at least `counted`.
    fn pays(&self, options: &StoreOptions, segments: usize, bytes: usize, counted: usize) -> bool {
        let fewest = if options.ahead_bytes == 0 { options.journal_from_segments } else { 1 };
        let bytes_a_segment = (self.round_bytes / SYNCS_A_ROUND).clamp(PAGE_BYTES, BYTES_A_SEGMENT);

        options.synced
            && segments >= fewest.max(1)
            && bytes <= segments.max(counted) * bytes_a_segment
            && bytes as u64 <= self.most_half_bytes(options)
    }

    fn most_half_bytes(&self, options: &StoreOptions) -> u64 {
        let of_space = SMALL_HALF_BYTES.max(self.free_bytes / FREE_PART) / u64::from(options.lanes);
        let of_speed = SMALL_HALF_BYTES.max(self.round_bytes as u64 * ROUNDS_A_HALF);

        of_space.min(of_speed).min(options.journal_bytes / 2)
    }

    /// Writes the appends of this round to the journal, so that the round syncs that instead of
    /// their segments, unless syncing these costs less.
    pub(crate) fn write_round<D: Disk<File = F>>(
        &mut self,
        disk: &D,
        options: &StoreOptions,
        round: &mut Round<D>,
        unsynced: &mut UnsyncedSegments,
    ) -> DiskResult<RoundKind> {
        // A segment whose directory has changed may be new. It is synced itself, with its name.
        let is_settled = |key: &SegmentKey| {
            round.segments_written.get(key).is_some_and(|(_, dir)| !round.dirs.contains(&**dir))
        };

        let mut writes = mem::take(&mut round.writes);
        writes.retain(|write| write.key.log != LogId::METADATA && is_settled(&write.key));
        writes.sort_by_key(|write| write.key);

        let segments = writes.chunk_by(|one, next| one.key == next.key).count();
        let bytes = writes.iter().flat_map(|write| &write.parts).map(Bytes::len).sum();
        let is_small = self.pays(options, segments, bytes, FEWEST_SEGMENTS);
        let mut is_journaled = false;

        if is_small && round.overlaps || self.pays(options, segments, bytes, 1) {
            is_journaled = self.write_frame(disk, options, &writes, round)?;
            self.empty_previous(disk, round, unsynced)?;
        }

        for write in writes.drain(..).filter(|_| is_journaled) {
            if let Some((_, dir)) = round.segments_written.remove(&write.key) {
                unsynced.insert(write.key, dir);
            }
        }

        // The next round reuses the memory.
        round.writes = writes;

        Ok(match (is_journaled, is_small) {
            (true, _) => RoundKind::Journaled,
            (false, true) => RoundKind::Small,
            (false, false) => RoundKind::Other,
        })
    }

    /// Writes a frame. Returns false if the journal or the disk has no room for it.
    fn write_frame<D: Disk<File = F>>(
        &mut self,
        disk: &D,
        options: &StoreOptions,
        writes: &[SegmentWrite],
        round: &mut Round<D>,
    ) -> DiskResult<bool> {
        let most_bytes = self.most_half_bytes(options);
        let mut synced: Vec<SyncedPart> = Vec::new();
        for half in self.halves() {
            synced.extend(half.files.iter().filter_map(JournalFile::synced_part));
        }
        let bytes = most_frame_bytes(writes, &synced) as u64;

        // The half is left once each of its segments has enough bytes for a sync, on average. So
        // the operations of the disk grow with the bytes, and not with the number of logs.
        let enough = self.current.segments.len().max(FEWEST_SEGMENTS) as u64 * options.ahead_bytes;
        let is_due =
            self.current.bytes + bytes > most_bytes || enough > 0 && self.current.bytes >= enough;
        if is_due && self.previous.segments.is_empty() {
            mem::swap(&mut self.current, &mut self.previous);
        }

        let half = &mut self.current;
        let idle = half.files.iter_mut().find(|file| file.is_synced());
        let Some(file) = idle.filter(|_| half.bytes + bytes <= most_bytes) else {
            return Ok(false);
        };

        let growth = options.ahead_bytes / FEWEST_SEGMENTS as u64;
        match file.append(disk, writes, &synced, growth, &mut round.dirs) {
            Err(error) if error.is_shortage() => return Ok(false),
            appended => round.frames.push(appended?),
        }

        half.bytes += bytes;
        half.segments.extend(writes.iter().map(|write| (write.key.log, write.key.base)));
        Ok(true)
    }

    /// Empties the half that is not being written, once its segments are synced. That becomes
    /// durable with this round. Until then, a start would only write the same bytes again.
    fn empty_previous<D: Disk<File = F>>(
        &mut self,
        disk: &D,
        round: &mut Round<D>,
        unsynced: &mut UnsyncedSegments,
    ) -> DiskResult<()> {
        let is_due = self.awaits_segment_sync()
            && unsynced.is_early_sync_done()
            && self.previous.files.iter().all(JournalFile::is_synced);

        if is_due {
            self.previous.empty(disk, &mut round.frames)?;
            unsynced.end_early_sync();
        }
        Ok(())
    }

    /// Empties the journal, durably. Everything in it must have been synced to the segments.
    pub(crate) fn clear<D: Disk<File = F>>(&mut self, disk: &D) -> DiskResult<()> {
        let mut frames = Vec::new();
        self.current.empty(disk, &mut frames)?;
        self.previous.empty(disk, &mut frames)?;

        if !frames.is_empty() {
            disk.sync(&frames.iter().map(|frame| frame.file.clone()).collect::<Vec<_>>(), &[])?;
        }
        frames.into_iter().for_each(UnsyncedFrame::release);
        Ok(())
    }

    /// Frees the hidden frames of a journal that was just emptied.
    pub(crate) fn erase<D: Disk<File = F>>(&mut self, disk: &D) -> DiskResult<()> {
        assert!(self.halves().all(|half| half.segments.is_empty()), "its appends are synced");
        let mut shortened = Vec::new();

        for file in self.current.files.iter_mut().chain(&mut self.previous.files) {
            shortened.extend(file.erase(disk)?);
        }

        self.has_deleted_records = false;
        disk.sync(&shortened, &[])
    }

    /// Removes the journal before an orderly stop. The caller syncs that.
    pub(crate) fn remove<D: Disk<File = F>>(&mut self, disk: &D) -> DiskResult<()> {
        assert!(self.halves().all(|half| half.segments.is_empty()), "its appends are synced");
        let removed = mem::replace(self, AppendJournal::new(self.lane, self.run));

        let mut files = removed.halves().flat_map(|half| &half.files).filter(|it| it.may_exist);
        files.try_for_each(|file| remove_if_there(disk, &file.name()))
    }
}

impl<F: Clone> Half<F> {
    fn new(indexes: Range<u32>, run: JournalRun) -> Half<F> {
        // Only odd numbers, so that each file has its own name when it is kept as damaged.
        let files = indexes.map(|index| JournalFile::new(2 * u64::from(index) + 1, run)).collect();

        Half { files, bytes: 0, segments: BTreeSet::new() }
    }

    /// Hides its frames, and adds the files that must be synced for that.
    fn empty<D: Disk<File = F>>(
        &mut self,
        disk: &D,
        frames: &mut Vec<UnsyncedFrame<F>>,
    ) -> DiskResult<()> {
        for file in &mut self.files {
            frames.extend(file.empty(disk)?);
        }

        self.bytes = 0;
        self.segments.clear();
        Ok(())
    }
}
