//! What a start has found on the disks.

use std::collections::BTreeMap;

use quipu_metadata::cluster::log_comparison;
use quipu_protocol::ids::{LogDirId, LogId, Offset};
use quipu_storage::ops::{Crash, Recovered, RecoveredLog, SyncedEnd, TailKind, TruncatedTail};

/// What the start has found: the logs until they are opened, and the signs of a crash or a loss.
#[derive(Debug, Default)]
pub struct FoundAtStart {
    /// The logs that are not open yet.
    pub(crate) logs: BTreeMap<LogId, RecoveredLog>,
    /// Whether the partitions are being opened.
    pub(crate) is_opening: bool,
    /// The high watermarks that an earlier run stored, of logs that are not open.
    pub(crate) high_watermarks: BTreeMap<LogId, Offset>,
    /// The damage that reads of an earlier run have met, until the logs are opened.
    pub(crate) unreadable: BTreeMap<LogId, String>,
    /// The crash before this run, until no election depends on it any more.
    pub(crate) crash: Option<Crash>,
    /// The replicas that were opened after it. Each one's own state says whether it is verified.
    pub(crate) unverified: Vec<LogId>,
    /// The directories that it has spared: only others had failed, or were away at an orderly stop.
    pub(crate) intact_dirs: Vec<LogDirId>,
    /// Whether this run has begun on a copy of a directory.
    is_copy: bool,

    /// The file that keeps a damaged append journal.
    pub(crate) damaged_journal: Option<String>,
    /// The bytes that were truncated at the end of the metadata log.
    pub(crate) metadata_tail: Option<TruncatedTail>,
    /// The synced ends that logs did not reach.
    lost_ends: BTreeMap<LogId, SyncedEnd>,
}

impl FoundAtStart {
    pub(crate) fn new(found: &mut Recovered, intact_dirs: Vec<LogDirId>) -> FoundAtStart {
        FoundAtStart {
            logs: std::mem::take(&mut found.logs).into_iter().map(|it| (it.log, it)).collect(),
            high_watermarks: std::mem::take(&mut found.marks),
            unreadable: std::mem::take(&mut found.unreadable),
            crash: found.crash,
            intact_dirs,
            is_copy: found.is_copy,
            damaged_journal: found.damaged_journal.take(),
            lost_ends: std::mem::take(&mut found.lost_ends),
            ..FoundAtStart::default()
        }
    }

    /// Returns the logs that are not open yet.
    pub fn logs(&self) -> impl Iterator<Item = &RecoveredLog> {
        self.logs.values()
    }

    /// Returns how the end of the metadata log was truncated, if it was.
    pub fn metadata_tail(&self) -> Option<TailKind> {
        self.metadata_tail.as_ref().map(|tail| tail.kind)
    }

    /// Returns whether the logs are copies that have not been compared.
    pub fn is_copy(&self) -> bool {
        self.is_copy && self.has_crashed()
    }

    /// Returns whether this run has begun on a copy of a directory.
    pub fn has_begun_on_copy(&self) -> bool {
        self.is_copy
    }

    /// Returns whether the broker has crashed since its logs were last verified.
    pub fn has_crashed(&self) -> bool {
        self.crash.is_some()
    }

    /// Notes that the metadata log is set aside.
    pub(crate) fn metadata_lost(&mut self) {
        self.crash.get_or_insert_default().has_lost_metadata = true;
        self.intact_dirs.clear();
    }

    /// Returns whether the metadata log was set aside, in this run or in one that ended before it
    /// was ready.
    pub fn has_lost_metadata(&self) -> bool {
        self.crash.is_some_and(|crash| crash.has_lost_metadata)
    }

    /// Returns the synced end that a log did not reach at the start.
    pub fn lost_end(&self, log: LogId) -> Option<SyncedEnd> {
        self.lost_ends.get(&log).copied()
    }

    /// Returns what the crash may have done to a partition, given its directory if it has a placement.
    /// `synced_to` is the end of the synced records that it has lost for certain.
    pub(crate) fn after_crash(
        &self,
        dir: Option<LogDirId>,
        is_truncated: bool,
        synced_to: Option<Offset>,
    ) -> Option<log_comparison::Condition> {
        use log_comparison::Condition;

        let crash = self.crash.as_ref()?;
        match synced_to {
            _ if self.is_copy => Some(Condition::Copied),
            Some(end) => Some(Condition::Damaged(end)),
            None if is_truncated => Some(Condition::Truncated),
            None if dir.is_some_and(|dir| self.intact_dirs.contains(&dir)) => None,
            None if crash.is_journal_damaged => Some(Condition::Truncated),
            None => Some(Condition::Crashed),
        }
    }
}

#[test]
fn crash_spares_whole_logs_in_intact_directories() {
    use log_comparison::Condition;

    let intact = Some(LogDirId(0));
    let failed = Some(LogDirId(1));
    let found = FoundAtStart {
        crash: Some(Crash::default()),
        intact_dirs: vec![LogDirId(0)],
        ..FoundAtStart::default()
    };

    assert_eq!(found.after_crash(intact, false, None), None);
    assert_eq!(found.after_crash(intact, true, None), Some(Condition::Truncated));
    assert_eq!(found.after_crash(failed, false, None), Some(Condition::Crashed));
    assert_eq!(found.after_crash(None, false, None), Some(Condition::Crashed));
}
