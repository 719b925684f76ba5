//! The names of the files and directories in a log directory, and parsing them.

use quipu_protocol::ids::{LeaderEpoch, LogId, Offset, TopicId};
use strum::VariantArray;

use crate::ops::TailKind;

/// The cluster and broker that the directory belongs to.
pub(crate) const IDENTITY: &str = "meta.properties";
/// The election state of the metadata quorum.
pub(crate) const ELECTION: &str = "quorum-state";
/// The recovery points of all logs.
pub(crate) const RECOVERY_POINT: &str = "recovery-point";
/// Small appends that are not synced to their segments yet. A number follows.
const JOURNAL: &str = "append-journal-";
/// The run whose journal belongs to the logs.
pub(crate) const JOURNAL_RUN: &str = "journal-run";
/// The directories of a broker that has several, and the directory of each log.
pub(crate) const PLACEMENTS: &str = "log-dirs";
/// Up to where each log was synced.
pub(crate) const SYNCED_ENDS: &str = "synced-ends";
/// Where reads have met damage.
pub(crate) const UNREADABLE: &str = "unreadable-records";
/// What elections must know about the last crash.
pub(crate) const CRASH: &str = "last-crash";
/// The file by which a directory notices that it is a copy.
pub(crate) const ORIGIN: &str = "origin";
/// The start offsets of a log's leader epochs, in Kafka's text format.
pub(crate) const EPOCHS: &str = "leader-epoch-checkpoint";
/// The marker file of a log whose offsets may have gaps, because compaction has removed batches
/// here or on its leader.
pub(crate) const COMPACTED: &str = "compacted";
/// The suffix of the marker file of a log in which a rescan has found damage, and which the recovery
/// point therefore lacks.
pub(crate) const NEEDS_RESCAN: &str = ".needs-rescan";
/// The suffix of the file that is named after the gap bound of a log. It must end with [`TMP`].
const GAP_BOUND: &str = ".gaps.tmp";
/// The suffix of a segment that compaction writes, until it is in its place.
const CLEANED: &str = ".cleaned";
/// The suffixes of the files that keep truncated bytes.
const TAILS: [(TailKind, &str); 4] = [
    (TailKind::Torn, ".torn"),
    (TailKind::Holed, ".holed"),
    (TailKind::Damaged, ".damaged"),
    (TailKind::Diverged, ".diverged"),
];
/// The suffix of a file or directory that is being removed.
pub(crate) const DELETED: &str = ".deleted";
/// The suffix of a segment that a start has found beside those of its log.
pub(crate) const STRAY: &str = ".stray";
/// The suffix of the directory of a log that is set aside.
pub(crate) const ASIDE: &str = ".aside";
/// The high watermarks of the logs (Kafka: `replication-offset-checkpoint`).
pub(crate) const HIGH_WATERMARKS: &str = "replication-offset-checkpoint";
/// The suffix of a file that is being written and not complete yet.
pub(crate) const TMP: &str = ".tmp";
/// The largest number of characters of a topic name in a directory name, which must stay below the
/// 255 bytes that file systems allow.
const TOPIC_CHARS: usize = 200;
/// The length of a topic id as text.
const ID_CHARS: usize = 22;

/// Returns the name of the journal's file with this number.
pub(crate) fn journal_file(number: u64) -> String {
    format!("{JOURNAL}{number}")
}

/// Returns the number of a file of the journal.
pub(crate) fn parse_journal_file(name: &str) -> Option<u64> {
    let number = name.strip_prefix(JOURNAL)?.parse().ok()?;

    (number > 0).then_some(number)
}

/// Returns the name under which a start keeps a file of the journal that was written for other logs.
pub(crate) fn stray_journal(number: u64) -> String {
    journal_file(number) + STRAY
}

/// Returns the name under which a start keeps the journal's file with this number.
pub(crate) fn damaged_journal(number: u64) -> String {
    match (number - 1) / 2 {
        0 => "append-journal.damaged".to_string(),
        index => format!("append-journal.{index}.damaged"),
    }
}

