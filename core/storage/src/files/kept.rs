//! Records that were set aside: truncated tails, damaged journals, stray segments, and whole logs.
//! Only an operator removes them, except for the tails that were never committed.

use std::collections::BTreeSet;

use quipu_protocol::ids::Offset;

use crate::disk::{Disk, DiskErrorKind, DiskResult};
use crate::files::names::{FileKind, Named, log_of};
use crate::files::{checksummed_file, names};
use crate::ops::{Keep, KeptRecords, TailKind};

/// The number of bytes that are compared at once.
const CHUNK: usize = 256 << 10;

/// The endings of the files that are kept.
const SUFFIXES: [&str; 4] = [".holed", ".damaged", ".diverged", names::STRAY];

/// The part of a name that marks a tail which expires. Earlier releases keep it like any other.
const EXPIRING: &str = ".uncommitted.";

/// Returns the path of the file that keeps these offsets when a follower truncates them.
pub fn diverged_tail(dir: &str, from: Offset, to: Offset, keep: Keep) -> String {
    match keep {
        Keep::UntilRemoved => names::tail(dir, from, to, TailKind::Diverged),
        Keep::ForAWhile => format!("{dir}/{:020}-{:020}{EXPIRING}diverged", from.0, to.0),
    }
}

/// Returns whether a file is a tail that only an operator may remove.
pub(crate) fn is_lasting_tail(name: &str) -> bool {
    is_tail(name) && !name.contains(EXPIRING)
}

/// Returns whether a file has bytes that were taken out of a log, and may have been acknowledged.
pub fn is_tail(name: &str) -> bool {
    let is_own =
        name.starts_with(|c: char| c.is_ascii_digit()) || name.starts_with("append-journal");
    is_own && SUFFIXES.iter().any(|suffix| name.ends_with(suffix))
}

/// Returns whether a file is a segment.
pub fn is_segment(name: &str) -> bool {
    matches!(names::parse(name), Some(Named::File(_, FileKind::Log)))
}

/// Finds all that is set aside in a log directory. This lists the directory of every log.
pub fn find_all<D: Disk>(disk: &D) -> DiskResult<Vec<KeptRecords>> {
    let is_own = |name: &String| log_of(name).is_some() || is_tail(name);
    let names = disk.list("")?.into_iter().map(|(name, _)| name);

    find(disk, BTreeSet::from_iter(names.filter(is_own)).iter())
}

/// Removes what [`find_all`] has found. The directory of a log keeps a name that tells a start
/// why the log is missing, and that start removes it.
pub fn remove<D: Disk>(disk: &D, kept: &KeptRecords) -> DiskResult<()> {
    let Some(stem) = kept.path.strip_suffix(names::ASIDE) else { return disk.remove(&kept.path) };

    disk.empty_dir(&kept.path)?;
    disk.rename(&kept.path, &format!("{stem}{}", names::DELETED))
}

/// Removes a tail that has expired. If a power loss brings it back, it expires again.
pub(crate) fn expire<D: Disk>(disk: &D, path: &str) -> DiskResult<()> {
    let name = path.rsplit('/').next().unwrap_or(path);
    assert!(is_tail(name) && !is_lasting_tail(name), "{path} does not expire");

    checksummed_file::remove_if_there(disk, path)
}

/// Finds what is set aside under these names in the root of a log directory.
pub(crate) fn find<'a, D: Disk>(
    disk: &D,
    places: impl Iterator<Item = &'a String>,
) -> DiskResult<Vec<KeptRecords>> {
    let mut found = Vec::new();

    for place in places {
        match find_in(disk, place) {
            Err(error) if error.kind == DiskErrorKind::NotFound => {}
            kept => found.extend(kept?),
        }
    }
    found.retain(|kept| kept.bytes > 0);
    Ok(found)
}

