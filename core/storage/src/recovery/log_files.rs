//! The files that a start finds for one log, and their comparison with the recovery point.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quipu_protocol::ids::{LeaderEpoch, LogId, Offset};
use quipu_protocol::record::Batch;
use quipu_protocol::record::batch::HEADER_BYTES;
use quipu_protocol::time::Timestamp;

use crate::disk::Disk;
use crate::error::StorageError;
use crate::error::{BatchDefect, LogDamage};
use crate::files::names::{self, FileKind, Named, RescanMarker};
use crate::files::recovery_point::LogPoint;
use crate::files::{kept, snapshot_file};
use crate::ops::{SegmentSpan, TruncatedTail};
use crate::recovery::error::RecoveryError;
use crate::recovery::salvage::Salvage;

/// A log that has a directory, an entry in the recovery point, or both.
pub(crate) struct FoundLog {
    pub(crate) log: LogId,
    pub(crate) dir: Option<String>,
    pub(crate) point: Option<LogPoint>,
    /// Whether the recovery point or `synced-ends` shows that this directory has had the log.
    pub(crate) is_recorded: bool,
    /// A time before all of the broker's writes above the recovery point.
    pub(crate) last_run_began: Option<Timestamp>,
    /// Whether the last shutdown was orderly.
    pub(crate) clean: bool,
    /// Whether there is no usable recovery point, so that the whole log must be read.
    pub(crate) rescan: bool,
    /// Set if an operator wants the log truncated at its first damage, wherever that is.
    pub(crate) salvage: Option<Salvage>,
}

impl FoundLog {
    /// Returns the recovery point's entry, if the segments must be as it describes them.
    pub(crate) fn trusted_point(&self) -> Option<&LogPoint> {
        self.point.as_ref().filter(|_| self.salvage.is_none())
    }
}

/// The files of a log.
#[derive(Default)]
pub(crate) struct LogFiles {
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
    /// Set if an earlier rescan has taken the log offline.
    pub(crate) rescan_marker: Option<RescanMarker>,
    /// The segments that are not part of the log, although nothing shows that this broker has
    /// trimmed or compacted them. An operator may have put them back.
    pub(crate) strays: Vec<Offset>,
    /// The gap bound, if its file exists.
    pub(crate) gap_bound: Option<Offset>,
    /// The segments that compaction has written and that are not in their places, each with its
    /// number.
    pub(crate) cleaned: BTreeMap<(Offset, u64), u64>,
    /// The base offsets of the files with aborted transactions.
    pub(crate) aborted: Vec<Offset>,
    /// The tails that earlier starts have truncated.
    pub(crate) tails: Vec<TruncatedTail>,
    /// Whether it has files that only an operator may remove.
    pub(crate) has_kept: bool,
    /// The offsets at which `--salvage` has truncated the log.
    pub(crate) salvaged: Vec<Offset>,
    /// The offsets at which the log ended when a start found no record of it.
    pub(crate) unrecorded: Vec<Offset>,
    /// Whether the directory holds only what other programs have made. Its name may look like a
    /// log's by chance.
    pub(crate) are_all_foreign: bool,
}