/// Returns the name of a log's directory: `<topic>-<partition>-<topic id>`. Only the last two parts
/// identify the log.
pub fn log_dir(log: LogId, topic: &str) -> String {
    let safe: String = topic
        .chars()
        .take(TOPIC_CHARS)
        .map(|c| if c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-') { c } else { '_' })
        .collect();
    format!("{safe}-{}-{}", log.partition, log.topic)
}

/// Returns the log that a directory belongs to, or `None` if it is not the directory of a log.
pub(crate) fn parse_log_dir(name: &str) -> Option<LogId> {
    let split = name.len().checked_sub(ID_CHARS)?;
    let topic = TopicId::parse(name.get(split..)?)?;
    let (_, partition) = name.get(..split)?.strip_suffix('-')?.rsplit_once('-')?;
    let canonical = partition.bytes().all(|b| b.is_ascii_digit()) && !partition.is_empty();
    canonical.then(|| partition.parse().ok()).flatten().map(|partition| LogId { topic, partition })
}

/// Returns the log of a directory, which may be set aside.
pub(crate) fn log_of(dir: &str) -> Option<LogId> {
    parse_log_dir(dir).or_else(|| Some(parse_aside_dir(dir)?.0))
}

/// Returns the topic and the partition in the name of a log's directory, which may be set aside.
pub fn partition_of(dir: &str) -> Option<(&str, i32)> {
    let log = log_of(dir)?;
    let (topic, _) = dir.rsplit_once(&log_dir(log, ""))?;
    Some((topic, log.partition))
}

/// Returns the log that a removed directory belonged to, and the number of the removal.
pub(crate) fn parse_deleted_dir(name: &str) -> Option<(LogId, u64)> {
    let (dir, n) = name.strip_suffix(DELETED)?.rsplit_once('.')?;
    Some((parse_log_dir(dir)?, n.parse().ok()?))
}

/// Returns the log that a set-aside directory belonged to, and the number of the removal.
pub(crate) fn parse_aside_dir(name: &str) -> Option<(LogId, u64)> {
    let (dir, n) = name.strip_suffix(ASIDE)?.rsplit_once('.')?;
    Some((parse_log_dir(dir)?, n.parse().ok()?))
}

/// Returns the new name for the directory of a log that is set aside.
pub(crate) fn aside_dir(dir: &str, n: u64) -> String {
    format!("{dir}.{n}{ASIDE}")
}

/// Returns the new name for the directory of a removed log. `n` distinguishes several removals of
/// one log.
pub(crate) fn deleted_dir(dir: &str, n: u64) -> String {
    format!("{dir}.{n}{DELETED}")
}

/// The kinds of files in a log's directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, VariantArray)]
pub(crate) enum FileKind {
    /// Record batches.
    Log,
    /// The sparse offset index.
    Index,
    /// The sparse time index.
    TimeIndex,
    /// The aborted transactions of a segment.
    Aborted,
    /// A snapshot of the producers at the offset in the name.
    Producers,
    /// A segment below the log start offset that is being removed.
    DeletedLog,
    /// An empty file: `--salvage` has truncated the log to the offset in the name.
    Salvaged,
    /// An empty file: a start has found the log, which ended at the offset in the name, but no
    /// record of having written it.
    Unrecorded,
}

impl FileKind {
    fn suffix(self) -> &'static str {
        match self {
            FileKind::Log => ".log",
            FileKind::Salvaged => ".salvaged",
            FileKind::Unrecorded => ".unrecorded",
            FileKind::Index => ".index",
            FileKind::TimeIndex => ".timeindex",
            FileKind::Aborted => ".txnindex",
            FileKind::Producers => ".producers",
            FileKind::DeletedLog => ".log.deleted",
        }
    }
}

/// Returns the path of a file that is named after an offset.
pub(crate) fn file(dir: &str, offset: Offset, kind: FileKind) -> String {
    format!("{dir}/{:020}{}", offset.0, kind.suffix())
}

/// Returns the path of a segment that compaction has written and that is not in its place yet:
/// `<base>.<n>.cleaned`.
pub(crate) fn cleaned(dir: &str, base: Offset, n: u64) -> String {
    format!("{dir}/{:020}.{n}{CLEANED}", base.0)
}

