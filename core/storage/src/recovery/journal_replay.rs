//! Writing what the append journals have to the segments again, at a start.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use bytes::Bytes;
use quipu_protocol::ids::LogId;

use crate::disk::{Disk, DiskError, DiskErrorKind, DiskResult};
use crate::files::moved::was_moved;
use crate::files::names::{self, FileKind};
use crate::files::{checksummed_file, kept};
use crate::recovery::journal_holes::{Appends, Holes, Segment};
use crate::recovery::journal_reader::{self, JournalAppends};
use crate::recovery::{doubtful_appends, overwritten_batches};

/// The journals whose appends are in their segments.
#[derive(Default)]
pub(crate) struct Replayed {
    /// The numbers of their files.
    files: BTreeSet<u64>,
    /// Whether they may have the only copy of some appends, which could not be set aside.
    has_only_copy: bool,
    /// The files with synced frames that could not be replayed.
    damaged: BTreeSet<u64>,
    /// The logs whose files had been [moved](was_moved), which the replay's writes have hidden.
    pub(crate) moved: BTreeSet<LogId>,
}

impl Replayed {
    /// Returns whether a journal was damaged.
    pub(crate) fn has_damage(&self) -> bool {
        !self.damaged.is_empty()
    }

    /// Removes the journals, durably. Returns the names under which damaged files are kept.
    pub(crate) fn remove<D: Disk>(&self, disk: &D) -> DiskResult<Option<String>> {
        if self.files.is_empty() {
            return Ok(None);
        }

        let mut kept = BTreeSet::new();
        for number in &self.files {
            let file = names::journal_file(*number);
            let name = names::damaged_journal(*number);
            let is_damaged = self.damaged.contains(number);

            if is_damaged || self.has_only_copy {
                kept::rename(disk, &file, &name)?;
            }
            kept.extend(is_damaged.then_some(name));
            checksummed_file::remove_if_there(disk, &file)?;
        }
        disk.sync(&[], &[""])?;
        Ok(self.has_damage().then(|| Vec::from_iter(kept).join(" and ")))
    }
}

/// Writes what the files with these numbers have to the segments again, durably. `dirs` are the
/// directories of the logs. Segments that no longer exist were trimmed or removed.
///
/// The order of the files does not matter: each append has its place, and no two have the same.
pub(crate) fn replay<D: Disk>(
    disk: &D,
    numbers: &BTreeSet<u64>,
    dirs: &BTreeMap<LogId, String>,
    holes: Holes,
    at_once: usize,
) -> DiskResult<Replayed> {
    let mut replayed = Replayed::default();
    if numbers.is_empty() {
        return Ok(replayed);
    }

    let segments = Segments { disk, dirs, at_once, files: BTreeMap::new() };
    let mut replay = Replay {
        segments,
        holes,
        of_last_frames: BTreeMap::new(),
        of_short_segments: BTreeMap::new(),
        doubtful: BTreeMap::new(),
        moved: BTreeSet::new(),
    };
    let mut surveys = BTreeMap::new();

    for &number in numbers {
        let name = names::journal_file(number);
        let Some(file) = checksummed_file::read_whole(disk, &name)? else { continue };
        let (appends, survey) = journal_reader::read(&file);

        replay.add_file(appends)?;
        replayed.has_only_copy |= survey.has_unplaced_appends;
        surveys.insert(number, survey);
        replayed.files.insert(number);
    }

    // The doubtful appends come last, so that they take no room from the segments.
    replay.write_last_frames()?;
    replay.fill_short_segments()?;
    replay.segments.sync()?;
    replayed.has_only_copy |= !replay.keep_doubtful()?;

    let damaged = surveys.iter().filter(|(number, it)| it.is_damaged(**number, surveys.values()));
    replayed.damaged = damaged.map(|(number, _)| *number).collect();

    if replayed.damaged.is_empty() && replay.holes.lacks_durable_append() {
        // No frame shows which file has lost it, so all are kept.
        replayed.damaged.clone_from(&replayed.files);
    }
    replayed.moved = replay.moved;
    Ok(replayed)
}

/// A replay under way.
struct Replay<'a, D: Disk> {
    segments: Segments<'a, D>,
    holes: Holes,
    /// The appends that are written once all others are, unless they follow a hole.
    of_last_frames: BTreeMap<Segment, Appends>,
    /// The appends that wait until it is known whether the journal has all that their segment has lost.
    of_short_segments: BTreeMap<Segment, Appends>,
    doubtful: BTreeMap<Segment, Appends>,
    /// See [`Replayed::moved`].
    moved: BTreeSet<LogId>,
}

