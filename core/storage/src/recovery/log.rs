//! Recovery of one log: the files are checked against the recovery point, and the valid batches
//! after it are kept.

use std::collections::{BTreeMap, BTreeSet};

use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::producer_state::ProducerTable;
use quipu_protocol::time::Timestamp;

use crate::disk::{Disk, DiskResult};
use crate::error::LogDamage;
use crate::error::SalvageRefusal;
use crate::error::StorageError;
use crate::files::moved::looks_moved;
use crate::files::names::{self, FileKind};
use crate::files::recovery_point::LogPoint;
use crate::files::{epoch_file, gap_bound, kept, truncated_tails};
use crate::migrate;
use crate::ops::{RecoveredLog, TailKind};
use crate::recovery::compaction::finish_compaction;
use crate::recovery::error::RecoveryError;
use crate::recovery::log_files::{
    FoundLog, LogFiles, check_last_batch, check_lengths, drop_trimmed, list_files, newest_snapshot,
    standing,
};
use crate::recovery::moved_files::check_moved_segments;
use crate::recovery::producers::recover_producers;
use crate::recovery::rescan_marker;
use crate::recovery::scan_from_recovery_point::{ScannedLog, scan};
use crate::recovery::unrecorded_logs;
use crate::recovery::write_times::written;
use crate::segment::log_state::{LogState, Segment};
use crate::writer::log_writer::LogWriter;
use crate::writer::pending_reset::{NewStart, PendingReset, sweep};
use crate::writer::store::Store;

/// Recovers a log and adds it to the store. Returns `None` if the log does not exist because its
/// creation was not finished. Files that can be removed once the new recovery point is written are
/// added to `leftovers`.
pub(crate) fn recover_log<D: Disk>(
    store: &mut Store<D>,
    mut found: FoundLog,
    now: Timestamp,
    leftovers: &mut Vec<String>,
) -> Result<Option<RecoveredLog>, StorageError> {
    let Some(dir) = found.dir.clone() else {
        let damage = LogDamage::DirectoryMissing;
        return Ok(found.salvage.is_none().then(|| offline(store, found, &damage)));
    };

    let mut own = Vec::new();
    let mut files = list_files(&store.shared.disk, &dir, &mut own)?;
    files.rescan_marker.take_if(|_| found.point.is_some());
    found.rescan |= files.rescan_marker.is_some();

    if files.has_kept {
        store.shared.note_kept(&dir);
    }

    // An entry without segments belongs to a restart that was not finished.
    if let Some(point) = found.point.as_ref().filter(|point| point.segments.is_empty()) {
        let restarted = finish_restart(store, point, &dir, &files, leftovers);
        let log = or_offline(store, found, restarted)?;
        return Ok(Some(RecoveredLog { known_at: files.known_at, ..log }));
    }

    drop_trimmed(&mut files, &found, &dir, &mut own);
    let must_have_segments = found.point.is_some() || files.rescan_marker.is_some();
    if files.segments.is_empty() && (found.salvage.is_some() || !must_have_segments) {
        if let Some(salvage) = found.salvage.as_ref().filter(|_| !files.tails.is_empty()) {
            return Err(salvage.refusal(SalvageRefusal::OnlyTruncatedTails { dir }).into());
        }
        if files.has_kept || !files.strays.is_empty() {
            store.shared.note_kept(&kept::rename_dir(&store.shared.disk, &dir)?);
        } else if !files.are_all_foreign {
            leftovers.push(dir);
        }
        return Ok(None);
    }

    finish_compaction(&store.shared.disk, &dir, found.point.as_ref(), &mut files, &mut own)?;
    if let Some(point) = &found.point {
        let spans = standing(point, &files);
        migrate::truncate_preallocated(&store.shared.disk, &dir, &spans, &mut files.segments)?;
    }
    if let Some((salvage, first)) = found.salvage.as_ref().zip(files.segments.keys().next()) {
        let expected = found
            .point
            .as_ref()
            .and_then(|point| standing(point, &files).first().map(|span| span.base))
            .or(files.rescan_marker.map(|marker| marker.first));
        salvage.check_start(expected.unwrap_or(*first), *first)?;
    }

    let recovered = recover_files(store, &found, &dir, &files, now, &mut own);
    // The files of a damaged log are left as they are.
    if let Ok(log) = &recovered {
        leftovers.extend(own);
        rename_strays(store, &dir, &files, log)?;
    }
    if found.rescan && matches!(recovered, Err(RecoveryError::Damaged(_))) {
        rescan_marker::mark(&store.shared.disk, &dir, &files)?;
    }
    or_offline(store, found, recovered).map(Some)
}

