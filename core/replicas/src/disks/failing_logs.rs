//! Logs whose reads or writes keep failing although nothing is damaged, as when no file can be
//! opened.
//!
//! Each failed operation is retried by whoever needs it. A log that has failed for
//! `quipu.disk.timeout.ms` is reported as failing, and another replica is asked to lead it.

use std::collections::{BTreeMap, BTreeSet};

use quipu_protocol::ids::LogId;
use quipu_protocol::time::Instant;

/// Failures of reads and writes are forgotten if none follows for this long, in milliseconds.
/// Clients retry sooner.
pub(crate) const FORGOTTEN_MS: i64 = 10_000;

/// The kind of operation that fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Access {
    /// A read for a client or a follower. Successful reads do not end the failure: they may be of
    /// other segments.
    Read,
    /// A write that found no space or no file descriptor. The next durable append ends the failure.
    Write,
    /// The load of a coordinator's shard. It fails until it succeeds or the leadership ends,
    /// however long a try takes.
    Load,
}

/// The logs with recent failures.
#[derive(Debug, Default)]
pub(crate) struct FailingLogs {
    pub(crate) failures: BTreeMap<(LogId, Access), Failure>,
    /// When to look for failures to forget.
    pub(crate) forget_at: Option<Instant>,
}

#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) first: Instant,
    pub(crate) last: Instant,
    /// True once the operation has failed for `quipu.disk.timeout.ms`.
    pub(crate) lasts: bool,
}

impl FailingLogs {
    /// Ends the failure of one kind of operation on a log.
    pub(crate) fn end(&mut self, log: LogId, access: Access) {
        self.failures.remove(&(log, access));
    }

    /// Ends the failures that only concern the leader of a log.
    pub(crate) fn leadership_ended(&mut self, log: LogId) {
        self.end(log, Access::Read);
        self.end(log, Access::Load);
    }

    /// Returns the logs whose failures last.
    pub(crate) fn lasting(&self) -> BTreeSet<LogId> {
        self.failures
            .iter()
            .filter(|(_, failure)| failure.lasts)
            .map(|((log, _), _)| *log)
            .collect()
    }

    /// Returns the logs whose last append has failed.
    pub(crate) fn without_room(&self) -> impl Iterator<Item = LogId> {
        self.failures.keys().filter(|(_, access)| *access == Access::Write).map(|(log, _)| *log)
    }

    /// Returns whether appends to the metadata log, or writes of a fetched snapshot, keep failing.
    pub(crate) fn refuses_metadata(&self) -> bool {
        self.failures.get(&(LogId::METADATA, Access::Write)).is_some_and(|failure| failure.lasts)
    }

    /// Forgets the failures that have not recurred.
    pub(crate) fn forget_old(&mut self, now: Instant) {
        if self.forget_at.take_if(|at| *at <= now).is_none() {
            return;
        }

        let expiry = |failure: &Failure| failure.last.after_ms(FORGOTTEN_MS);
        self.failures
            .retain(|(_, access), failure| *access == Access::Load || now < expiry(failure));

        let expiring = self.failures.iter().filter(|((_, access), _)| *access != Access::Load);
        self.forget_at =
            expiring.map(|(_, failure)| expiry(failure).max(now.after_ms(1_000))).min();
    }
}
