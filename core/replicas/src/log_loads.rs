//! Reads of logs from disk: to replay them, and to answer other brokers.

use std::collections::BTreeMap;

use quipu_metadata::quorum::ServingRecords;
use quipu_protocol::ids::{LoadId, LogId, LogRange, Offset};
use quipu_protocol::time::Instant;
use quipu_step::interface::Effect;
use quipu_step::step_context::StepContext;

/// The reads that are under way, each with its log and purpose.
#[derive(Debug, Default)]
pub(crate) struct Loads {
    next: u64,
    pub(crate) under_way: BTreeMap<LoadId, Load>,
}

/// A read that is under way.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Load {
    pub(crate) log: LogId,
    pub(crate) purpose: LoadPurpose,
    pub(crate) began: Instant,
}

/// The purpose of a read.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LoadPurpose {
    /// To replay the log up to this offset.
    Replay(Offset),
    /// To answer another broker's fetch of the metadata.
    Serve(ServingRecords),
    /// To answer a follower's fetch. The number names the answer that waits for the records from
    /// this offset on.
    Follower(u64, Offset),
    /// To continue the copy of this log, which ends at this offset, with records of its old log.
    OldRecords(LogId, Offset),
    /// To copy the log to another directory, in the move with this number.
    Move(u64),
    /// To find damage, from this offset on.
    Scrub(Offset),
}

impl Loads {
    /// Reads a range of a log.
    pub(crate) fn read(&mut self, step: &mut StepContext, range: LogRange, purpose: LoadPurpose) {
        self.next += 1;
        let load = LoadId(self.next);
        self.under_way.insert(load, Load { log: range.log, purpose, began: step.now.mono });
        step.emit(Effect::Load { load, range });
    }

    /// Ends a read, and returns it. Returns `None` if it was cancelled.
    pub(crate) fn take(&mut self, load: LoadId) -> Option<Load> {
        self.under_way.remove(&load)
    }

    /// Returns whether a read of the scrubber is under way.
    pub(crate) fn is_scrubbing(&self) -> bool {
        self.under_way.values().any(|load| matches!(load.purpose, LoadPurpose::Scrub(_)))
    }

    /// Returns when the oldest read that is under way began.
    pub(crate) fn oldest(&self) -> Option<Instant> {
        self.under_way.values().next().map(|load| load.began)
    }

    /// Returns the reads of some logs, each with the time at which it began.
    pub(crate) fn of_logs(&self, is_wanted: impl Fn(LogId) -> bool) -> Vec<(LoadId, Instant)> {
        let wanted = self.under_way.iter().filter(|(_, load)| is_wanted(load.log));
        wanted.map(|(id, load)| (*id, load.began)).collect()
    }
}
