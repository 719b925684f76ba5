//! Writing what the append journals have to the segments again, at a start.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quipu_protocol::ids::LogId;

use crate::disk::{Disk, DiskError, DiskErrorKind, DiskResult};
use crate::files::names::{self, FileKind};
use crate::files::{checksummed_file, kept};
use crate::recovery::journal_holes::{Appends, Holes, Segment};
use crate::recovery::journal_reader::{self, JournalAppends};
use crate::recovery::overtaking_appends;

/// The journals whose appends are in their segments.
#[derive(Default)]
pub(crate) struct Replayed {
    /// Their files, each with the number of its journal.
    files: Vec<(u32, String)>,
    /// Whether they have the only copy of some appends, which the disk had no room to set aside.
    has_only_copy: bool,
    /// The files with synced frames that could not be replayed.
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
    let mut surveys = BTreeMap::new();

    for &journal in journals {
        for number in names::journal_files(journal) {
            let name = names::journal_file(number);
            let Some(file) = checksummed_file::read_whole(disk, &name)? else { continue };
            let (JournalAppends { durable, last }, survey) = journal_reader::read(&file);

            for (segment, appends) in durable {
                let Some(file) = segments.open(segment)? else { continue };
                holes.note(segment, disk.len(&file)?, &appends);
                holes.note_durable(segment, &appends);
                write_again(disk, &file, &appends)?;
            }

            // A copy, so that the memory of the whole file is released.
            for (segment, (position, batches)) in last {
                let append = (position, Bytes::copy_from_slice(&batches));
                of_last_frames.entry(segment).or_default().push(append);
            }

            surveys.insert(number, survey);
            replayed.files.push((journal, name));
        }
    }

    let mut after_holes = Vec::new();
    for (segment, mut appends) in of_last_frames {
        let Some(file) = segments.open(segment)? else { continue };
        let intact = holes.durable_bytes(segment);
        let after_hole = overtaking_appends::split_off(disk, &file, intact, &mut appends)?;
        after_holes.push((segment, after_hole));

        holes.note(segment, disk.len(&file)?, &appends);
        write_again(disk, &file, &appends)?;
    }
    segments.sync()?;

    // These come last, so that they take no room from the segments.
    for ((log, _), appends) in after_holes {
        replayed.has_only_copy |= !overtaking_appends::keep(disk, &dirs[&log], appends)?;
    }

    let damaged = surveys.iter().filter(|(number, it)| it.is_damaged(**number, surveys.values()));
    replayed.damaged = damaged.map(|(number, _)| names::journal_file(*number)).collect();

    if replayed.damaged.is_empty() && holes.lacks_durable_append() {
        // No frame shows which file has lost it, so all are kept.
        replayed.damaged = replayed.files.iter().map(|(_, name)| name.clone()).collect();
    }
    replayed.has_only_copy |= !holes.truncate(disk, dirs)?;
    Ok(replayed)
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
