//! The logs that the next checkpoint has to tidy, and the stage of the one under way.

use std::collections::BTreeMap;
use std::ops::Bound;

use quipu_protocol::ids::LogId;
use quipu_storage::ops::TIDIED_AT_ONCE;

/// The bytes of a log that a recovery may have to read again to rebuild its producers: as many as
/// one read returns anyway. A producer snapshot is only written for logs to which more was
/// appended.
pub(crate) const REPLAYED_BYTES: usize = 4 << 10;

/// The same for a log that is still being written, between two checkpoint intervals. A snapshot takes
/// two syncs, so a checkpoint after every 64 MiB must not write one for each of a thousand logs.
const REPLAYED_BYTES_IF_BUSY: usize = 1 << 20;

/// The logs that a checkpoint has to handle, and the progress of the one under way.
#[derive(Debug, Default)]
pub(crate) struct Checkpoints {
    /// Logs whose producers may have changed since they were last stored, with the bytes appended
    /// since.
    pub(crate) dirty: BTreeMap<LogId, usize>,
    /// Logs that the next checkpoint handles, and whether anything was appended since the last one
    /// handled them.
    pub(crate) busy: BTreeMap<LogId, bool>,
    /// The bytes appended since the last request to advance the recovery point.
    pub(crate) bytes: u64,
    pub(crate) step: Stage,
    /// True if the checkpoint interval has ended since the last checkpoint began.
    pub(crate) has_interval_ended: bool,
    /// True if the checkpoint under way has begun only because much was appended.
    pub(crate) is_early: bool,
    /// True if the recovery point must advance soon, for example because logs that this broker
    /// follows were trimmed.
    pub(crate) is_wanted: bool,
    /// True while a checkpoint is under way that stores the start offsets of those logs.
    pub(crate) keeping_starts: bool,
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

    /// Asks for the recovery point to advance at the end of this step.
    pub(crate) fn ask_for_one(&mut self) {
        self.is_wanted = true;
    }

    /// Ends the checkpoint that stores the start offsets of followed logs. If the disk was full, a
    /// later one stores them.
    pub(crate) fn starts_kept(&mut self) {
        self.keeping_starts = false;
    }

    /// Returns whether the checkpoint under way stores the producers of a log.
    pub(crate) fn stores_producers(&self, log: LogId) -> bool {
        let may_wait = self.is_early && self.busy.get(&log) == Some(&true);
        let least = if may_wait { REPLAYED_BYTES_IF_BUSY } else { REPLAYED_BYTES };

        self.dirty.get(&log).is_some_and(|bytes| *bytes >= least)
    }

    /// Returns the next logs to handle, in order.
    pub(crate) fn next(&self) -> Vec<LogId> {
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
