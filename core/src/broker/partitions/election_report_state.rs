//! The logs that this broker reports for elections, and what a crash may have done to them.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::log_comparison::Condition;
use crate::ids::{LogDirId, LogId, Offset};
use crate::storage::ops::Crash;

/// The logs to report, and what a crash may have done to them.
#[derive(Debug)]
pub(crate) struct LogReports {
    /// The crash before this run, until no election depends on it any more.
    pub(super) crash: Option<Crash>,
    /// Whether this run has begun on a copy of a directory.
    is_copy: bool,
    /// The directories that it has spared: only others had failed, or were away at an orderly stop.
    intact_dirs: Vec<LogDirId>,
    /// The logs that were recovered after that crash, and that may still be elected without being
    /// in sync.
    pub(super) unverified: BTreeMap<LogId, Condition>,
    /// The partitions without a leader whose logs are reported.
    pub(super) leaderless: BTreeSet<LogId>,
}

impl LogReports {
    pub(crate) fn new(crash: Option<Crash>, intact_dirs: Vec<LogDirId>) -> LogReports {
        LogReports {
            is_copy: false,
            crash,
            intact_dirs,
            unverified: BTreeMap::new(),
            leaderless: BTreeSet::new(),
        }
    }

    /// Sets whether this run begins on a copy of a directory.
    pub(crate) fn on_copy(self, is_copy: bool) -> LogReports {
        LogReports { is_copy, ..self }
    }

    /// Returns whether the logs are copies that have not been compared.
    pub(crate) fn is_copy(&self) -> bool {
        self.is_copy && self.has_crashed()
    }

    /// Returns whether the broker has crashed since its logs were last verified.
    pub(crate) fn has_crashed(&self) -> bool {
        self.crash.is_some()
    }

    /// Notes that the metadata log is set aside.
    pub(crate) fn metadata_lost(&mut self) {
        self.crash.get_or_insert_default().has_lost_metadata = true;
        self.intact_dirs.clear();
    }

    /// Returns whether the metadata log was set aside, in this run or in one that ended before it
    /// was ready.
    pub(crate) fn has_lost_metadata(&self) -> bool {
        self.crash.is_some_and(|crash| crash.has_lost_metadata)
    }

    /// Notes a partition that this broker has at its start, with its directory if it has a placement.
    /// `synced_to` is the end of the synced records that it has lost for certain.
    pub(crate) fn recovered(
        &mut self,
        log: LogId,
        dir: Option<LogDirId>,
        is_truncated: bool,
        synced_to: Option<Offset>,
    ) {
        let Some(crash) = &self.crash else { return };

        let condition = match synced_to {
            _ if self.is_copy => Condition::Copied,
            Some(end) => Condition::Damaged(end),
            None if is_truncated => Condition::Truncated,
            None if dir.is_some_and(|dir| self.intact_dirs.contains(&dir)) => return,
            None if crash.is_journal_damaged => Condition::Truncated,
            None => Condition::Crashed,
        };
        self.unverified.insert(log, condition);
    }

    /// Returns whether the next start would take a crashed log for intact if it moved there now.
    pub(super) fn would_hide_crash(&self, log: LogId, to: LogDirId) -> bool {
        self.unverified.contains_key(&log) && self.intact_dirs.contains(&to)
    }

    /// Forgets a removed log.
    pub(crate) fn forget(&mut self, log: LogId) {
        self.unverified.remove(&log);
        self.leaderless.remove(&log);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOG: LogId = LogId::METADATA;
    const INTACT: LogDirId = LogDirId(0);
    const FAILED: LogDirId = LogDirId(1);

    fn recovered(dir: Option<LogDirId>, is_truncated: bool) -> LogReports {
        let mut reports = LogReports::new(Some(Crash::default()), vec![INTACT]);
        reports.recovered(LOG, dir, is_truncated, None);
        reports
    }

    #[test]
    fn crash_spares_whole_logs_in_intact_directories() {
        let condition = |dir, is_truncated| recovered(dir, is_truncated).unverified.remove(&LOG);

        assert_eq!(condition(Some(INTACT), false), None);
        assert_eq!(condition(Some(INTACT), true), Some(Condition::Truncated));
        assert_eq!(condition(Some(FAILED), false), Some(Condition::Crashed));
        assert_eq!(condition(None, false), Some(Condition::Crashed));
    }

    #[test]
    fn crashed_log_stays_out_of_intact_directories() {
        let reports = recovered(Some(FAILED), false);

        assert!(reports.would_hide_crash(LOG, INTACT));
        assert!(!reports.would_hide_crash(LOG, LogDirId(2)));
    }
}
