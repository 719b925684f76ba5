//! Segments that have lost durable bytes before appends that the journal still has.
//!
//! Below the recovery point, replaying those appends gives the file its recorded length again, with
//! a hole that no start would read. So they go to a file of their own instead, and the segment stays
//! as short as it was found: recovery then takes its log offline. Above the recovery point, such a
//! hole shows that the journal has lost a frame.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;
use quipu_protocol::ids::{LogId, Offset};

use crate::files::recovery_point::RecoveryPoint;

/// A log, and the base offset of one of its segments.
pub(crate) type Segment = (LogId, Offset);

/// Batches from a journal, each with its position in one segment.
pub(crate) type Appends = Vec<(u64, Bytes)>;

/// What a replay of the journal must fill, and what it has filled.
pub(crate) struct Holes {
    /// The bytes that the recovery point guarantees.
    recorded: BTreeMap<Segment, u64>,
    replayed: BTreeMap<Segment, ReplayedSegment>,
}

struct ReplayedSegment {
    /// The length of the file before the replay.
    length: u64,
    /// The bytes that were durable according to the journal.
    durable: u64,
    /// The bytes of each append beyond that length.
    appends: Vec<Range<u64>>,
}

impl ReplayedSegment {
    fn first_hole(&mut self) -> Option<u64> {
        self.appends.sort_by_key(|bytes| bytes.start);
        let mut filled = self.length;

        for bytes in &self.appends {
            if bytes.start > filled {
                return Some(filled);
            }
            filled = filled.max(bytes.end);
        }
        None
    }
}

impl Holes {
    /// Begins with a recovery point, whose entries say nothing about the logs that were `removed` since.
    pub(crate) fn below(point: &RecoveryPoint, removed: &BTreeSet<LogId>) -> Holes {
        let mut recorded = BTreeMap::new();
        for log in point.logs.iter().filter(|log| !removed.contains(&log.log)) {
            recorded.extend(log.segments.iter().map(|s| ((log.log, s.span.base), s.span.bytes)));
        }

        Holes { recorded, replayed: BTreeMap::new() }
    }

    /// Notes appends that are about to be written to a segment whose file has this length.
    pub(crate) fn note(&mut self, segment: Segment, length: u64, appends: &Appends) {
        let first = ReplayedSegment { length, durable: 0, appends: Vec::new() };
        let replayed = self.replayed.entry(segment).or_insert(first);

        for (position, batches) in appends {
            let end = position + batches.len() as u64;
            if end > replayed.length {
                replayed.appends.push(*position..end);
            }
        }
    }

    /// Notes that these appends were durable, with all before them.
    pub(crate) fn note_durable(&mut self, segment: Segment, appends: &Appends) {
        let ends = appends.iter().map(|(position, batches)| position + batches.len() as u64);

        if let Some(replayed) = self.replayed.get_mut(&segment) {
            replayed.durable = ends.fold(replayed.durable, u64::max);
        }
    }

    /// Returns the bytes of a segment that were durable, according to the recovery point or the journal.
    pub(crate) fn durable_bytes(&self, segment: Segment) -> u64 {
        let recorded = self.recorded_bytes(segment);

        self.replayed.get(&segment).map_or(recorded, |replayed| recorded.max(replayed.durable))
    }

    /// Returns whether an append above the recovery point was durable, and is missing.
    pub(crate) fn lacks_durable_append(&mut self) -> bool {
        self.replayed.iter_mut().any(|(segment, replayed)| {
            let lacking = self.recorded.get(segment).copied().unwrap_or(0)..replayed.durable;
            replayed.first_hole().is_some_and(|hole| lacking.contains(&hole))
        })
    }

    /// Returns whether a segment was found shorter than the recovery point guarantees.
    pub(crate) fn is_short(&self, segment: Segment) -> bool {
        self.replayed.get(&segment).is_some_and(|it| it.length < self.recorded_bytes(segment))
    }

    /// Returns the first position below the recovery point that neither a segment nor the journal has,
    /// if appends follow it.
    pub(crate) fn below_recovery_point(&mut self, segment: Segment) -> Option<u64> {
        let recorded = self.recorded_bytes(segment);

        self.replayed.get_mut(&segment)?.first_hole().filter(|hole| *hole < recorded)
    }

    fn recorded_bytes(&self, segment: Segment) -> u64 {
        self.recorded.get(&segment).copied().unwrap_or(0)
    }
}
