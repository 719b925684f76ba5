//! Opening a log directory: reads its identity and its recovery point, and recovers each log.

use std::collections::{BTreeMap, BTreeSet};

use quipu_protocol::ids::LogId;
use quipu_protocol::time::Timestamp;

use crate::disk::{Disk, DiskResult};
use crate::error::StorageError;
use crate::error::{RecoveryPointError, Refusal};
use crate::files::checksummed_file::{self, remove_dir_if_there};
use crate::files::election::{self, Kept};
use crate::files::journal_run::JournalRun;
use crate::files::meta_properties::{self, FreshIdentity};
use crate::files::recovery_point::{self, Ending, LogPoint, RecoveryPoint};
use crate::files::{
    crash_file, high_watermark_file, kept, names, origin, state_files, unreadable_records,
};
use crate::lanes::METADATA_DIR;
use crate::locks::{read, write};
use crate::ops::{Crash, Identity, Recovered};
use crate::options::StoreOptions;
use crate::recovery::journal_holes::Holes;
use crate::recovery::log_files::FoundLog;
use crate::recovery::outdated_dir::OutdatedDir;
use crate::recovery::parallel::{RecoveredLogs, recover_logs};
use crate::recovery::unrecorded_logs::LastRun;
use crate::recovery::{journal_replay, salvage, stray_journals};
use crate::segment::shared_logs::SharedLogs;
use crate::writer::append_journal::AppendJournal;
use crate::writer::pending_deletions::Deleted;
use crate::writer::shared_point::SharedPoint;
use crate::writer::store::{RunState, Store};

/// The directories in the root of the log directory.
#[derive(Default)]
struct Root {
    logs: BTreeMap<LogId, String>,
    /// The directories of removed logs, with the number of the removal.
    deleted: Vec<(LogId, u64, String)>,
    /// The logs that are set aside, with the number of the removal.
    aside: Vec<(LogId, u64)>,
    /// The logs that were being copied anew.
    outdated: Vec<OutdatedDir>,
    /// The numbers of the append journals' files.
    journals: BTreeSet<u64>,
    /// The names under which records are set aside, or may be by this start.
    kept: BTreeSet<String>,
}

/// See [`Store::open`].
pub(crate) fn open<D: Disk>(
    disk: D,
    options: StoreOptions,
    fresh: &FreshIdentity,
    now: Timestamp,
) -> Result<(Store<D>, Recovered), StorageError> {
    let root = list_root(&disk)?;
    let identity = identify(&disk, &root, fresh.make())?;
    fresh.check(&identity)?;

    recover(disk, options, root, identity, now)
}

/// Opens a directory of a broker after its first one, and gives it this identity.
pub(crate) fn open_further<D: Disk>(
    disk: D,
    options: StoreOptions,
    identity: Identity,
    now: Timestamp,
) -> Result<(Store<D>, Recovered), StorageError> {
    let root = list_root(&disk)?;

    // The first directory gets another id when it is replaced. Only messages depend on that id.
    if identify(&disk, &root, identity.clone())? != identity {
        match meta_properties::save(&disk, &identity) {
            Err(StorageError::Disk(error)) if error.is_shortage() => {}
            saved => saved?,
        }
    }

    recover(disk, options, root, identity, now)
}

