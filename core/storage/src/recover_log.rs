//! Recovery of one log: the files are checked against the recovery point, and the valid batches
//! after it are kept.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quipu_protocol::ids::{LeaderEpoch, LogId, Offset};
use quipu_protocol::producer_state::ProducerTable;
use quipu_protocol::record::Batch;
use quipu_protocol::record::batch::HEADER_BYTES;
use quipu_protocol::time::Timestamp;

use crate::checksummed_file;
use crate::compaction::recover::{SegmentFiles, finish_compaction};
use crate::disk::Disk;
use crate::epoch_file;
use crate::error::StorageError;
use crate::log_restart::{is_bare, redo};
use crate::names::{self, FileKind, Named};
use crate::ops::{RecoveredLog, TruncatedTail};
use crate::preallocation::cut_left_over;
use crate::recover_producers::producers;
use crate::recovery_point::{LogPoint, ProducersKept, Witness};
use crate::salvage::Salvage;
use crate::scan::{Scanned, scan};
use crate::shared_state::{LogState, Segment};
use crate::store::{Lane, Store};
use crate::sync::KEPT_VERSION;
use crate::truncated_tails;
use crate::write_times::written;

/// A log that has a directory, an entry in the recovery point, or both.
pub(crate) struct Found {
    pub(crate) log: LogId,
    pub(crate) dir: Option<String>,
    pub(crate) point: Option<LogPoint>,
    /// Whether the last shutdown was orderly.
    pub(crate) clean: bool,
    /// Whether there is no usable recovery point, so that the whole log must be read.
    pub(crate) rescan: bool,
    /// Set if an operator wants the log truncated at its first damage, wherever that is.
    pub(crate) salvage: Option<Salvage>,
}

impl Found {
    /// Returns the recovery point's entry, if the segments must be as it describes them.
    pub(crate) fn trusted_point(&self) -> Option<&LogPoint> {
        self.point.as_ref().filter(|_| self.salvage.is_none())
    }
}

/// The files of a log.
#[derive(Default)]
pub(crate) struct Files {
    pub(crate) segments: BTreeMap<Offset, u64>,
    pub(crate) trimmed: BTreeSet<Offset>,
    pub(crate) producers: Vec<Offset>,
    pub(crate) snapshots: Vec<(Offset, LeaderEpoch)>,
    /// The length of the epoch file.
    pub(crate) epochs: Option<u64>,
    /// The end of the metadata log when this log was created here.
    pub(crate) known_at: Option<(Offset, LeaderEpoch)>,
    /// Whether the log is marked as compacted.
    pub(crate) compacted: bool,
    /// The segments that compaction has written and that are not in their places, each with its
    /// number.
    pub(crate) cleaned: BTreeMap<(Offset, u64), u64>,
    /// The base offsets of the files with aborted transactions.
    pub(crate) aborted: Vec<Offset>,
    /// The tails that earlier starts have truncated.
    pub(crate) tails: Vec<TruncatedTail>,
    /// Whether the directory holds only what other programs have made. Its name may look like a
    /// log's by chance.
    are_all_foreign: bool,
}

/// Recovers a log and adds it to the store. Returns `None` if the log does not exist because its
/// creation was not finished. Files that can be removed once the new recovery point is written are
/// added to `leftovers`.
pub(crate) fn recover_log<D: Disk>(
    store: &mut Store<D>,
    found: Found,
    now: Timestamp,
    leftovers: &mut Vec<String>,
) -> Result<Option<RecoveredLog>, StorageError> {
    let Some(dir) = found.dir.clone() else {
        let why = "its directory is missing".to_string();
        return Ok(found.salvage.is_none().then(|| offline(store, found, why)));
    };
    let mut own = Vec::new();
    let mut files = look_inside(&store.shelf.disk, &dir, &mut own)?;
    if let Some(point) = found.point.clone().filter(is_bare) {
        let log = redo(store, found, &point, (&dir, &files), leftovers)?;
        return Ok(Some(RecoveredLog { known_at: files.known_at, ..log }));
    }
    drop_trimmed(&mut files, &found, &dir, &mut own);
    if files.segments.is_empty() && found.trusted_point().is_none() {
        if let Some(salvage) = found.salvage.as_ref().filter(|_| !files.tails.is_empty()) {
            return Err(salvage.refusal(&format!(
                "it has no segments, but files with truncated records. Move {dir} out of the data \
                 directory first"
            )));
        }
        if !files.are_all_foreign {
            leftovers.push(dir);
        }
        return Ok(None);
    }
    let segments = SegmentFiles { segments: &mut files.segments, cleaned: &files.cleaned };
    finish_compaction(&store.shelf.disk, &dir, found.point.as_ref(), segments, &mut own)?;
    if let Some(point) = &found.point {
        cut_left_over(&store.shelf.disk, &dir, point, &mut files)?;
    }
    if let Some((salvage, first)) = found.salvage.as_ref().zip(files.segments.keys().next()) {
        let expected = found
            .point
            .as_ref()
            .and_then(|point| standing(point, &files).first().map(|span| span.base));
        salvage.check_start(expected.unwrap_or(*first), *first)?;
    }

    match recover_files(store, &found, &dir, &files, (now, &mut own))? {
        Ok(recovered) => {
            leftovers.extend(own);
            Ok(Some(recovered))
        }
        Err(why) => Ok(Some(offline(store, found, why))),
    }
}

