//! Reading a log after its recovery point: valid batches are kept and synced, and the first invalid
//! batch ends the log.

use std::collections::BTreeSet;

use quipu_protocol::ids::{LeaderEpoch, Offset};

use crate::disk::{Disk, DiskResult};
use crate::error::LogDamage;
use crate::error::SalvageRefusal;
use crate::files::names::{self, FileKind};
use crate::files::recovery_point::Witness;
use crate::files::synced_ends;
use crate::files::truncated_tails::{self, FileRange};
use crate::ops::{EpochStart, TailKind, TruncatedTail};
use crate::recovery::error::RecoveryError;
use crate::recovery::log_files::{FoundLog, LogFiles, standing};
use crate::segment::batch_scanner::{BatchScanner, ScanError, ScannedBatch};
use crate::segment::log_state::{LogState, Segment};
use crate::segment::transaction_index::aborted_by;
use crate::writer::store::Store;

/// The number of bytes read at once.
const CHUNK: usize = 256 << 10;

/// The recovered part of a log.
#[derive(Default)]
pub(crate) struct ScannedLog {
    pub(crate) segments: Vec<Segment>,
    pub(crate) end: Offset,
    pub(crate) epochs: Vec<EpochStart>,
    /// Whether later epochs may have begun in segments that were trimmed since the recovery point.
    pub(crate) lacks_epochs: bool,
    pub(crate) last: Option<Witness>,
    /// Whether the log is marked as compacted, so that batches may be missing between two others.
    pub(crate) compacted: bool,
    /// The base offsets of the segments with markers of aborted transactions.
    pub(crate) aborted: BTreeSet<Offset>,
    /// The bytes that were truncated after the last valid batch.
    pub(crate) truncated: Option<TruncatedTail>,
}

/// Reads a log from its recovery point on, or completely if there is none.
pub(crate) fn scan<D: Disk>(
    store: &mut Store<D>,
    found: &FoundLog,
    dir: &str,
    files: &LogFiles,
) -> Result<ScannedLog, RecoveryError> {
    let mut scanned = begin(store, found, files);
    let mut touched = Vec::new();
    let first = scanned.active_base();

    for (base, bytes) in files.segments.range(first..) {
        let from =
            scanned.segments.last().filter(|s| s.span.base == *base).map_or(0, |s| s.span.bytes);
        let next = files.segments.range(Offset(base.0 + 1)..).next().map(|(base, _)| *base);
        let extent = Extent { bytes: *bytes, next, gap_bound: gap_bound(found, files, next) };
        let read = match scanned.segments.last().filter(|s| s.span.base == *base) {
            Some(_) => scanned.rest_of(store, dir, extent)?,
            None => scanned.next_segment(store, dir, *base, extent)?,
        };

        // If the next segment begins exactly at this offset, nothing is missing. The rest of the
        // file was truncated when the segment was closed, but not durably.
        let torn = read.torn.filter(|_| next != Some(scanned.end));

        if let Some(file) = read.file {
            touched.push(Touched { file, from, to: scanned.bytes() });
        } else if next.is_some() && !found.clean && *base == scanned.active_base() && torn.is_none()
        {
            // The truncation at its end may not be durable. If a power loss reverted it, later
            // segments could be lost.
            let file = store.shared.disk.open(&names::file(dir, *base, FileKind::Log))?;
            touched.push(Touched { file, from: scanned.bytes(), to: scanned.bytes() });
        }

        let Some((from, damage)) = torn else { continue };
        if let Some(salvage) = &found.salvage {
            salvage.check_end(scanned.end, &damage)?;
        } else if found.rescan && next.is_some() {
            return Err(damage.into());
        }

        // Bytes that were synced count as damaged, whatever they look like.
        let kind = found.salvage.is_some().then_some(TailKind::Damaged);
        scanned.truncated = scanned.keep_tail(&store.shared.disk, dir, files, from, kind)?;
        if let Some(tail) = scanned.truncated.as_ref().filter(|tail| tail.file.is_none()) {
            check_unkept_tail(&store.shared.disk, found, tail, damage)?;
        }

        // Later segments go before the torn end is truncated: they would seem to follow the
        // truncated segment.
        drop_later(&store.shared.disk, dir, files, from)?;
        break;
    }

    if scanned.segments.is_empty() {
        return Err(LogDamage::NoSegments { dir: dir.to_string() }.into());
    }

    make_durable(store, dir, touched, found.clean)?;
    index_left(store, found, dir, scanned)
}