/// Renames the segments that are not part of a log, so that only an operator removes them.
fn rename_strays<D: Disk>(
    store: &mut Store<D>,
    dir: &str,
    files: &LogFiles,
    log: &RecoveredLog,
) -> DiskResult<()> {
    let bases: BTreeSet<Offset> = log.segments.iter().map(|segment| segment.base).collect();
    let active = bases.last().copied().unwrap_or_default();
    let passed = files.segments.range(..active).filter(|(_, bytes)| **bytes > 0);
    let skipped = passed.map(|(base, _)| base).filter(|base| !bases.contains(base));

    for base in files.strays.iter().chain(skipped) {
        match kept::rename_stray(&store.shared.disk, dir, *base) {
            // A full disk must not keep a broker from starting. The next start tries again.
            Err(error) if error.is_shortage() => continue,
            renamed => renamed?,
        }
        store.shared.note_kept(dir);
    }
    Ok(())
}

/// Returns a recovered log as it is, and takes a damaged one offline.
fn or_offline<D: Disk>(
    store: &mut Store<D>,
    found: FoundLog,
    recovered: Result<RecoveredLog, RecoveryError>,
) -> Result<RecoveredLog, StorageError> {
    match recovered {
        Ok(log) => Ok(log),
        Err(RecoveryError::Damaged(damage)) => Ok(offline(store, found, &damage)),
        Err(RecoveryError::Fatal(error)) => Err(error),
    }
}

/// Checks and reads the files of a log.
fn recover_files<D: Disk>(
    store: &mut Store<D>,
    found: &FoundLog,
    dir: &str,
    files: &LogFiles,
    now: Timestamp,
    leftovers: &mut Vec<String>,
) -> Result<RecoveredLog, RecoveryError> {
    if let Some(point) = found.trusted_point() {
        check_lengths(dir, point, files)?;
        check_moved_segments(&store.shared.disk, dir, point, files, found.clean)?;
        if !found.clean {
            check_last_batch(&store.shared.disk, dir, point, files)?;
        }
    }

    if let Some(marker) = files.rescan_marker.filter(|_| found.salvage.is_none()) {
        rescan_marker::check_ends(dir, marker, &files.segments)?;
    }

    let point = found.point.as_ref();
    let snapshot = newest_snapshot(&store.shared.disk, dir, files, point, leftovers)?;
    let has_foreign_tail = unrecorded_logs::has_foreign_tail(&store.shared.disk, found, dir, files);
    let mut scanned = scan(store, found, dir, files)?;
    leftovers.extend(unused_aborted(dir, files, &scanned));

    let start =
        point.map_or(Offset(0), |p| p.start.min(scanned.end)).max(scanned.segments[0].span.base);
    LogState::trim_epochs(&mut scanned.epochs, start);

    let state = log_state(store, found, dir, start, &scanned);
    let log = recovered_log(found.log, &state);

    // The producers are replayed by a reader, which needs the shared state.
    let state = store.shared.put(found.log, state);
    let producers = recover_producers(&store.shared, found, files, now, leftovers)?;
    let writer = LogWriter {
        last: scanned.last,
        epochs_changed: !epoch_file::may_have(files.epochs, &scanned.epochs),
        producers: producers.kept,
        producer_files: producers.files,
        snapshot: snapshot.as_ref().map(|(at, epoch, _)| (*at, *epoch)),
        gap_bound: recover_gap_bound(store, dir, files, scanned.end)?,
        ..LogWriter::new(state, scanned.end)
    };
    store.logs.insert(found.log, writer);

    if scanned.truncated.is_some() {
        store.shared.note_kept(dir);
    }
    let is_salvaged = mark_salvaged(store, found, dir, files, &scanned, leftovers)?;

    let has_grown = scanned.end > point.map_or(start, |point| point.end);
    let is_new =
        has_grown && (!found.is_recorded || has_foreign_tail) && found.log != LogId::METADATA;
    let is_unrecorded = unrecorded_logs::mark(store, dir, files, scanned.end, is_new, leftovers)?;

    let tails = files.tails.iter().cloned().chain(scanned.truncated.take()).collect();
    let truncated = truncated_tails::at_end(&store.shared.disk, scanned.end, tails, leftovers);

    Ok(RecoveredLog {
        written: written(&store.shared.disk, dir, &log.segments)?,
        producers: producers.table,
        unreadable: producers.unreadable,
        snapshot,
        is_salvaged,
        is_unrecorded,
        truncated,
        known_at: files.known_at,
        ..log
    })
}