fn recover<D: Disk>(
    disk: D,
    options: StoreOptions,
    mut root: Root,
    identity: Identity,
    now: Timestamp,
) -> Result<(Store<D>, Recovered), StorageError> {
    let (mut point, rescan) = load_point(&disk, &options)?;
    let last_run = LastRun::read(&disk, point.ending == Ending::InOrder)?;
    let is_copy = check_origin(&disk, &options)?;

    let gone = removed_since(&root, &point);
    let salvaged = salvage::named_logs(&options.salvage, &root.logs, &point, &gone)?;

    let journal_run = JournalRun::load(&disk)?;
    let strays = stray_journals::set_aside(&disk, &mut root.journals, journal_run, point.ending)?;
    root.kept.extend(strays);

    // Elections must compare a salvaged log with the other replicas, as after a crash.
    if !salvaged.is_empty() && point.ending == Ending::InOrder {
        point.ending = Ending::Killed;
    }

    let holes = Holes::below(&point, &gone);
    let journal =
        journal_replay::replay(&disk, &root.journals, &root.logs, holes, options.max_open_files)?;
    let crash = crash_file::find(&disk, &point, journal.has_damage())?;
    let mut unsaved_crash = crash;
    crash_file::keep(&disk, &mut unsaved_crash)?;
    let damaged_journal = journal.remove(&disk)?;
    let journal_run = journal_run.begin_next(&disk)?;

    for outdated in std::mem::take(&mut root.outdated) {
        root.kept.extend(outdated.recover(&disk, &point, &mut root.logs)?);
    }

    let clean = point.ending == Ending::InOrder;
    let lost_tail = rescan || point.ending == Ending::Unsynced;
    let mut store = store_without_logs(disk, options, &root, &point);
    store.journal = AppendJournal::new(0, journal_run);
    store.lost_tail = lost_tail;
    store.is_copy = is_copy;
    store.unsaved_crash = unsaved_crash;
    let (election, run) = open_election(&mut store)?;

    let found = pair(&root, point).into_iter().map(|(log, dir, point)| {
        let salvage = salvaged.get(&log).cloned();
        let is_recorded = last_run.has_had(log, point.as_ref()) && !journal.moved.contains(&log);
        let last_run_began = last_run.began;
        FoundLog { log, dir, point, is_recorded, last_run_began, clean, rescan, salvage }
    });
    let RecoveredLogs { logs, leftovers } = recover_logs(&mut store, found.collect(), now)?;

    let former_ends = salvaged.into_iter().map(|(log, salvage)| (log, salvage.end));
    let ends_file = write(&store.synced_ends).recover(&logs, crash.is_some(), former_ends)?;
    store.round.others.extend(ends_file);
    let lost_ends = read(&store.synced_ends).lost().clone();
    store.sync_other_files()?;

    save_point_and_clear(&mut store, root, leftovers)?;

    let unreadable = unreadable_records::check(&store.shared)?;
    store.space = store.shared.disk.space()?;

    let recovered = Recovered {
        identity,
        run,
        clean,
        lost_tail,
        crash: if is_copy { Some(of_copy(crash)) } else { crash },
        is_copy,
        checkpointed_at: last_run.checkpointed_at,
        state_files: state_files::load(&store.shared.disk)?,
        damaged_journal,
        lost_ends,
        unreadable: unreadable.into_iter().map(|(log, error)| (log, error.to_string())).collect(),
        set_aside: [(METADATA_DIR, store.shared.list_kept()?)].into(),
        logs,
        election,
        marks: high_watermark_file::load(&store.shared.disk)?,
        space: store.space,
        log_dirs: None,
    };

    Ok((store, recovered))
}

/// Returns a store whose numbers continue those of the last run.
fn store_without_logs<D: Disk>(
    disk: D,
    options: StoreOptions,
    root: &Root,
    point: &RecoveryPoint,
) -> Store<D> {
    let removals = removed(root).map(|(_, n)| n).max().unwrap_or(0).max(point.removals);
    let shared = SharedLogs::new(disk, options.max_open_files.max(1), options.index_cache_bytes);
    root.kept.iter().for_each(|place| shared.note_kept(place));

    let mut store = Store::new(shared, options);
    store.point = SharedPoint::new(removals);
    store.first_cleaned = first_cleaned(point);
    store
}

/// Writes the first recovery point of this run, and removes the files that it no longer names.
fn save_point_and_clear<D: Disk>(
    store: &mut Store<D>,
    mut root: Root,
    mut leftovers: Vec<String>,
) -> Result<(), StorageError> {
    clear_segments(&store.shared.disk, &mut leftovers)?;
    if !save_recovered_point(store)? {
        spare_markers(store, &mut root, &mut leftovers);
    }
    Ok(clear(&store.shared.disk, root, &leftovers)?)
}

