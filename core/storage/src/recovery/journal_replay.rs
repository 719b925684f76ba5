//! Writing what the append journals have to the segments again, at a start.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;
use quipu_protocol::ids::{LogId, Offset};

use crate::disk::{Disk, DiskError, DiskErrorKind, DiskResult};
use crate::files::journal_frames::{self, WriteLocation};
use crate::files::names::{self, FileKind};
use crate::files::{checksummed_file, kept};
use crate::recovery::journal_holes::{Appends, Holes, Segment};
use crate::segment::batch_scanner::{BatchScanner, ScanError};

/// The most frames that are checked after an invalid one.
const MAX_SEARCHED: usize = 16;
/// The bytes of a segment that are read at once.
const SCANNED_BYTES: usize = 256 << 10;

/// The journals whose appends are in their segments.
#[derive(Default)]
pub(crate) struct Replayed {
    /// Their files, each with the number of its journal.
    files: Vec<(u32, String)>,
    /// Whether they have the only copy of some appends, which the disk had no room to set aside.
    has_only_copy: bool,
    /// The files in which synced frames follow an invalid one, and were not replayed. All files, if
    /// a synced frame is missing.
    damaged: BTreeSet<String>,
}

impl Replayed {
    /// Returns whether a journal was damaged.
    pub(crate) fn has_damage(&self) -> bool {
        !self.damaged.is_empty()
    }

    /// Removes the journals, durably. Returns the names under which damaged files are kept.
    pub(crate) fn remove<D: Disk>(self, disk: &D) -> DiskResult<Option<String>> {
        if self.files.is_empty() {
            return Ok(None);
        }

        let mut kept = BTreeSet::new();
        for (journal, file) in &self.files {
            let name = names::damaged_journal(*journal);
            let is_damaged = self.damaged.contains(file);

            if is_damaged || self.has_only_copy {
                kept::rename(disk, file, &name)?;
            }
            kept.extend(is_damaged.then_some(name));
            checksummed_file::remove_if_there(disk, file)?;
        }
        disk.sync(&[], &[""])?;
        Ok(self.has_damage().then(|| Vec::from_iter(kept).join(" and ")))
    }
}

/// Writes what these journals have to the segments again, durably. `dirs` are the directories of
/// the logs. Segments that no longer exist were trimmed or removed.
///
/// The order of the files does not matter: each append has its place, and no two have the same.
pub(crate) fn replay<D: Disk>(
    disk: &D,
    journals: &BTreeSet<u32>,
    dirs: &BTreeMap<LogId, String>,
    mut holes: Holes,
    at_once: usize,
) -> DiskResult<Replayed> {
    let mut replayed = Replayed::default();
    if journals.is_empty() {
        return Ok(replayed);
    }

    let mut segments = Segments { disk, dirs, at_once, files: BTreeMap::new() };
    let mut of_last_frames: BTreeMap<Segment, Appends> = BTreeMap::new();

    for &journal in journals {
        for name in names::journal_files(journal) {
            let Some(file) = checksummed_file::read_whole(disk, &name)? else { continue };
            let generation = generation_of(&file);
            let (durable, rest) = read_frames(file, generation, &mut of_last_frames);

            for (segment, appends) in durable {
                let Some(file) = segments.open(segment)? else { continue };
                holes.note(segment, disk.len(&file)?, &appends);
                holes.note_durable(segment, &appends);
                write_again(disk, &file, &appends)?;
            }

            if has_later_frame(&rest, generation) {
                replayed.damaged.insert(name.clone());
            }
            replayed.files.push((journal, name));
        }
    }

    for (segment, appends) in of_last_frames {
        let Some(file) = segments.open(segment)? else { continue };
        let appends = without_hole(disk, &file, holes.durable_bytes(segment), appends)?;
        holes.note(segment, disk.len(&file)?, &appends);
        write_again(disk, &file, &appends)?;
    }
    segments.sync()?;

    if replayed.damaged.is_empty() && holes.lacks_durable_append() {
        // No file shows which one has lost its last frame, so all are kept.
        replayed.damaged = replayed.files.iter().map(|(_, name)| name.clone()).collect();
    }
    replayed.has_only_copy = !holes.truncate(disk, dirs)?;
    Ok(replayed)
}

fn generation_of(file: &Bytes) -> Option<u64> {
    journal_frames::decode(file).map(|(head, ..)| head.generation)
}

