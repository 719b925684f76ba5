//! The file of the append journal: its frames, and writing them to the segments again at a start.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quipu_protocol::ids::{LogId, Offset};
use serde::{Deserialize, Serialize};

use crate::checksummed_file::{self, FRAME_BYTES};
use crate::disk::{Disk, DiskError, DiskErrorKind, DiskResult};
use crate::file_cache::SegmentKey;
use crate::journal_holes::Holes;
use crate::names::{self, FileKind};
use crate::recovery_point::RecoveryPoint;

/// The most bytes for each segment in a frame. Writing more of them a second time costs more than a
/// sync.
pub(super) const BYTES_A_SEGMENT: usize = 16 << 10;
/// The version of the journal's frames.
const VERSION: u32 = 1;
/// The most frames that are checked after an invalid one.
const MAX_SEARCHED: usize = 16;

/// The journal of a log directory: two files, which are written in turns. One is emptied once all
/// segments that its appends belong to are synced.
pub(crate) struct AppendJournal<F> {
    pub(crate) files: [JournalFile<F>; 2],
    /// Which of them takes the next frame.
    pub(crate) current: usize,
    /// The generation that was begun last.
    pub(crate) generation: u64,
}

/// One file of the journal.
pub(crate) struct JournalFile<F> {
    pub(crate) file: Option<F>,
    /// Where the next frame goes.
    pub(crate) end: u64,
    /// The number of its frames' generation: the file gets a new one each time it is emptied.
    pub(crate) generation: u64,
    /// The segments with appends in the file.
    pub(crate) segments: BTreeSet<(LogId, Offset)>,
}

/// A write to a segment, at the end of its batches.
pub(crate) struct Write {
    pub(crate) key: SegmentKey,
    pub(crate) position: u64,
    pub(crate) parts: Vec<Bytes>,
}

/// The head of a frame. The bytes of all writes follow it.
#[derive(Serialize, Deserialize)]
struct Head {
    generation: u64,
    writes: Vec<Place>,
}

/// Where a write belongs.
#[derive(Serialize, Deserialize)]
struct Place {
    log: LogId,
    base: Offset,
    position: u64,
    bytes: u64,
}

impl<F> Default for AppendJournal<F> {
    fn default() -> Self {
        let file =
            |generation| JournalFile { file: None, end: 0, generation, segments: BTreeSet::new() };
        AppendJournal { files: [file(1), file(2)], current: 0, generation: 2 }
    }
}