fn find_in<D: Disk>(disk: &D, place: &str) -> DiskResult<Vec<KeptRecords>> {
    let log = log_of(place);
    let file = |path: String, bytes: u64| KeptRecords {
        path,
        log,
        bytes,
        is_whole_log: false,
        expiring_since: None,
    };
    if log.is_none() {
        return Ok(vec![file(place.to_owned(), disk.len(&disk.open(place)?)?)]);
    }

    let entries = disk.list(place)?;
    let files = || entries.iter().filter_map(|(name, bytes)| Some((name, (*bytes)?)));
    let tails = files().filter(|(name, _)| is_tail(name));
    if !place.ends_with(names::ASIDE) {
        let tail = |(name, bytes): (&String, u64)| {
            let path = format!("{place}/{name}");
            if is_lasting_tail(name) {
                return Some(file(path, bytes));
            }

            // Another lane may have removed it just now.
            let expiring_since = Some(disk.written_at(&path).ok()?);
            Some(KeptRecords { expiring_since, ..file(path, bytes) })
        };
        return Ok(tails.filter_map(tail).collect());
    }

    let in_segments: u64 =
        files().filter(|(name, _)| is_segment(name)).map(|(_, bytes)| bytes).sum();
    let bytes = in_segments + tails.map(|(_, bytes)| bytes).sum::<u64>();
    Ok(vec![KeptRecords { is_whole_log: in_segments > 0, ..file(place.to_owned(), bytes) }])
}

/// Sets aside a segment file that is not part of its log, durably.
pub(crate) fn rename_stray<D: Disk>(disk: &D, dir: &str, base: Offset) -> DiskResult<()> {
    let path = names::file(dir, base, FileKind::Log);

    rename(disk, &path, &format!("{path}{}", names::STRAY))?;
    disk.sync(&[], &[dir])
}

/// Sets aside a directory that the recovery point does not describe, durably, and returns its name.
/// Its number has no entry to void, so it is zero, with as many digits as make the name new.
pub(crate) fn rename_dir<D: Disk>(disk: &D, dir: &str) -> DiskResult<String> {
    let mut names = (1..usize::MAX).map(|digits| format!("{dir}.{:0digits$}{}", 0, names::ASIDE));
    let aside = names.find(|name| disk.list(name).is_err()).expect("a free name");

    disk.rename(dir, &aside)?;
    disk.sync(&[], &[""])?;
    Ok(aside)
}

/// Gives a file the name under which it is kept. Other bytes that have this name get a number.
pub(crate) fn rename<D: Disk>(disk: &D, from: &str, to: &str) -> DiskResult<()> {
    let (dir, name) = to.rsplit_once('/').unwrap_or(("", to));
    let is_taken = |path: &str| disk.written_at(path).is_ok();

    if is_tail(name) && is_taken(to) && are_equal(disk, from, to) != Ok(true) {
        let (stem, suffix) = to.rsplit_once('.').expect("a tail has a suffix");
        let mut numbered = (1..u32::MAX).map(|number| format!("{stem}.{number}.{suffix}"));

        disk.rename(to, &numbered.find(|path| !is_taken(path)).expect("a free name"))?;
        disk.sync(&[], &[dir])?;
    }
    disk.rename(from, to)
}

fn are_equal<D: Disk>(disk: &D, one: &str, other: &str) -> DiskResult<bool> {
    Ok(excess(disk, one, other)? == Some(0))
}

/// Returns the number of bytes by which `whole` continues `part`, or `None` if it does not begin
/// with it.
pub(crate) fn excess<D: Disk>(disk: &D, whole: &str, part: &str) -> DiskResult<Option<u64>> {
    let whole = disk.open(whole)?;
    let part = disk.open(part)?;
    let length = disk.len(&part)?;

    for at in (0..length).step_by(CHUNK) {
        if !disk.read_at(&whole, at, CHUNK)?.starts_with(&disk.read_at(&part, at, CHUNK)?) {
            return Ok(None);
        }
    }
    Ok(disk.len(&whole)?.checked_sub(length))
}