/// Checks that a tail may be truncated although the disk has no room for a copy. Only what a crash
/// leaves of unsynced writes may.
fn check_unkept_tail<D: Disk>(
    disk: &D,
    found: &FoundLog,
    tail: &TruncatedTail,
    damage: LogDamage,
) -> Result<(), RecoveryError> {
    if let Some(salvage) = &found.salvage {
        return Err(salvage.refusal(SalvageRefusal::NoRoomForCopy(damage)).into());
    }

    let has_synced_batches = match tail.kind {
        TailKind::Torn => false,
        TailKind::Holed => synced_ends::stored_end(disk, found.log)? > Some(tail.from),
        TailKind::Damaged | TailKind::Diverged => true,
    };
    if has_synced_batches {
        return Err(LogDamage::NoRoomForTail(Box::new(damage)).into());
    }
    Ok(())
}

/// A segment file whose contents from `from` to `to`, or whose length, may not be durable. The file
/// is truncated to `to`.
struct Touched<F> {
    file: F,
    from: u64,
    to: u64,
}

/// The limits of a segment that is read.
#[derive(Clone, Copy)]
struct Extent {
    /// The length of its file.
    bytes: u64,
    /// The base offset of the next segment.
    next: Option<Offset>,
    /// The highest base offset that a batch after a gap may have, if that is known.
    gap_bound: Option<Offset>,
}

/// Returns the gap bound for the segment before `next`. The file covers only gaps that were appended.
/// Those that this broker has made itself lie below the recovery point, if there is one.
fn gap_bound(found: &FoundLog, files: &LogFiles, next: Option<Offset>) -> Option<Offset> {
    let appended = files.gap_bound?;
    let is_salvaged = found.salvage.is_some();

    match &found.point {
        _ if found.rescan => None,
        Some(point) if is_salvaged => {
            Some(appended.max(point.witness.as_ref().map_or(point.end, |last| last.base)))
        }
        None if is_salvaged || next.is_some() => None,
        _ => Some(appended),
    }
}

/// The result of reading a segment.
struct ReadOn<F> {
    /// The segment file, if it was read.
    file: Option<F>,
    /// Set if the log ends before the segment does: the base offset from which on segments no
    /// longer belong to the log, and the reason.
    torn: Option<(Offset, LogDamage)>,
}

fn begin<D: Disk>(store: &mut Store<D>, found: &FoundLog, files: &LogFiles) -> ScannedLog {
    let Some(point) = found.trusted_point() else {
        let end = files.segments.keys().next().copied().unwrap_or_default();
        return ScannedLog { end, compacted: files.compacted, ..ScannedLog::default() };
    };

    let standing = standing(point, files);
    let points = &point.segments[point.segments.len() - standing.len()..];
    let segments: Vec<Segment> = points
        .iter()
        .map(|s| Segment {
            span: s.span,
            generation: store.next_generation(),
            loaded: None,
            filed: s.index,
            filed_bytes: if s.index.is_some() { s.span.bytes } else { 0 },
        })
        .collect();

    // All segments of the recovery point have been trimmed since. The log begins with the first
    // remaining segment.
    let end = match segments.is_empty() {
        true => files.segments.keys().next().copied().unwrap_or(point.end),
        false => point.end,
    };
    let last = point.witness.filter(|_| !segments.is_empty());
    let has = |base: &&Offset| segments.iter().any(|segment| segment.span.base == **base);
    let epochs = point.epochs.clone();
    let aborted = point.aborted.iter().filter(has).copied().collect();
    let lacks_epochs = segments.is_empty();

    ScannedLog {
        segments,
        end,
        epochs,
        lacks_epochs,
        last,
        compacted: files.compacted,
        aborted,
        truncated: None,
    }
}