/// Returns whether the directory is a copy, and stores that.
fn check_origin<D: Disk>(disk: &D, options: &StoreOptions) -> DiskResult<bool> {
    match (origin::is_copy(disk)?, options.restored) {
        (true, _) => Ok(true),
        (false, true) => origin::declare_copy(disk).map(|()| true),
        (false, false) => origin::declare_original(disk).map(|()| false),
    }
}

/// Returns the crash that a copy stands for: it may lack anything after any recovery point.
fn of_copy(crash: Option<Crash>) -> Crash {
    Crash { checkpoint: None, ..crash.unwrap_or_default() }
}

/// Opens the election file. Returns the election state, and the number of the run that begins.
fn open_election<D: Disk>(store: &mut Store<D>) -> DiskResult<(Kept, u32)> {
    let Some((mut file, kept)) = election::open(&store.shared.disk)? else {
        return Ok((Ok(None), 0));
    };
    let run = file.begin_run(&store.shared.disk, &kept)?;

    store.election = Some(file);
    Ok((kept, run))
}

fn list_root<D: Disk>(disk: &D) -> Result<Root, StorageError> {
    let mut root = Root::default();
    for (name, bytes) in disk.list("")? {
        if bytes.is_some() {
            let journal = names::parse_journal_file(&name);
            root.journals.extend(journal);
            root.kept.extend(journal.map(names::damaged_journal));
            root.kept.extend(kept::is_tail(&name).then_some(name));
            continue;
        }

        if let Some(log) = names::parse_log_dir(&name) {
            if let Some(other) = root.logs.insert(log, name.clone()) {
                return Err(Refusal::DuplicateLog(other, name).into());
            }
        } else if let Some((log, n)) = names::parse_deleted_dir(&name) {
            root.deleted.push((log, n, name));
        } else if let Some(aside) = names::parse_aside_dir(&name) {
            root.aside.push(aside);
            root.kept.insert(name);
        } else if let Some(outdated) = OutdatedDir::parse(&name) {
            root.kept.insert(outdated.aside_name());
            root.outdated.push(outdated);
        }
    }

    Ok(root)
}

/// Returns the identity of the directory. A new one gets the identity `fresh`.
fn identify<D: Disk>(disk: &D, root: &Root, fresh: Identity) -> Result<Identity, StorageError> {
    if let Some(found) = meta_properties::load(disk)? {
        return Ok(found);
    }
    if let Some(dir) = root.logs.values().next() {
        return Err(Refusal::LogsWithoutIdentity { dir: dir.clone() }.into());
    }

    // Create these files before the identity: a directory with an identity must have a recovery
    // point, and disk space for election state.
    election::make(disk)?;
    let empty = RecoveryPoint { ending: Ending::InOrder, ..RecoveryPoint::default() };
    recovery_point::save(disk, recovery_point::encode(&[&empty], 0))?;

    meta_properties::save(disk, &fresh)?;
    Ok(fresh)
}

/// Loads the recovery point. The flag is true if there is no usable one and `rescan` allows to
/// start without.
fn load_point<D: Disk>(
    disk: &D,
    options: &StoreOptions,
) -> Result<(RecoveryPoint, bool), StorageError> {
    match recovery_point::load(disk) {
        Ok(Some(point)) => Ok((point, false)),
        Ok(None) | Err(StorageError::Refused(_)) if options.rescan => {
            Ok((RecoveryPoint::default(), true))
        }
        Ok(None) => Err(Refusal::RecoveryPoint(RecoveryPointError::Missing).into()),
        Err(e) => Err(e),
    }
}

/// Returns an odd number that is greater than that of every compacted segment in the recovery
/// point.
fn first_cleaned(point: &RecoveryPoint) -> u64 {
    let named = point.logs.iter().flat_map(|log| log.compaction.moving.values());
    named.max().map_or(1, |last| last + 2)
}

/// Returns the logs that were removed or set aside, with the number of the removal.
fn removed(root: &Root) -> impl Iterator<Item = (LogId, u64)> + '_ {
    root.deleted.iter().map(|(log, n, _)| (*log, *n)).chain(root.aside.iter().copied())
}