/// Checks and reads the files of a log. The inner error says why the log is damaged.
fn recover_files<D: Disk>(
    store: &mut Store<D>,
    found: &Found,
    dir: &str,
    files: &Files,
    (now, leftovers): (Timestamp, &mut Vec<String>),
) -> Result<Result<RecoveredLog, String>, StorageError> {
    let point = found.point.as_ref();
    let wrong = found.trusted_point().map(|p| check(&store.shelf.disk, dir, p, files, found.clean));
    if let Some(why) = wrong.transpose()?.flatten() {
        return Ok(Err(why));
    }
    let snapshot = match newest_snapshot(&store.shelf.disk, dir, files, point, leftovers)? {
        Ok(snapshot) => snapshot,
        Err(why) => return Ok(Err(why)),
    };
    let mut scanned = match scan(store, found, dir, files)? {
        Ok(scanned) => scanned,
        Err(why) => return Ok(Err(why)),
    };
    leftovers.extend(unused_aborted(dir, files, &scanned));
    let start =
        point.map_or(Offset(0), |p| p.start.min(scanned.end)).max(scanned.segments[0].span.base);
    LogState::trim_epochs(&mut scanned.epochs, start);
    store.shelf.put(found.log, shared(store, found, dir, (start, &scanned)));
    let (table, kept, producer_files) = match producers(store, found, files, now, leftovers)? {
        Ok(producers) => producers,
        Err(why) => return Ok(Err(why)),
    };
    admit(
        store,
        found.log,
        &scanned,
        (kept, producer_files),
        snapshot.as_ref().map(|s| (s.0, s.1)),
    );
    store.lane(found.log).epochs_changed = !epoch_file::may_have(files.epochs, &scanned.epochs);
    let tails = files.tails.iter().cloned().chain(scanned.truncated.take()).collect();
    let truncated = truncated_tails::at_end(scanned.end, tails, leftovers);
    let log = RecoveredLog { truncated, ..told(found.log, start, scanned) };
    let written = written(&store.shelf.disk, dir, &log.segments)?;
    let compacted_to = compacted_to(point, log.end);
    let whole = RecoveredLog {
        producers: table,
        snapshot,
        known_at: files.known_at,
        written,
        compacted_to,
        ..log
    };
    Ok(Ok(whole))
}

/// Returns the index files with aborted transactions that do not belong to the log as it is now.
/// Such a file would not match the checksum of the index files that are written next.
fn unused_aborted(dir: &str, files: &Files, scanned: &Scanned) -> Vec<String> {
    let is_filed =
        |base: Offset| scanned.segments.iter().any(|s| s.span.base == base && s.filed.is_some());
    let unused =
        files.aborted.iter().filter(|base| !(scanned.aborted.contains(base) && is_filed(**base)));
    unused.map(|base| names::file(dir, *base, FileKind::Aborted)).collect()
}

/// Returns the first offset that was not compacted yet, in a log that ends at `end`.
fn compacted_to(point: Option<&LogPoint>, end: Offset) -> Offset {
    point.map_or(Offset(0), |point| point.compaction.to.min(end))
}

/// Returns the recovery result for a scanned log.
fn told(log: LogId, start: Offset, scanned: Scanned) -> RecoveredLog {
    RecoveredLog {
        log,
        start,
        end: scanned.end,
        segments: scanned.segments.iter().map(|s| s.span).collect(),
        written: BTreeMap::new(),
        compacted_to: Offset(0),
        epochs: scanned.epochs,
        producers: ProducerTable::default(),
        snapshot: None,
        damage: None,
        truncated: None,
        known_at: None,
    }
}

fn shared<D: Disk>(
    store: &Store<D>,
    found: &Found,
    dir: &str,
    log: (Offset, &Scanned),
) -> LogState {
    let (start, scanned) = log;
    LogState {
        dir: Arc::from(dir),
        start,
        end: scanned.end,
        interval: found.point.as_ref().map_or(store.options.index_interval_bytes, |p| p.interval),
        segments: scanned.segments.clone(),
        epochs: scanned.epochs.clone(),
        compacted: scanned.compacted,
        aborted: scanned.aborted.clone(),
        moving: BTreeMap::new(),
        compacted_to: compacted_to(found.point.as_ref(), scanned.end),
        replacements: 0,
        offline: None,
    }
}

