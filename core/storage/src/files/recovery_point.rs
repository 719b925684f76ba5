//! The recovery point: for every log, the offset up to which it is known to be complete on disk. An
//! error below the recovery point is damage; an error above it is the unsynced tail that a crash
//! has left.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quipu_protocol::ids::{LeaderEpoch, LogId, Offset};
use serde::{Deserialize, Serialize};

use crate::disk::{Disk, DiskResult};
use crate::error::StorageError;
use crate::error::{RecoveryPointError, Refusal};
use crate::files::{checksummed_file, names};
use crate::migrate;
use crate::ops::{EpochStart, SegmentSpan};
use crate::segment::index::IndexSum;

/// The version of the file.
const VERSION: u32 = 4;

/// The contents of the recovery point file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RecoveryPoint {
    /// How the run that has written this file ended.
    pub(crate) ending: Ending,
    /// The number of the last log removal before this file was written. If a log was removed later,
    /// its entry here is void.
    pub(crate) removals: u64,
    /// All logs.
    pub(crate) logs: Vec<LogPoint>,
}

/// How a run ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Ending {
    /// The broker crashed or is still running. Everything that it reported as stored was synced.
    #[default]
    Killed,
    /// The broker was shut down in order: nothing was written after this recovery point.
    InOrder,
    /// Like `Killed`, but records that this run or an earlier one reported as stored may not have
    /// been synced, and no orderly shutdown has followed.
    Unsynced,
}

/// One log as it was when the recovery point was written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogPoint {
    pub(crate) log: LogId,
    /// The name of the log's directory.
    pub(crate) dir: String,
    /// The log start offset.
    pub(crate) start: Offset,
    /// The offset up to which everything is synced.
    pub(crate) end: Offset,
    /// `index.interval.bytes`.
    pub(crate) interval: u32,
    /// The segments; the last one with the size that it had. Empty if the log restarts at `end`, in
    /// which case none of its files count.
    pub(crate) segments: Vec<SegmentPoint>,
    /// The last batch of the last segment.
    pub(crate) witness: Option<Witness>,
    /// The start offset of each leader epoch.
    pub(crate) epochs: Vec<EpochStart>,
    /// Where recovery finds the producers.
    pub(crate) producers: ProducersKept,
    /// The newest snapshot.
    pub(crate) snapshot: Option<(Offset, LeaderEpoch)>,
    /// The base offsets of the segments with markers of aborted transactions. All logs that have
    /// any follow the other contents of the file.
    #[serde(skip)]
    pub(crate) aborted: BTreeSet<Offset>,
    /// What compaction has done. All logs that it has changed follow behind that.
    #[serde(skip)]
    pub(crate) compaction: CompactionPoint,
}

/// What a recovery must know about the compaction of a log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CompactionPoint {
    /// The first offset that was not compacted yet.
    pub(crate) to: Offset,
    /// The compacted segments whose files may not be in their places yet, by base offset, with the
    /// numbers of the files.
    pub(crate) moving: BTreeMap<Offset, u64>,
}

/// The sources from which recovery rebuilds the producers of a log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProducersKept {
    /// The newest producer snapshot, by its offset.
    pub(crate) at: Option<Offset>,
    /// The first batch after that snapshot that has a producer. `None` if there is none: the
    /// snapshot, or the empty state if there is no snapshot, is then up to date.
    pub(crate) replay_from: Option<Offset>,
}

/// One segment as it was when the recovery point was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SegmentPoint {
    pub(crate) span: SegmentSpan,
    /// The lengths and checksums of the index files, if they were written.
    pub(crate) index: Option<IndexSum>,
}

/// A batch that identifies a segment file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Witness {
    pub(crate) base: Offset,
    pub(crate) position: u64,
    pub(crate) size: u64,
    pub(crate) crc: u32,
}