/// Returns the logs that were removed after the recovery point was written. Its entries for them
/// describe records that the broker no longer has to have.
fn removed_since(root: &Root, point: &RecoveryPoint) -> BTreeSet<LogId> {
    removed(root).filter(|(_, n)| *n > point.removals).map(|(log, _)| log).collect()
}

/// Returns every log that has a directory or a current entry in the recovery point, with both.
fn pair(root: &Root, point: RecoveryPoint) -> Vec<(LogId, Option<String>, Option<LogPoint>)> {
    let removed = removed_since(root, &point);
    let mut points: BTreeMap<LogId, LogPoint> =
        point.logs.into_iter().filter(|p| !removed.contains(&p.log)).map(|p| (p.log, p)).collect();
    let mut all: Vec<(LogId, Option<String>, Option<LogPoint>)> = Vec::new();

    for (log, dir) in &root.logs {
        all.push((*log, Some(dir.clone()), points.remove(log)));
    }

    all.extend(points.into_iter().map(|(log, point)| (log, None, Some(point))));
    all
}

/// Writes the recovered state as the new recovery point, not marked as clean: a crash from now on
/// is a crash (KAFKA-10471). Returns false if the disk is full.
fn save_recovered_point<D: Disk>(store: &mut Store<D>) -> Result<bool, StorageError> {
    if store.save_point(RunState::Running)? {
        return Ok(true);
    }

    // A full disk must not keep a broker from starting. The existing recovery point is still right,
    // except for how the run ended.
    recovery_point::reopen_in_place(&store.shared.disk, store.ending())?;
    Ok(false)
}

/// Keeps the markers of removed segments and directories. The old recovery point stays because the
/// disk is full, and it still names files that were trimmed or removed since. Without their
/// markers, these files would be reported as missing. The markers are emptied soon, and removed
/// after the next recovery point. A log that needed a rescan keeps its marker too, because the old
/// recovery point lacks that log.
fn spare_markers<D: Disk>(store: &mut Store<D>, root: &mut Root, leftovers: &mut Vec<String>) {
    for (_, _, dir) in root.deleted.drain(..) {
        store.deletions.push(Deleted::Directory(dir));
    }

    leftovers.retain(|path| match path.rsplit_once('/') {
        Some((dir, name)) if name.ends_with(names::DELETED) => {
            store.deletions.push(Deleted::Segment { path: path.clone(), dir: dir.to_string() });
            false
        }
        Some((_, name)) => !name.ends_with(names::NEEDS_RESCAN),
        None => true,
    });
}

/// Removes the leftover segments. Only the old recovery point shows that they were trimmed or
/// compacted, so a start after the new one would take them for strays.
fn clear_segments<D: Disk>(disk: &D, leftovers: &mut Vec<String>) -> DiskResult<()> {
    let is_segment =
        |path: &mut String| path.rsplit_once('/').is_some_and(|(_, name)| kept::is_segment(name));
    let segments: Vec<String> = leftovers.extract_if(.., is_segment).collect();

    if segments.is_empty() { Ok(()) } else { clear(disk, Root::default(), &segments) }
}

/// Removes leftover files that the recovery point no longer names. The removal is durable: if a
/// producer snapshot from beyond the log end offset reappeared later, it would be taken for a
/// snapshot of the log as it is then.
fn clear<D: Disk>(disk: &D, root: Root, leftovers: &[String]) -> DiskResult<()> {
    let mut dirs = BTreeSet::new();
    for (_, _, dir) in root.deleted {
        remove_dir_if_there(disk, &dir)?;
        dirs.insert("");
    }

    for path in leftovers {
        match path.rsplit_once('/') {
            Some((dir, _)) => {
                checksummed_file::remove_if_there(disk, path)?;
                dirs.insert(dir);
            }
            None => {
                remove_dir_if_there(disk, path)?;
                dirs.insert("");
            }
        }
    }

    let dirs: Vec<&str> = dirs.into_iter().collect();
    disk.sync(&[], &dirs)
}