impl ScannedLog {
    /// Keeps the bytes after the last valid batch, and the segments from `later` on, before they
    /// are truncated.
    fn keep_tail<D: Disk>(
        &self,
        disk: &D,
        dir: &str,
        files: &LogFiles,
        later: Offset,
        known_kind: Option<TailKind>,
    ) -> DiskResult<Option<TruncatedTail>> {
        let range = |base: Offset, from: u64| FileRange {
            path: names::file(dir, base, FileKind::Log),
            from,
            to: None,
        };
        let active =
            self.segments.last().map(|segment| range(segment.span.base, segment.span.bytes));
        let whole = files.segments.range(later..).map(|(base, _)| range(*base, 0));
        let ranges: Vec<FileRange> = active.into_iter().chain(whole).collect();

        truncated_tails::keep(disk, dir, self.end, &ranges, known_kind)
    }

    fn active_base(&self) -> Offset {
        self.segments.last().map_or(Offset(0), |s| s.span.base)
    }

    fn bytes(&self) -> u64 {
        self.segments.last().map_or(0, |s| s.span.bytes)
    }

    /// Starts reading the next segment, if it begins at the end of the log.
    fn next_segment<D: Disk>(
        &mut self,
        store: &mut Store<D>,
        dir: &str,
        base: Offset,
        extent: Extent,
    ) -> DiskResult<ReadOn<D::File>> {
        if base != self.end {
            let damage =
                LogDamage::MissingOffsets { dir: dir.to_string(), end: self.end, next: base };
            return Ok(ReadOn { file: None, torn: Some((base, damage)) });
        }
        self.segments.push(Segment::empty(base, store.next_generation()));
        self.rest_of(store, dir, extent)
    }

    /// Reads the part of the last segment that is not known yet.
    fn rest_of<D: Disk>(
        &mut self,
        store: &mut Store<D>,
        dir: &str,
        extent: Extent,
    ) -> DiskResult<ReadOn<D::File>> {
        if extent.bytes == self.bytes() {
            return Ok(ReadOn { file: None, torn: None });
        }

        let disk = &store.shared.disk;
        let base = self.active_base();
        let path = names::file(dir, base, FileKind::Log);
        let file = disk.open(&path)?;

        match self.read_on(disk, file.clone(), extent, store.options.index_interval_bytes) {
            Ok(()) => Ok(ReadOn { file: Some(file), torn: None }),
            Err(ScanError::Io(e)) => Err(e),
            Err(ScanError::Bad { position, defect }) => {
                let damage = LogDamage::BadBatch { path, position, offset: self.end, defect };
                Ok(ReadOn { file: Some(file), torn: Some((Offset(base.0 + 1), damage)) })
            }
        }
    }

    /// Reads the last segment from its known end on.
    fn read_on<D: Disk>(
        &mut self,
        disk: &D,
        file: D::File,
        extent: Extent,
        interval: u32,
    ) -> Result<(), ScanError> {
        let known = self.epochs.last().filter(|_| !self.lacks_epochs);
        let epoch = known.map_or(LeaderEpoch(i32::MIN), |e| e.epoch);
        let gaps_below = self.compacted.then_some(extent.next.unwrap_or(Offset(i64::MAX)));
        let mut scanner = BatchScanner::headers(disk, file, self.bytes(), extent.bytes)
            .whole(CHUNK)
            .expecting(self.end)
            .not_before(epoch)
            .with_gaps_below(gaps_below)
            .with_gap_bound(extent.gap_bound)
            .maybe_torn();

        while let Some(step) = scanner.next()? {
            self.note(&step, interval);
        }
        Ok(())
    }