/// Writes an encoded recovery point in place of the previous one: the file is synced and renamed,
/// then the directory is synced. If the disk is full, the previous recovery point stays.
pub(crate) fn save<D: Disk>(disk: &D, file: Bytes) -> DiskResult<()> {
    checksummed_file::replace_durably(disk, names::RECOVERY_POINT, file)
}

/// Records in the existing file that another run has begun, without using disk space. The `ending`
/// and the checksum are in the first sector, which a disk writes whole or not at all.
pub(crate) fn reopen_in_place<D: Disk>(disk: &D, ending: Ending) -> Result<(), StorageError> {
    let Some(mut point) = load(disk)? else { return Ok(()) };
    point.ending = ending;
    let first = encode(&[&point], point.removals);
    let file = disk.open(names::RECOVERY_POINT)?;
    disk.write_at(&file, 0, &[first.slice(..first.len().min(512))])?;
    Ok(disk.sync(&[file], &[])?)
}

/// Reads the recovery point at a start, or returns `None` if there is none.
pub(crate) fn load<D: Disk>(disk: &D) -> Result<Option<RecoveryPoint>, StorageError> {
    let Some(file) = checksummed_file::read_whole(disk, names::RECOVERY_POINT)? else {
        return Ok(None);
    };
    Ok(Some(parse(&migrate::recovery_point(file)).map_err(Refusal::RecoveryPoint)?))
}

/// Returns the file with the logs of all `parts`.
pub(crate) fn encode(parts: &[&RecoveryPoint], removals: u64) -> Bytes {
    let is_of_a_part = |ending: &Ending| parts.iter().any(|part| part.ending == *ending);
    let ending = [Ending::Unsynced, Ending::Killed]
        .into_iter()
        .find(is_of_a_part)
        .unwrap_or(Ending::InOrder);

    let mut all: Vec<&LogPoint> = parts.iter().flat_map(|part| &part.logs).collect();
    all.sort_by_key(|point| point.log);

    // These are the fields of a `RecoveryPoint`.
    let mut contents =
        postcard::to_stdvec(&(ending, removals, &all)).expect("plain values always encode");
    let logs = all.iter().filter(|log| !log.aborted.is_empty());
    let aborted: BTreeMap<LogId, &BTreeSet<Offset>> =
        logs.map(|log| (log.log, &log.aborted)).collect();
    let logs = all.iter().filter(|log| log.compaction != CompactionPoint::default());
    let compactions: BTreeMap<LogId, &CompactionPoint> =
        logs.map(|log| (log.log, &log.compaction)).collect();

    // Empty maps must stay out: `reopen_in_place` relies on the same values having the same bytes in
    // every release.
    if !aborted.is_empty() || !compactions.is_empty() {
        contents.extend(postcard::to_stdvec(&aborted).expect("plain values always encode"));
    }

    if !compactions.is_empty() {
        contents.extend(postcard::to_stdvec(&compactions).expect("plain values always encode"));
    }

    checksummed_file::seal(VERSION, &contents)
}

fn parse(file: &Bytes) -> Result<RecoveryPoint, RecoveryPointError> {
    let contents = checksummed_file::unseal(VERSION, file)?;
    let (mut point, rest): (RecoveryPoint, &[u8]) =
        postcard::take_from_bytes(&contents).map_err(RecoveryPointError::Undecodable)?;
    if rest.is_empty() {
        return Ok(point);
    }

    let (mut aborted, rest): (BTreeMap<LogId, BTreeSet<Offset>>, &[u8]) =
        postcard::take_from_bytes(rest).map_err(RecoveryPointError::Undecodable)?;
    let mut compactions: BTreeMap<LogId, CompactionPoint> = match rest {
        [] => BTreeMap::new(),
        rest => postcard::from_bytes(rest).map_err(RecoveryPointError::Undecodable)?,
    };

    for log in &mut point.logs {
        log.aborted = aborted.remove(&log.log).unwrap_or_default();
        log.compaction = compactions.remove(&log.log).unwrap_or_default();
    }
    Ok(point)
}
