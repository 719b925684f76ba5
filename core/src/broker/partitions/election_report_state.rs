//! The logs that this broker reports for elections, and what a crash may have done to them.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::log_comparison::Condition;
use crate::ids::{LogId, Offset};
use crate::storage::ops::Crash;

/// The logs to report, and what a crash may have done to them.
#[derive(Debug)]
pub(crate) struct LogReports {
    /// The crash before this run, until no election depends on it any more.
    pub(super) crash: Option<Crash>,
    /// The logs that were recovered after that crash, and that may still be elected without being
    /// in sync.
    pub(super) unverified: BTreeMap<LogId, Condition>,
    /// The replicated partitions without a leader.
    pub(super) leaderless: BTreeSet<LogId>,
}

impl LogReports {
    pub(crate) fn new(crash: Option<Crash>) -> LogReports {
        LogReports { crash, unverified: BTreeMap::new(), leaderless: BTreeSet::new() }
    }

    /// Returns whether the broker has crashed since its logs were last verified.
    pub(crate) fn has_crashed(&self) -> bool {
        self.crash.is_some()
    }

    /// Notes that the metadata log is set aside.
    pub(crate) fn metadata_lost(&mut self) {
        self.crash.get_or_insert_default().has_lost_metadata = true;
    }

    /// Returns whether the metadata log was set aside, in this run or in one that ended before it
    /// was ready.
    pub(crate) fn has_lost_metadata(&self) -> bool {
        self.crash.is_some_and(|crash| crash.has_lost_metadata)
    }

    /// Notes a partition that this broker has at its start, with or without files. `synced_to` is
    /// the end of the synced records that it has lost for certain.
    pub(crate) fn recovered(&mut self, log: LogId, is_truncated: bool, synced_to: Option<Offset>) {
        let Some(crash) = &self.crash else { return };

        let condition = match synced_to {
            Some(end) => Condition::Damaged(end),
            None if is_truncated || crash.is_journal_damaged => Condition::Truncated,
            None => Condition::Crashed,
        };
        self.unverified.insert(log, condition);
    }

    /// Forgets a removed log.
    pub(crate) fn forget(&mut self, log: LogId) {
        self.unverified.remove(&log);
        self.leaderless.remove(&log);
    }
}