impl<D: Disk> Replay<'_, D> {
    /// Writes the appends of a file that were durable, and remembers the others.
    fn add_file(&mut self, appends: JournalAppends) -> DiskResult<()> {
        let JournalAppends { durable, last, doubtful } = appends;
        let disk = self.segments.disk;

        for (segment, mut appends) in durable {
            let Some(file) = self.open_for(segment, &mut appends)? else { continue };
            self.holes.note(segment, disk.len(&file)?, &appends);
            self.holes.note_durable(segment, &appends);
            self.write(segment, &file, appends)?;
        }

        // Copies, so that the memory of the whole file is released.
        for (all, appends) in [(&mut self.of_last_frames, last), (&mut self.doubtful, doubtful)] {
            for (segment, (position, batches)) in appends {
                all.entry(segment).or_default().push((position, Bytes::copy_from_slice(&batches)));
            }
        }
        Ok(())
    }

    /// Returns the file of a segment, if these appends may be written to it. They become doubtful
    /// if they would destroy other batches.
    fn open_for(&mut self, segment: Segment, appends: &mut Appends) -> DiskResult<Option<D::File>> {
        let Segments { disk, dirs, .. } = self.segments;
        let (log, base) = segment;
        let Some(file) = self.segments.open(segment)? else { return Ok(None) };

        let dir = &dirs[&log];
        if was_moved(disk, dir) || was_moved(disk, &names::file(dir, base, FileKind::Log)) {
            self.moved.insert(log);
        }

        if overwritten_batches::keep(disk, dir, base, &file, appends)? {
            return Ok(Some(file));
        }
        self.doubtful.entry(segment).or_default().append(appends);
        Ok(None)
    }

    fn write_last_frames(&mut self) -> DiskResult<()> {
        let disk = self.segments.disk;

        for (segment, mut appends) in mem::take(&mut self.of_last_frames) {
            let Some(file) = self.open_for(segment, &mut appends)? else { continue };
            let intact = self.holes.durable_bytes(segment);

            let after_hole = doubtful_appends::split_at_hole(disk, &file, intact, &mut appends)?;
            if !after_hole.is_empty() {
                self.doubtful.entry(segment).or_default().extend(after_hole);
            }

            self.holes.note(segment, disk.len(&file)?, &appends);
            self.write(segment, &file, appends)?;
        }
        Ok(())
    }

    /// Writes appends, unless their segment is short: a crash after that write would hide its loss.
    fn write(&mut self, segment: Segment, file: &D::File, appends: Appends) -> DiskResult<()> {
        if !self.holes.is_short(segment) {
            return write_again(self.segments.disk, file, &appends);
        }

        self.of_short_segments.entry(segment).or_default().extend(appends);
        Ok(())
    }

    /// Writes the appends of each short segment up to its hole. The others become doubtful.
    fn fill_short_segments(&mut self) -> DiskResult<()> {
        for (segment, mut appends) in mem::take(&mut self.of_short_segments) {
            let Some(file) = self.segments.open(segment)? else { continue };
            appends.sort_by_key(|(position, _)| *position);

            if let Some(hole) = self.holes.below_recovery_point(segment) {
                let before = appends.partition_point(|(position, _)| *position < hole);
                self.doubtful.entry(segment).or_default().extend(appends.split_off(before));
            }
            write_again(self.segments.disk, &file, &appends)?;
        }
        Ok(())
    }

    /// Sets the doubtful appends aside. Returns false if some have no segment, since damage may have
    /// changed its name, or no room.
    fn keep_doubtful(&mut self) -> DiskResult<bool> {
        let Segments { disk, dirs, .. } = self.segments;
        let mut are_all_kept = true;

        for ((log, base), appends) in mem::take(&mut self.doubtful) {
            are_all_kept &= match self.segments.open((log, base))? {
                Some(file) => doubtful_appends::keep(disk, &dirs[&log], base, &file, appends)?,
                None => false,
            };
        }
        Ok(are_all_kept)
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
        let files: Vec<D::File> = mem::take(&mut self.files).into_values().collect();
        self.disk.sync(&files, &[])
    }
}