fn look_inside<D: Disk>(
    disk: &D,
    dir: &str,
    leftovers: &mut Vec<String>,
) -> Result<Files, StorageError> {
    let is_own =
        |(name, bytes): &(String, Option<u64>)| bytes.is_some() && names::parse(name).is_some();
    let (own, foreign): (Vec<_>, Vec<_>) = disk.list(dir)?.into_iter().partition(is_own);

    let mut files =
        Files { are_all_foreign: own.is_empty() && !foreign.is_empty(), ..Files::default() };
    for (name, bytes) in own {
        match (names::parse(&name), bytes) {
            (Some(Named::File(base, FileKind::Log)), Some(bytes)) => {
                files.segments.insert(base, bytes);
            }
            (Some(Named::File(base, FileKind::DeletedLog)), _) => {
                files.trimmed.insert(base);
                leftovers.push(format!("{dir}/{name}"));
            }
            (Some(Named::File(at, FileKind::Producers)), _) => files.producers.push(at),
            (Some(Named::File(base, FileKind::Aborted)), _) => files.aborted.push(base),
            (Some(Named::Epochs), bytes) => files.epochs = bytes,
            (Some(Named::Known(at, epoch)), _) => files.known_at = Some((at, epoch)),
            (Some(Named::Snapshot(at, epoch)), _) => files.snapshots.push((at, epoch)),
            (Some(Named::Compacted), _) => files.compacted = true,
            (Some(Named::Cleaned(base, n)), Some(bytes)) => {
                files.cleaned.insert((base, n), bytes);
            }
            (Some(Named::Tmp), _) => leftovers.push(format!("{dir}/{name}")),
            (Some(Named::Tail(from, to, kind)), _) => {
                files.tails.push(TruncatedTail {
                    from,
                    to,
                    kind,
                    file: Some(format!("{dir}/{name}")),
                });
            }
            _ => {}
        }
    }
    Ok(files)
}

/// Drops the segments below the log start offset: those below a segment that was being removed must
/// be removed as well. If neither a recovery point nor a removed segment says where the log starts,
/// its first segment must begin at offset
/// 0. Otherwise the crash has removed the segment before it.
fn drop_trimmed(files: &mut Files, found: &Found, dir: &str, leftovers: &mut Vec<String>) {
    let trimmed = files.trimmed.last().copied();
    let recorded = found.point.as_ref().map_or(Offset(0), |p| p.segments[0].span.base);
    let first = trimmed.map_or(Offset(0), |last| Offset(last.0.saturating_add(1))).max(recorded);
    let vouched = found.point.is_some() || found.rescan || trimmed.is_some();
    let keep_all = vouched || files.segments.contains_key(&Offset(0));
    let (gone, kept) =
        std::mem::take(&mut files.segments).into_iter().partition(|(b, _)| *b < first || !keep_all);
    let gone: BTreeMap<Offset, u64> = gone;
    leftovers.extend(gone.keys().map(|base| names::file(dir, *base, FileKind::Log)));
    files.segments = kept;
}

/// Compares the files with the recovery point. Returns the damage, if any.
fn check<D: Disk>(
    disk: &D,
    dir: &str,
    point: &LogPoint,
    files: &Files,
    clean: bool,
) -> Result<Option<String>, StorageError> {
    let path = |base: Offset| names::file(dir, base, FileKind::Log);
    let standing = standing(point, files);
    for (i, span) in standing.iter().enumerate() {
        let active = i + 1 == standing.len()
            && span.base == point.segments[point.segments.len() - 1].span.base;
        let recorded = span.bytes;
        let base = span.base;
        match files.segments.get(&base) {
            None => return Ok(Some(format!("{} (offset {base} on) is missing", path(base)))),
            Some(bytes) if *bytes < recorded || (*bytes > recorded && !active) => {
                let at = (*bytes).min(recorded);
                let file = path(base);
                return Ok(Some(format!(
                    "{file} is damaged at byte {at} (offset {base} on): it has {bytes} bytes, \
                     {recorded} were synced"
                )));
            }
            Some(_) => {}
        }
    }
    match (standing.last(), &point.witness) {
        (Some(last), Some(witness)) if !clean => {
            let file = disk.open(&path(last.base))?;
            let header = disk.read_at(&file, witness.position, HEADER_BYTES)?;
            let why = unlike(&header, witness);
            Ok(why.map(|why| {
                let at = witness.position;
                let offset = witness.base;
                format!("{} is damaged at byte {at} (offset {offset}): {why}", path(last.base))
            }))
        }
        _ => Ok(None),
    }
}

