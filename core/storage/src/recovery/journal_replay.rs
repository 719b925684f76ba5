//! Writing what the append journal has to the segments again, at a start.

use std::collections::BTreeMap;

use bytes::Bytes;
use quipu_protocol::ids::{LogId, Offset};

use crate::disk::{Disk, DiskError, DiskErrorKind, DiskResult};
use crate::files::checksummed_file;
use crate::files::journal_frames::{self, WriteLocation};
use crate::files::names::{self, FileKind};
use crate::files::recovery_point::RecoveryPoint;
use crate::recovery::journal_holes::Holes;

/// The most frames that are checked after an invalid one.
const MAX_SEARCHED: usize = 16;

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
    found.sort_by_key(|(_, file)| journal_frames::decode(file).map(|(head, ..)| head.generation));
    let mut files = BTreeMap::new();
    let mut holes = Holes::below(point);

    for (name, file) in found {
        let generation = journal_frames::decode(&file).map(|(head, ..)| head.generation);
        let rest = replay_file(disk, dirs, file, at_once, &mut files, &mut holes)?;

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
    let mut frames =
        starts.take(MAX_SEARCHED).filter_map(|at| journal_frames::decode(&rest.slice(at..)));

    frames.any(|(head, ..)| generation.is_none_or(|generation| generation == head.generation))
}

/// Replays the valid frames at the start of a file, and returns what follows them.
fn replay_file<D: Disk>(
    disk: &D,
    dirs: &BTreeMap<LogId, String>,
    mut rest: Bytes,
    at_once: usize,
    files: &mut BTreeMap<(LogId, Offset), D::File>,
    holes: &mut Holes,
) -> DiskResult<Bytes> {
    let mut generation = None;
    while let Some((head, mut bytes, next)) = journal_frames::decode(&rest) {
        if *generation.get_or_insert(head.generation) != head.generation {
            break;
        }

        for WriteLocation { log, base, position, bytes: length } in head.writes {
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
