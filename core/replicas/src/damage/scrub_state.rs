//! What the scrubber has yet to read, and when.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use quipu_protocol::ids::{BrokerId, LogId, Offset};
use quipu_protocol::time::{Instant, Timestamp};
use serde::{Deserialize, Serialize};

/// The state of the scrubber.
#[derive(Debug, Default)]
pub(crate) struct Scrubber {
    pub(crate) position: ScrubPosition,
    /// When it goes on.
    pub(crate) next: Option<Instant>,
    /// The earliest time for the next read of the pass.
    pub(crate) paused_until: Instant,
    /// When the position is stored next.
    pub(crate) store_at: Instant,
    /// The offsets that are read at once, since something waits for that.
    pub(crate) urgent: BTreeMap<LogId, Range<Offset>>,
    /// The logs that stay while their replication factor is lowered, each with the replicas that are
    /// to be removed. Those that are not urgent any more have been read.
    pub(crate) staying: BTreeMap<LogId, Vec<BrokerId>>,
    /// The urgent logs that could not be read, and when each is tried again.
    pub(crate) postponed: BTreeMap<LogId, Instant>,
    /// The reads that have failed in a row, without a sign of damage.
    pub(crate) failures: u32,
    /// The bytes that this run has read.
    pub(crate) bytes: u64,
}

/// The place in a pass over all logs. The file `scrub-position` has it as postcard.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ScrubPosition {
    /// When the newest pass began.
    pub(crate) began: Option<Timestamp>,
    /// When a pass was last completed.
    pub(crate) completed: Option<Timestamp>,
    /// The log that is being read, with the offsets that are left. `None` between two passes.
    pub(crate) at: Option<(LogId, Range<Offset>)>,
}

impl Scrubber {
    /// Continues at the stored position, if there is one.
    pub(crate) fn new(stored: Option<&Bytes>) -> Scrubber {
        let position = stored.and_then(|bytes| postcard::from_bytes(bytes).ok());
        Scrubber { position: position.unwrap_or_default(), ..Scrubber::default() }
    }

    /// Returns when it must be woken.
    pub(crate) fn next(&self) -> Option<Instant> {
        self.next.into_iter().chain(self.postponed.values().copied()).min()
    }

    /// Returns the first urgent log that may be read now.
    pub(crate) fn first_urgent(&self) -> Option<LogId> {
        self.urgent.keys().copied().find(|log| !self.postponed.contains_key(log))
    }

    /// Has some offsets of a log read at once.
    pub(crate) fn check(&mut self, now: Instant, log: LogId, offsets: Range<Offset>) {
        let wanted = self.urgent.entry(log).or_insert(offsets.clone());

        *wanted = wanted.start.min(offsets.start)..wanted.end.max(offsets.end);
        self.next = Some(now);
    }

    /// Forgets a removed log.
    pub(crate) fn forget(&mut self, log: LogId) {
        self.urgent.remove(&log);
        self.staying.remove(&log);
        self.postponed.remove(&log);
    }
}