/// Returns whether a log ends where `--salvage` has truncated it. A file says so until the log grows.
fn mark_salvaged<D: Disk>(
    store: &mut Store<D>,
    found: &FoundLog,
    dir: &str,
    files: &LogFiles,
    scanned: &ScannedLog,
    leftovers: &mut Vec<String>,
) -> DiskResult<bool> {
    let path = |at: &Offset| names::file(dir, *at, FileKind::Salvaged);
    leftovers.extend(files.salvaged.iter().filter(|at| **at != scanned.end).map(path));

    let is_damaged = scanned.truncated.as_ref().is_some_and(|it| it.kind == TailKind::Damaged);
    let is_new = found.salvage.as_ref().is_some_and(|it| is_damaged || scanned.end < it.end.end);
    if is_new {
        store.shared.disk.create(&path(&scanned.end))?;
        store.round.dirs.insert(dir.to_owned());
    }
    Ok(is_new || files.salvaged.contains(&scanned.end))
}

/// Recovers a log whose restart was not finished. Its own files are either old or empty.
fn finish_restart<D: Disk>(
    store: &mut Store<D>,
    point: &LogPoint,
    dir: &str,
    files: &LogFiles,
    leftovers: &mut Vec<String>,
) -> Result<RecoveredLog, RecoveryError> {
    let snapshot = newest_snapshot(&store.shared.disk, dir, files, Some(point), leftovers)?;

    // An earlier start may have written the recovery point again, so the time of a move says nothing.
    let is_moved =
        |base: &Offset| looks_moved(&store.shared.disk, &names::file(dir, *base, FileKind::Log));
    let (strays, old_segments): (BTreeSet<_>, _) =
        files.segments.keys().copied().partition(is_moved);
    if !strays.is_empty() {
        store.shared.note_kept(dir);
    }

    let new = NewStart { at: point.end, epoch: point.epochs.last().map(|e| e.epoch) };
    let pending_reset = match sweep(&store.shared.disk, dir, new.at, &old_segments) {
        Ok(file) => {
            store.shared.disk.sync(&[file], &["", dir])?;
            PendingReset::Made
        }
        // A full disk must not keep a broker from starting. The first append tries again.
        Err(e) if e.is_shortage() => PendingReset::Due(new),
        Err(e) => return Err(e.into()),
    };

    let empty = LogState::empty(dir, new.at, point.interval, store.next_generation());
    let state = LogState { epochs: new.epochs(), compacted: files.compacted, ..empty };
    let recovered = recovered_log(point.log, &state);

    let writer = LogWriter {
        epochs_changed: true,
        snapshot: snapshot.as_ref().map(|(at, epoch, _)| (*at, *epoch)),
        pending_reset: Some(pending_reset),
        old_segments,
        gap_bound: recover_gap_bound(store, dir, files, new.at)?,
        ..LogWriter::new(store.shared.put(point.log, state), new.at)
    };
    store.logs.insert(point.log, writer);

    Ok(RecoveredLog { snapshot, ..recovered })
}