impl<F> AppendJournal<F> {
    /// Returns whether no append depends on the journal.
    pub(crate) fn is_empty(&self) -> bool {
        self.files.iter().all(|file| file.segments.is_empty())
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
}

/// Returns the next frame.
pub(crate) fn encode(generation: u64, writes: &[Write]) -> Bytes {
    let place = |write: &Write| Place {
        log: write.key.log,
        base: write.key.base,
        position: write.position,
        bytes: write.parts.iter().map(|part| part.len() as u64).sum(),
    };
    let head = Head { generation, writes: writes.iter().map(place).collect() };
    let mut contents = postcard::to_stdvec(&head).expect("plain values always encode");
    writes.iter().flat_map(|write| &write.parts).for_each(|part| contents.extend_from_slice(part));
    checksummed_file::seal(VERSION, &contents)
}

/// Returns the first frame, and what follows it. `None` if there is no whole one.
fn decode(journal: &Bytes) -> Option<(Head, Bytes, Bytes)> {
    let length = checksummed_file::length(journal)?;
    let end = FRAME_BYTES.checked_add(length).filter(|end| *end <= journal.len())?;
    let contents = checksummed_file::unseal(VERSION, &journal.slice(..end)).ok()?;
    let (head, rest): (Head, &[u8]) = postcard::take_from_bytes(&contents).ok()?;
    let bytes = contents.slice(contents.len() - rest.len()..);
    let wanted = head.writes.iter().try_fold(0_u64, |sum, write| sum.checked_add(write.bytes));
    (wanted == Some(bytes.len() as u64)).then(|| (head, bytes, journal.slice(end..)))
}

/// A journal whose appends are in their segments.
pub(crate) struct Replayed {
    /// Whether there was a journal.
    exists: bool,
    /// A file in which synced frames follow an invalid one. They were not replayed.
    pub(crate) damaged: Option<&'static str>,
}

impl Replayed {
    /// Removes the journal, durably. Returns the name under which a damaged file is kept.
    pub(crate) fn remove<D: Disk>(self, disk: &D) -> DiskResult<Option<String>> {
        if !self.exists {
            return Ok(None);
        }

        if let Some(damaged) = self.damaged {
            disk.rename(damaged, names::DAMAGED_JOURNAL)?;
        }
        names::JOURNAL.iter().try_for_each(|name| checksummed_file::remove_if_there(disk, name))?;
        disk.sync(&[], &[""])?;

        Ok(self.damaged.map(|_| names::DAMAGED_JOURNAL.to_string()))
    }
}

/// Writes what the journal has to the segments again, durably. `dirs` are the directories of the
/// logs. Segments that no longer exist were trimmed or removed.
pub(crate) fn replay<D: Disk>(
    disk: &D,
    dirs: &BTreeMap<LogId, String>,
    point: &RecoveryPoint,
    at_once: usize,
) -> DiskResult<Replayed> {
    let mut found = Vec::new();
    for name in names::JOURNAL {
        found.extend(checksummed_file::read_whole(disk, name)?.map(|file| (name, file)));
    }

    let mut replayed = Replayed { exists: !found.is_empty(), damaged: None };
    if !replayed.exists {
        return Ok(replayed);
    }

    // The file with the earlier appends comes first.
    found.sort_by_key(|(_, file)| decode(file).map(|(head, ..)| head.generation));
    let mut files = BTreeMap::new();
    let mut holes = Holes::below(point);
    for (name, file) in found {
        let generation = decode(&file).map(|(head, ..)| head.generation);
        let rest = replay_file(disk, dirs, (file, at_once), &mut files, &mut holes)?;

        if has_later_frame(&rest, generation) {
            replayed.damaged = Some(name);
        }
    }
    sync_all(disk, &mut files)?;
    holes.truncate(disk, dirs)?;

    Ok(replayed)
}

/// Returns whether a frame of this generation follows the invalid bytes that `rest` begins with.
/// Each frame is synced before the next is written, so no crash leaves that. Such a frame is not
/// replayed: it may be the value of a record.
fn has_later_frame(rest: &Bytes, generation: Option<u64>) -> bool {
    let starts = (1..rest.len()).filter(|at| checksummed_file::length(&rest[*at..]).is_some());
    let mut frames = starts.take(MAX_SEARCHED).filter_map(|at| decode(&rest.slice(at..)));

    frames.any(|(head, ..)| generation.is_none_or(|generation| generation == head.generation))
}

/// Replays the valid frames at the start of a file, and returns what follows them.
fn replay_file<D: Disk>(
    disk: &D,
    dirs: &BTreeMap<LogId, String>,
    (mut rest, at_once): (Bytes, usize),
    files: &mut BTreeMap<(LogId, Offset), D::File>,
    holes: &mut Holes,
) -> DiskResult<Bytes> {
    let mut generation = None;
    while let Some((head, mut bytes, next)) = decode(&rest) {
        if *generation.get_or_insert(head.generation) != head.generation {
            break;
        }
        for Place { log, base, position, bytes: length } in head.writes {
            let part = bytes.split_to(length as usize);
            let Some(dir) = dirs.get(&log) else { continue };
            if !files.contains_key(&(log, base)) {
                if files.len() >= at_once.max(1) {
                    sync_all(disk, files)?;
                }
                match disk.open(&names::file(dir, base, FileKind::Log)) {
                    Err(DiskError { kind: DiskErrorKind::NotFound, .. }) => continue,
                    opened => drop(files.insert((log, base), opened?)),
                }
            }

            let file = &files[&(log, base)];
            holes.check((log, base), disk.len(file)?, position, &part);
            disk.write_at(file, position, &[part])?;
        }
        rest = next;
    }
    Ok(rest)
}

fn sync_all<D: Disk>(disk: &D, files: &mut BTreeMap<(LogId, Offset), D::File>) -> DiskResult<()> {
    let files: Vec<D::File> = std::mem::take(files).into_values().collect();
    disk.sync(&files, &[])
}
