//! The logs that a checkpoint has to handle, and the progress of the one under way.

use std::collections::BTreeMap;
use std::ops::Bound;

use crate::ids::LogId;
use crate::storage::ops::TIDIED_AT_ONCE;

/// The bytes of a log that a recovery may have to read again to rebuild its producers: as many as
/// one read returns anyway. A producer snapshot is only written for logs to which more was
/// appended.
pub(crate) const REPLAYED_BYTES: usize = 4 << 10;

/// The logs that a checkpoint has to handle, and the progress of the one under way.
#[derive(Debug, Default)]
pub(crate) struct Checkpoints {
    /// Logs whose producers may have changed since they were last stored, with the bytes appended
    /// since.
    pub(super) dirty: BTreeMap<LogId, usize>,
    /// Logs that the next checkpoint handles, and whether anything was appended since the last one
    /// handled them.
    pub(crate) busy: BTreeMap<LogId, bool>,
    /// The bytes appended since the last request to advance the recovery point.
    pub(crate) bytes: u64,
    pub(crate) step: Stage,
    /// True if the recovery point must advance soon, for example because logs that this broker
    /// follows were trimmed.
    pub(super) is_wanted: bool,
    /// True while a checkpoint is under way that stores the start offsets of those logs.
    pub(super) keeping_starts: bool,
}

/// The operation that the checkpoint under way waits for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Stage {
    /// No checkpoint is under way.
    #[default]
    None,
    /// Some logs, up to this one, are being written.
    Tidying(LogId),
    /// The recovery point is advancing.
    Moving,
}

impl Checkpoints {
    /// Counts an append.
    pub(crate) fn appended(&mut self, log: LogId, bytes: usize) {
        let since = self.dirty.entry(log).or_default();
        *since = since.saturating_add(bytes);
        self.busy.insert(log, true);
        self.bytes += bytes as u64;
    }

    /// Notes that producers of a log have expired, since no batch shows it.
    pub(crate) fn producers_expired(&mut self, log: LogId) {
        self.dirty.insert(log, REPLAYED_BYTES);
        self.busy.entry(log).or_default();
    }

    /// Forgets a removed log.
    pub(crate) fn forget(&mut self, log: LogId) {
        self.dirty.remove(&log);
        self.busy.remove(&log);
    }

    /// Ends a checkpoint: the recovery point has advanced.
    pub(crate) fn moved(&mut self) {
        self.step = Stage::None;
    }

    /// Notes that a log that this broker follows was trimmed.
    pub(crate) fn trimmed(&mut self) {
        self.is_wanted = true;
    }

    /// Asks for the recovery point to advance at the end of this step.
    pub(crate) fn ask_for_one(&mut self) {
        self.is_wanted = true;
    }

    /// Ends the checkpoint that stores the start offsets of followed logs. If the disk was full, a
    /// later one stores them.
    pub(crate) fn starts_kept(&mut self) {
        self.keeping_starts = false;
    }

    /// Returns the next logs to handle, in order.
    pub(super) fn next(&self) -> Vec<LogId> {
        let after = match self.step {
            Stage::Tidying(last) => Bound::Excluded(last),
            _ => Bound::Unbounded,
        };
        self.busy
            .range((after, Bound::Unbounded))
            .take(TIDIED_AT_ONCE)
            .map(|(log, _)| *log)
            .collect()
    }
}