/// Returns the gap bound of a log that ends at `end`. A compacted log without one gets one, unless
/// the disk is full.
fn recover_gap_bound<D: Disk>(
    store: &mut Store<D>,
    dir: &str,
    files: &LogFiles,
    end: Offset,
) -> DiskResult<Option<Offset>> {
    if !files.compacted || files.gap_bound.is_some() {
        return Ok(files.gap_bound);
    }

    match gap_bound::save(&store.shared.disk, dir, None, end) {
        Err(error) if error.is_shortage() => return Ok(None),
        saved => saved?,
    }
    store.round.dirs.insert(dir.to_string());
    Ok(Some(end))
}

/// Returns the index files with aborted transactions that do not belong to the log as it is now.
/// Such a file would not match the checksum of the index files that are written next.
fn unused_aborted(dir: &str, files: &LogFiles, scanned: &ScannedLog) -> Vec<String> {
    let is_filed =
        |base: Offset| scanned.segments.iter().any(|s| s.span.base == base && s.filed.is_some());
    let unused =
        files.aborted.iter().filter(|base| !(scanned.aborted.contains(base) && is_filed(**base)));
    unused.map(|base| names::file(dir, *base, FileKind::Aborted)).collect()
}

/// Returns the part of the recovery result that the state of a log shows.
fn recovered_log(log: LogId, state: &LogState) -> RecoveredLog {
    RecoveredLog {
        log,
        start: state.start,
        end: state.end,
        segments: state.segments.iter().map(|s| s.span).collect(),
        written: BTreeMap::new(),
        compacted_to: state.compacted_to,
        epochs: state.epochs.clone(),
        producers: ProducerTable::default(),
        snapshot: None,
        damage: None,
        unreadable: None,
        truncated: None,
        is_salvaged: false,
        is_unrecorded: false,
        known_at: None,
    }
}

fn log_state<D: Disk>(
    store: &Store<D>,
    found: &FoundLog,
    dir: &str,
    start: Offset,
    scanned: &ScannedLog,
) -> LogState {
    let point = found.point.as_ref();
    let interval = point.map_or(store.options.index_interval_bytes, |p| p.interval);

    LogState {
        end: scanned.end,
        segments: scanned.segments.clone(),
        epochs: scanned.epochs.clone(),
        compacted: scanned.compacted,
        aborted: scanned.aborted.clone(),
        compacted_to: point.map_or(Offset(0), |p| p.compaction.to.min(scanned.end)),
        ..LogState::empty(dir, start, interval, 0)
    }
}

/// Adds a damaged log as offline. The damage is below its recovery point or, without one, before
/// its last segment. None of its files are changed.
fn offline<D: Disk>(store: &mut Store<D>, found: FoundLog, damage: &LogDamage) -> RecoveredLog {
    let dir = found.dir.or_else(|| found.point.as_ref().map(|p| p.dir.clone())).unwrap_or_default();
    let why = format!("{damage}. The log {dir} is offline; its files are left as they are");

    let point = found.point.as_ref();
    let start = point.map_or(Offset(0), |p| p.start);
    let interval = point.map_or(store.options.index_interval_bytes, |p| p.interval);
    let mut state = LogState {
        end: point.map_or(Offset(0), |p| p.end),
        epochs: point.map(|p| p.epochs.clone()).unwrap_or_default(),
        offline: Some(why.clone()),
        ..LogState::empty(&dir, start, interval, 0)
    };

    if let Some(point) = point.filter(|p| !p.segments.is_empty()) {
        let spans = point.segments.iter().map(|s| s.span);
        state.segments = spans
            .map(|span| Segment { span, loaded: None, ..Segment::empty(span.base, 0) })
            .collect();
    }

    let recovered = RecoveredLog {
        damage: Some(why),
        is_unrecorded: point.is_none(),
        ..recovered_log(found.log, &state)
    };

    let writer = LogWriter {
        has_no_files: found.point.is_none(),
        damaged: found.point,
        ..LogWriter::new(store.shared.put(found.log, state), recovered.end)
    };
    store.logs.insert(found.log, writer);
    recovered
}
