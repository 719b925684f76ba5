//! Writing what the append journals have to the segments again, at a start.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quipu_protocol::ids::{LogId, Offset};

use crate::disk::{Disk, DiskError, DiskErrorKind, DiskResult};
use crate::files::journal_frames::{self, WriteLocation};
use crate::files::names::{self, FileKind};
use crate::files::recovery_point::RecoveryPoint;
use crate::files::{checksummed_file, kept};
use crate::recovery::journal_holes::Holes;

/// The most frames that are checked after an invalid one.
const MAX_SEARCHED: usize = 16;

/// The journals whose appends are in their segments.
#[derive(Default)]
pub(crate) struct Replayed {
    /// Their files, each with the number of its journal.
    files: Vec<(u32, String)>,
    /// Whether they have the only copy of some appends, which the disk had no room to set aside.
    has_only_copy: bool,
    /// For some journals, a file in which synced frames follow an invalid one. They were not
    /// replayed.
    damaged: BTreeMap<u32, String>,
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

        let mut kept = Vec::new();
        for (journal, file) in &self.damaged {
            let name = names::damaged_journal(*journal);
            kept::rename(disk, file, &name)?;
            kept.push(name);
        }

        for (journal, file) in &self.files {
            if self.has_only_copy && self.damaged.get(journal) != Some(file) {
                kept::rename(disk, file, &names::damaged_journal(*journal))?;
            }
            checksummed_file::remove_if_there(disk, file)?;
        }
        disk.sync(&[], &[""])?;
        Ok(self.has_damage().then(|| kept.join(" and ")))
    }
}

/// Writes what these journals have to the segments again, durably. No two of them have the same
/// log. `dirs` are the directories of the logs. Segments that no longer exist were trimmed or
/// removed.
pub(crate) fn replay<D: Disk>(
    disk: &D,
    journals: &BTreeSet<u32>,
    dirs: &BTreeMap<LogId, String>,
    point: &RecoveryPoint,
    at_once: usize,
) -> DiskResult<Replayed> {
    let mut replayed = Replayed::default();
    if journals.is_empty() {
        return Ok(replayed);
    }

    let mut files = BTreeMap::new();
    let mut holes = Holes::below(point);
    for &journal in journals {
        for (name, file) in read_in_order(disk, journal)? {
            let generation = generation_of(&file);
            let rest = replay_file(disk, dirs, file, at_once, &mut files, &mut holes)?;
            if has_later_frame(&rest, generation) {
                replayed.damaged.insert(journal, name.clone());
            }
            replayed.files.push((journal, name));
        }
    }

    sync_all(disk, &mut files)?;
    replayed.has_only_copy = !holes.truncate(disk, dirs)?;
    Ok(replayed)
}

/// Returns the files of a journal with their names, the one with the earlier appends first.
fn read_in_order<D: Disk>(disk: &D, journal: u32) -> DiskResult<Vec<(String, Bytes)>> {
    let mut found = Vec::new();
    for name in names::journal_files(journal) {
        found.extend(checksummed_file::read_whole(disk, &name)?.map(|file| (name, file)));
    }

    found.sort_by_cached_key(|(_, file)| generation_of(file));
    Ok(found)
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