/// Returns the path of a snapshot: `<offset>-<epoch>.checkpoint`, like Kafka's metadata snapshots.
pub(crate) fn snapshot(dir: &str, at: Offset, epoch: LeaderEpoch) -> String {
    format!("{dir}/{:020}-{:010}.checkpoint", at.0, epoch.0)
}

/// Returns the path of the empty file whose name records the end of the metadata log when this log
/// was created here: `<offset>-<epoch>.known`.
pub(crate) fn known(dir: &str, at: Offset, epoch: LeaderEpoch) -> String {
    format!("{dir}/{:020}-{:010}.known", at.0, epoch.0)
}

/// Returns the path of the file that keeps the bytes of truncated offsets, such as
/// `<from>-<to>.damaged`.
pub fn tail(dir: &str, from: Offset, to: Offset, kind: TailKind) -> String {
    let (_, suffix) =
        TAILS.iter().find(|(known, _)| *known == kind).expect("every kind has a suffix");

    format!("{dir}/{:020}-{:020}{suffix}", from.0, to.0)
}

/// Returns the path of the journal's appends that a start could not replay. [`parse`] does not know
/// it, so a log that grows to these offsets does not seem to be truncated there.
pub(crate) fn doubtful_appends(dir: &str, from: Offset, to: Offset) -> String {
    format!("{dir}/{:020}-{:020}.journal.holed", from.0, to.0)
}

/// Where the files of a log began and ended when a rescan found damage in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RescanMarker {
    /// The base offset of the first segment.
    pub(crate) first: Offset,
    /// The base offset of the last segment.
    pub(crate) last: Offset,
    /// The length of the last segment.
    pub(crate) last_bytes: u64,
}

/// Returns the path of the empty file that marks a log which each start must read completely:
/// `<first>-<last>-<last bytes>.needs-rescan`.
pub(crate) fn rescan_marker(dir: &str, marker: RescanMarker) -> String {
    let RescanMarker { first, last, last_bytes } = marker;

    format!("{dir}/{:020}-{:020}-{last_bytes}{NEEDS_RESCAN}", first.0, last.0)
}

fn parse_rescan_marker(stem: &str) -> Option<RescanMarker> {
    let (first, rest) = stem.split_once('-')?;
    let (last, bytes) = rest.split_once('-')?;

    Some(RescanMarker {
        first: number(first)?,
        last: number(last)?,
        last_bytes: bytes.parse().ok()?,
    })
}

/// Returns the path of the marker file of a compacted log.
pub(crate) fn compacted(dir: &str) -> String {
    format!("{dir}/{COMPACTED}")
}

/// Returns the path of the empty file whose name records the gap bound of a compacted log.
pub(crate) fn gap_bound(dir: &str, bound: Offset) -> String {
    format!("{dir}/{:020}{GAP_BOUND}", bound.0)
}

/// A parsed file name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Named {
    /// A file that is named after an offset.
    File(Offset, FileKind),
    /// A segment that compaction has written, with its number.
    Cleaned(Offset, u64),
    /// A snapshot.
    Snapshot(Offset, LeaderEpoch),
    /// The end of the metadata log when this log was created here.
    Known(Offset, LeaderEpoch),
    /// Bytes that were truncated: their first offset, their end offset, and what they look like.
    Tail(Offset, Offset, TailKind),
    /// The leader epochs.
    Epochs,
    /// The marker file of a compacted log.
    Compacted,
    /// The marker file of a log that each start must read completely.
    NeedsRescan(RescanMarker),
    /// The gap bound of a compacted log.
    GapBound(Offset),
    /// A file whose writing was not finished.
    Tmp,
}