/// Returns whether a frame of this generation follows the invalid bytes that `rest` begins with.
/// Each frame is synced before the next is written, so no crash leaves that. Such a frame is not
/// replayed: it may be the value of a record.
fn has_later_frame(rest: &Bytes, generation: Option<u64>) -> bool {
    let starts = (1..rest.len()).filter(|at| checksummed_file::length(&rest[*at..]).is_some());
    let mut frames =
        starts.take(MAX_SEARCHED).filter_map(|at| journal_frames::decode(&rest.slice(at..)));

    frames.any(|(head, ..)| generation.is_none_or(|generation| generation == head.generation))
}

/// Reads the valid frames at the start of a file, and adds the appends of the last one to
/// `of_last_frames`. Returns the others, which were durable with all before them, and what follows the frames.
fn read_frames(
    mut rest: Bytes,
    generation: Option<u64>,
    of_last_frames: &mut BTreeMap<Segment, Appends>,
) -> (BTreeMap<Segment, Appends>, Bytes) {
    let mut durable: BTreeMap<Segment, Appends> = BTreeMap::new();
    let mut last = Vec::new();

    while let Some((head, mut bytes, next)) = journal_frames::decode(&rest)
        && Some(head.generation) == generation
    {
        for (segment, append) in last.drain(..) {
            durable.entry(segment).or_default().push(append);
        }
        for WriteLocation { log, base, position, bytes: length } in head.writes {
            last.push(((log, base), (position, bytes.split_to(length as usize))));
        }
        rest = next;
    }

    // A copy, so that the memory of the whole file is released.
    for (segment, (position, batches)) in last {
        of_last_frames
            .entry(segment)
            .or_default()
            .push((position, Bytes::copy_from_slice(&batches)));
    }
    (durable, rest)
}

/// Returns the appends of last frames that continue a segment, of which so many bytes were durable.
///
/// Syncs overlap, so a power loss may keep a later append without an earlier one. The later one was
/// not acknowledged. After a hole, it would look like a record that the disk has lost.
fn without_hole<D: Disk>(
    disk: &D,
    file: &D::File,
    mut intact: u64,
    mut appends: Appends,
) -> DiskResult<Appends> {
    appends.sort_by_key(|(position, _)| *position);
    let mut continuing = 0;

    for (position, batches) in &appends {
        if *position > intact && !has_batches(disk, file, intact..*position)? {
            break;
        }
        intact = intact.max(position + batches.len() as u64);
        continuing += 1;
    }

    appends.truncate(continuing);
    Ok(appends)
}

/// Returns whether these bytes of a segment are intact batches.
fn has_batches<D: Disk>(disk: &D, file: &D::File, bytes: Range<u64>) -> DiskResult<bool> {
    let scanner = BatchScanner::headers(disk, file.clone(), bytes.start, bytes.end);
    let mut scanner = scanner.whole(SCANNED_BYTES).with_gaps_below(Some(Offset(i64::MAX)));

    loop {
        match scanner.next() {
            Ok(Some(_)) => {}
            Ok(None) => return Ok(true),
            Err(ScanError::Bad { .. }) => return Ok(false),
            Err(ScanError::Io(error)) => return Err(error),
        }
    }
}

/// Writes appends to their segment. Those that follow each other share a write.
fn write_again<D: Disk>(disk: &D, file: &D::File, appends: &Appends) -> DiskResult<()> {
    for adjacent in appends.chunk_by(|(at, bytes), (next, _)| at + bytes.len() as u64 == *next) {
        let parts: Vec<Bytes> = adjacent.iter().map(|(_, bytes)| bytes.clone()).collect();
        disk.write_at(file, adjacent[0].0, &parts)?;
    }
    Ok(())
}

/// The segments that a replay has written to, and not synced yet.
struct Segments<'a, D: Disk> {
    disk: &'a D,
    dirs: &'a BTreeMap<LogId, String>,
    /// The most open files.
    at_once: usize,
    files: BTreeMap<Segment, D::File>,
}

impl<D: Disk> Segments<'_, D> {
    /// Returns the file of a segment, if it still exists.
    fn open(&mut self, segment: Segment) -> DiskResult<Option<D::File>> {
        let (log, base) = segment;
        let Some(dir) = self.dirs.get(&log) else { return Ok(None) };

        if !self.files.contains_key(&segment) {
            if self.files.len() >= self.at_once.max(1) {
                self.sync()?;
            }
            match self.disk.open(&names::file(dir, base, FileKind::Log)) {
                Err(DiskError { kind: DiskErrorKind::NotFound, .. }) => {}
                opened => drop(self.files.insert(segment, opened?)),
            }
        }

        Ok(self.files.get(&segment).cloned())
    }

    fn sync(&mut self) -> DiskResult<()> {
        let files: Vec<D::File> = std::mem::take(&mut self.files).into_values().collect();
        self.disk.sync(&files, &[])
    }
}