/// Lists the files of a log. Those that are no longer needed are added to `leftovers`.
pub(crate) fn list_files<D: Disk>(
    disk: &D,
    dir: &str,
    leftovers: &mut Vec<String>,
) -> Result<LogFiles, StorageError> {
    let is_own =
        |(name, bytes): &(String, Option<u64>)| bytes.is_some() && names::parse(name).is_some();
    let entries = disk.list(dir)?;
    let has_kept = entries.iter().any(|(name, _)| kept::is_tail(name));
    let (own, foreign): (Vec<_>, Vec<_>) = entries.into_iter().partition(is_own);

    let mut files = LogFiles {
        has_kept,
        are_all_foreign: own.is_empty() && !foreign.is_empty(),
        ..LogFiles::default()
    };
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
            (Some(Named::File(at, FileKind::Salvaged)), _) => files.salvaged.push(at),
            (Some(Named::File(at, FileKind::Unrecorded)), _) => files.unrecorded.push(at),
            (Some(Named::Epochs), bytes) => files.epochs = bytes,
            (Some(Named::Known(at, epoch)), _) => files.known_at = Some((at, epoch)),
            (Some(Named::Snapshot(at, epoch)), _) => files.snapshots.push((at, epoch)),
            (Some(Named::Compacted), _) => files.compacted = true,
            (Some(Named::NeedsRescan(marker)), _) => {
                files.rescan_marker = Some(marker);
                leftovers.push(format!("{dir}/{name}"));
            }
            (Some(Named::GapBound(bound)), _) => {
                // Names are sorted, so the highest bound stays.
                let lower = files.gap_bound.replace(bound);
                leftovers.extend(lower.map(|lower| names::gap_bound(dir, lower)));
            }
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
/// be removed as well, unless they had left the log before. If neither a recovery point nor a removed
/// segment says where the log starts, its first segment must begin at offset 0. Otherwise a crash or
/// an operator has removed the segment before it, and the rest is set aside.
pub(crate) fn drop_trimmed(
    files: &mut LogFiles,
    found: &FoundLog,
    dir: &str,
    leftovers: &mut Vec<String>,
) {
    let trimmed = files.trimmed.last().copied();
    let recorded = found.point.as_ref().map_or(Offset(0), |p| p.segments[0].span.base);
    let first = trimmed.map_or(Offset(0), |last| Offset(last.0.saturating_add(1))).max(recorded);
    let vouched = found.point.is_some() || found.rescan || trimmed.is_some();
    let keep_all = vouched || files.segments.contains_key(&Offset(0));
    let gone = files.segments.extract_if(.., |base, _| *base < first || !keep_all);

    for (base, bytes) in gone {
        let was_being_trimmed =
            keep_all && !found.rescan && base >= recorded && !files.trimmed.contains(&base);

        if was_being_trimmed || bytes == 0 {
            leftovers.push(names::file(dir, base, FileKind::Log));
        } else {
            files.strays.push(base);
        }
    }
}

/// Returns the segments of the recovery point that have not been trimmed since.
pub(crate) fn standing(point: &LogPoint, files: &LogFiles) -> Vec<SegmentSpan> {
    let spans = point.segments.iter().map(|s| s.span);
    spans.filter(|s| files.trimmed.last().is_none_or(|last| s.base > *last)).collect()
}

/// Compares the files with the recovery point.
pub(crate) fn check_lengths(
    dir: &str,
    point: &LogPoint,
    files: &LogFiles,
) -> Result<(), LogDamage> {
    let active = point.segments.last().map(|segment| segment.span.base);

    for SegmentSpan { base, bytes: synced, .. } in standing(point, files) {
        let path = || names::file(dir, base, FileKind::Log);
        let Some(&bytes) = files.segments.get(&base) else {
            return Err(LogDamage::SegmentMissing { path: path(), base });
        };

        // Only the active segment may have grown.
        if bytes < synced || (bytes > synced && Some(base) != active) {
            return Err(LogDamage::WrongLength { path: path(), base, bytes, synced });
        }
    }
    Ok(())
}

/// Checks that the last batch of the recovery point is where it was written.
pub(crate) fn check_last_batch<D: Disk>(
    disk: &D,
    dir: &str,
    point: &LogPoint,
    files: &LogFiles,
) -> Result<(), RecoveryError> {
    let Some((last, witness)) = standing(point, files).pop().zip(point.witness) else {
        return Ok(());
    };
    let path = names::file(dir, last.base, FileKind::Log);
    let header = disk.read_at(&disk.open(&path)?, witness.position, HEADER_BYTES)?;

    let defect = match Batch::peek(&header) {
        Err(error) => BatchDefect::Malformed(error),
        Ok((header, size)) => {
            let base = header.base_offset;
            if base == witness.base && header.crc == witness.crc && size as u64 == witness.size {
                return Ok(());
            }
            BatchDefect::OtherLastBatch { base }
        }
    };

    Err(LogDamage::BadBatch { path, position: witness.position, offset: witness.base, defect }
        .into())
}

pub(crate) type Snapshot = Option<(Offset, LeaderEpoch, Bytes)>;

/// Reads the newest snapshot. Snapshots are complete before they get their name, so an invalid or
/// missing one is damage.
pub(crate) fn newest_snapshot<D: Disk>(
    disk: &D,
    dir: &str,
    files: &LogFiles,
    point: Option<&LogPoint>,
    leftovers: &mut Vec<String>,
) -> Result<Snapshot, RecoveryError> {
    let newest = files.snapshots.iter().max().copied();
    let recorded = point.and_then(|p| p.snapshot);
    if newest < recorded {
        let (at, epoch) = recorded.expect("greater than something");
        return Err(LogDamage::SnapshotMissing { path: names::snapshot(dir, at, epoch) }.into());
    }
    let Some((at, epoch)) = newest else { return Ok(None) };

    let path = names::snapshot(dir, at, epoch);
    let Some(bytes) = snapshot_file::read(disk, &path)? else {
        return Err(LogDamage::SnapshotDamaged { path }.into());
    };

    let older = files.snapshots.iter().filter(|s| **s != (at, epoch));
    leftovers.extend(older.map(|(at, epoch)| names::snapshot(dir, *at, *epoch)));
    Ok(Some((at, epoch, bytes)))
}