/// Parses a file name in a log's directory. Returns `None` for an unknown file.
pub(crate) fn parse(name: &str) -> Option<Named> {
    if name == EPOCHS {
        return Some(Named::Epochs);
    }
    if name == COMPACTED {
        return Some(Named::Compacted);
    }
    if let Some(stem) = name.strip_suffix(NEEDS_RESCAN) {
        return parse_rescan_marker(stem).map(Named::NeedsRescan);
    }
    if let Some(bound) = name.strip_suffix(GAP_BOUND) {
        return number(bound).map(Named::GapBound);
    }
    if let Some(unfinished) = name.strip_suffix(TMP) {
        // Other programs use the suffix too.
        return parse(unfinished).map(|_| Named::Tmp);
    }

    if let Some((base, n)) = name.strip_suffix(CLEANED).and_then(|name| name.split_once('.')) {
        return Some(Named::Cleaned(number(base)?, n.parse().ok()?));
    }

    let (stem, suffix) = name.split_at(name.find('.')?);
    if let Some((kind, _)) = TAILS.iter().find(|(_, known)| *known == suffix) {
        let (from, to) = stem.split_once('-')?;
        return Some(Named::Tail(number(from)?, number(to)?, *kind));
    }

    if let Some((at, epoch)) = stem.split_once('-') {
        let at = number(at)?;
        let epoch = LeaderEpoch(epoch.parse().ok()?);
        return match suffix {
            ".checkpoint" => Some(Named::Snapshot(at, epoch)),
            ".known" => Some(Named::Known(at, epoch)),
            _ => None,
        };
    }

    let kind = FileKind::VARIANTS.iter().copied().find(|k| k.suffix() == suffix)?;
    Some(Named::File(number(stem)?, kind))
}

fn number(text: &str) -> Option<Offset> {
    let digits = text.len() == 20 && text.bytes().all(|b| b.is_ascii_digit());
    digits.then(|| text.parse().ok()).flatten().map(Offset)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_is_found_again_from_its_directory_whatever_its_topic_is_called() {
        let log = LogId { topic: TopicId([7; 16]), partition: 12 };
        for topic in ["t", "a-1-b", "dots.and_lines", "../../etc", &"x".repeat(300)] {
            let dir = log_dir(log, topic);
            assert!(dir.len() < 240 && !dir.contains('/'), "{dir}");
            assert_eq!(parse_log_dir(&dir), Some(log), "{dir}");
            assert_eq!(parse_deleted_dir(&deleted_dir(&dir, 3)), Some((log, 3)));
            assert_eq!(parse_log_dir(&deleted_dir(&dir, 3)), None);
        }

        assert_eq!(parse_log_dir("t-+1-BwcHBwcHBwcHBwcHBwcHBw"), None);
    }

    #[test]
    fn every_file_name_reads_back() {
        let offset = Offset(1234);
        let point = (offset, LeaderEpoch(7));
        assert_eq!(parse(&known("d", point.0, point.1)[2..]), Some(Named::Known(point.0, point.1)));

        for &kind in FileKind::VARIANTS {
            let path = file("d", offset, kind);
            assert_eq!(parse(&path[2..]), Some(Named::File(offset, kind)));
        }

        for (kind, _) in TAILS {
            let path = tail("d", offset, offset + 3, kind);
            assert_eq!(parse(&path[2..]), Some(Named::Tail(offset, offset + 3, kind)));
        }

        let marker = RescanMarker { first: offset, last: offset + 3, last_bytes: 99 };
        assert_eq!(parse(&rescan_marker("d", marker)[2..]), Some(Named::NeedsRescan(marker)));

        assert_eq!(parse(&compacted("d")[2..]), Some(Named::Compacted));
        assert_eq!(parse(&gap_bound("d", offset)[2..]), Some(Named::GapBound(offset)));
        assert_eq!(parse(&cleaned("d", offset, 17)[2..]), Some(Named::Cleaned(offset, 17)));
        let path = snapshot("d", offset, LeaderEpoch(5));
        assert_eq!(parse(&path[2..]), Some(Named::Snapshot(offset, LeaderEpoch(5))));
        assert_eq!(parse("00000000000000000000.log.tmp"), Some(Named::Tmp));
        assert_eq!(parse("notes.txt"), None);
        assert_eq!(parse("notes.tmp"), None);
        assert_eq!(parse("1.log"), None);
    }
}