/// Returns the segments of the recovery point that have not been trimmed since.
pub(crate) fn standing(point: &LogPoint, files: &Files) -> Vec<super::ops::SegmentSpan> {
    let spans = point.segments.iter().map(|s| s.span);
    spans.filter(|s| files.trimmed.last().is_none_or(|last| s.base > *last)).collect()
}

fn unlike(header: &[u8], witness: &Witness) -> Option<String> {
    match Batch::peek(header) {
        Err(e) => Some(e.to_string()),
        Ok((h, size))
            if h.base_offset != witness.base
                || h.crc != witness.crc
                || size as u64 != witness.size =>
        {
            Some(format!(
                "another batch than the recovery point names lies here (base offset {})",
                h.base_offset
            ))
        }
        Ok(_) => None,
    }
}

pub(crate) type Snapshot = Option<(Offset, LeaderEpoch, bytes::Bytes)>;

/// Reads the newest snapshot. Snapshots are complete before they get their name, so an invalid or
/// missing one is damage.
pub(crate) fn newest_snapshot<D: Disk>(
    disk: &D,
    dir: &str,
    files: &Files,
    point: Option<&LogPoint>,
    leftovers: &mut Vec<String>,
) -> Result<Result<Snapshot, String>, StorageError> {
    let newest = files.snapshots.iter().max().copied();
    let recorded = point.and_then(|p| p.snapshot);
    if newest < recorded {
        let (at, epoch) = recorded.expect("greater than something");
        return Ok(Err(format!("{} is missing", names::snapshot(dir, at, epoch))));
    }
    let Some((at, epoch)) = newest else { return Ok(Ok(None)) };
    let path = names::snapshot(dir, at, epoch);
    let Some(bytes) = checksummed_file::read_sealed(disk, &path, KEPT_VERSION)? else {
        return Ok(Err(format!("{path} is damaged: its checksum does not match its contents")));
    };
    let older = files.snapshots.iter().filter(|s| **s != (at, epoch));
    leftovers.extend(older.map(|(at, epoch)| names::snapshot(dir, *at, *epoch)));
    Ok(Ok(Some((at, epoch, bytes))))
}

pub(crate) fn admit<D: Disk>(
    store: &mut Store<D>,
    log: LogId,
    scanned: &Scanned,
    producers: (ProducersKept, Vec<Offset>),
    snapshot: Option<(Offset, LeaderEpoch)>,
) {
    let lane = Lane {
        state: store.shelf.log(log).expect("put there just now"),
        missing: false,
        reach: 0,
        last: scanned.last,
        point_end: scanned.end,
        written: false,
        epochs_changed: false,
        producers: producers.0,
        producer_files: producers.1,
        snapshot,
        damaged: None,
        known_at: None,
        rebirth: None,
        fills_to: None,
    };
    store.logs.insert(log, lane);
}

/// Adds a damaged log as offline. The damage is below its recovery point or, without one, before
/// its last segment. None of its files are changed.
pub(crate) fn offline<D: Disk>(store: &mut Store<D>, found: Found, why: String) -> RecoveredLog {
    let dir = found.dir.or_else(|| found.point.as_ref().map(|p| p.dir.clone())).unwrap_or_default();
    let why = format!("{why}. The log {dir} is offline; its files are left as they are");
    let points = found.point.as_ref().map(|p| p.segments.clone()).unwrap_or_default();
    let mut segments: Vec<Segment> = points
        .iter()
        .map(|s| Segment { span: s.span, loaded: None, ..Segment::empty(s.span.base, 0) })
        .collect();
    if segments.is_empty() {
        segments.push(Segment::empty(found.point.as_ref().map_or(Offset(0), |p| p.start), 0));
    }
    let point = found.point.as_ref();
    let state = LogState {
        dir: Arc::from(dir),
        start: point.map_or(Offset(0), |p| p.start),
        end: point.map_or(Offset(0), |p| p.end),
        interval: point.map_or(store.options.index_interval_bytes, |p| p.interval),
        segments,
        epochs: point.map(|p| p.epochs.clone()).unwrap_or_default(),
        compacted: false,
        aborted: BTreeSet::new(),
        moving: BTreeMap::new(),
        compacted_to: Offset(0),
        replacements: 0,
        offline: Some(why.clone()),
    };
    let recovered = RecoveredLog {
        segments: state.segments.iter().map(|s| s.span).collect(),
        epochs: state.epochs.clone(),
        damage: Some(why),
        ..told(found.log, state.start, Scanned::empty(state.end))
    };
    let scanned = Scanned::empty(state.end);
    store.shelf.put(found.log, state);
    admit(store, found.log, &scanned, (ProducersKept::default(), Vec::new()), None);
    let lane = store.lane(found.log);
    (lane.missing, lane.damaged) = (found.point.is_none(), found.point);
    recovered
}