    fn note(&mut self, step: &ScannedBatch, interval: u32) {
        let header = &step.header;
        let segment = self.segments.last_mut().expect("one is being read");
        if step.position == 0 {
            segment.span.first_timestamp = header.max_timestamp;
        }

        segment.span.bytes = step.position + step.size;
        segment.span.max_timestamp = segment.span.max_timestamp.max(header.max_timestamp);
        if let Some(indexes) = &mut segment.loaded {
            indexes.note(header, step.position, step.size, interval);
        }

        if let Some(aborted) = step.batch.as_ref().and_then(aborted_by) {
            segment.loaded.iter_mut().for_each(|indexes| indexes.note_aborted(aborted));
            self.aborted.insert(segment.span.base);
        }

        if self.epochs.last().is_none_or(|e| e.epoch < header.leader_epoch) {
            self.epochs.push(EpochStart { epoch: header.leader_epoch, start: self.end });
        }

        self.lacks_epochs = false;
        let position = step.position;
        let size = step.size;
        self.last = Some(Witness { base: header.base_offset, position, size, crc: header.crc });
        self.end = header.next_offset();
    }
}

/// Removes the segments that no longer belong to the log, the last one first.
fn drop_later<D: Disk>(disk: &D, dir: &str, files: &LogFiles, from: Offset) -> DiskResult<()> {
    let later: Vec<Offset> = files.segments.range(from..).rev().map(|(base, _)| *base).collect();
    if later.is_empty() {
        return Ok(());
    }
    later.iter().try_for_each(|base| disk.remove(&names::file(dir, *base, FileKind::Log)))?;
    disk.sync(&[], &[dir])
}

/// Writes the recovered bytes again, to be synced with those of other logs. After a crash they may
/// not be on disk even if they can be read. A sync alone is not enough: after a failed sync, the
/// operating system treats pages and lengths as clean, and the next sync reports success.
fn make_durable<D: Disk>(
    store: &mut Store<D>,
    dir: &str,
    touched: Vec<Touched<D::File>>,
    clean: bool,
) -> DiskResult<()> {
    touched.iter().try_for_each(|t| write_again(&store.shared.disk, t))?;

    store.round.others.extend(touched.into_iter().map(|t| t.file));
    if !clean {
        store.round.dirs.extend([String::new(), dir.to_owned()]);
    }

    if store.holds_many_files() { store.sync_other_files() } else { Ok(()) }
}

fn write_again<D: Disk>(disk: &D, touched: &Touched<D::File>) -> DiskResult<()> {
    disk.set_len(&touched.file, touched.to)?;
    let mut at = touched.from;
    while at < touched.to {
        let len = usize::try_from(touched.to - at).map_or(CHUNK, |left| left.min(CHUNK));
        let bytes = disk.read_at(&touched.file, at, len)?;
        if bytes.is_empty() {
            break;
        }

        let next = at + bytes.len() as u64;
        disk.write_at(&touched.file, at, &[bytes])?;
        at = next;
    }

    Ok(())
}

/// Completes the indexes of a segment that was the last one in the recovery point and is not the
/// last one any more.
fn index_left<D: Disk>(
    store: &mut Store<D>,
    found: &FoundLog,
    dir: &str,
    mut scanned: ScannedLog,
) -> Result<ScannedLog, RecoveryError> {
    let Some(point) = found.trusted_point() else { return Ok(scanned) };
    let old = point.segments.last().map(|s| s.span.base);
    let count = scanned.segments.len();
    let Some(i) = scanned.segments[..count - 1].iter().position(|s| Some(s.span.base) == old)
    else {
        return Ok(scanned);
    };

    let state = LogState {
        end: scanned.end,
        segments: vec![scanned.segments[i].clone()],
        compacted: scanned.compacted,
        aborted: scanned.aborted.clone(),
        ..LogState::empty(dir, point.start, point.interval, 0)
    };

    let indexes = store.shared.whole_indexes(&state.view(found.log, 0))?;
    scanned.segments[i].loaded = Some(Box::new((*indexes).clone()));
    Ok(scanned)
}
