//! Segments that have lost durable bytes before appends that the journal still has.
//!
//! Below the recovery point, replaying those appends gives the file its recorded length again, with
//! a hole that no start would read. So they are moved to a file of their own, and the segment stays
//! as short as it was found: recovery then takes its log offline. Above the recovery point, such a
//! hole shows that the journal has lost a frame.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;
use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::record::Batch;

use crate::disk::{Disk, DiskResult};
use crate::files::names::{self, FileKind};
use crate::files::recovery_point::RecoveryPoint;
use crate::files::truncated_tails::{self, FileRange};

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
    /// The bytes of each append beyond that length, with its first offset.
    appends: Vec<(Range<u64>, Offset)>,
}

struct Hole {
    from: u64,
    to: u64,
    /// The offset of the first batch after it.
    next: Offset,
}

impl ReplayedSegment {
    fn first_hole(&mut self) -> Option<Hole> {
        self.appends.sort_by_key(|(bytes, _)| bytes.start);
        let mut filled = self.length;

        for (bytes, next) in &self.appends {
            if bytes.start > filled {
                return Some(Hole { from: filled, to: bytes.start, next: *next });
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
                let base = Batch::peek(batches).map_or(segment.1, |(header, _)| header.base_offset);
                replayed.appends.push((*position..end, base));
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
        let recorded = self.recorded.get(&segment).copied().unwrap_or(0);

        self.replayed.get(&segment).map_or(recorded, |replayed| recorded.max(replayed.durable))
    }

    /// Returns whether an append above the recovery point was durable, and is missing.
    pub(crate) fn lacks_durable_append(&mut self) -> bool {
        self.replayed.iter_mut().any(|(segment, replayed)| {
            let lacking = self.recorded.get(segment).copied().unwrap_or(0)..replayed.durable;
            replayed.first_hole().is_some_and(|hole| lacking.contains(&hole.from))
        })
    }

    /// Truncates each segment at a hole below the recovery point, and keeps what follows. `dirs` are the
    /// directories of the logs. Returns false if the disk had no room for some of that.
    pub(crate) fn truncate<D: Disk>(
        self,
        disk: &D,
        dirs: &BTreeMap<LogId, String>,
    ) -> DiskResult<bool> {
        let mut are_all_kept = true;

        for ((log, base), mut replayed) in self.replayed {
            let recorded = self.recorded.get(&(log, base)).copied().unwrap_or(0);
            let Some(hole) = replayed.first_hole().filter(|hole| hole.from < recorded) else {
                continue;
            };

            let path = names::file(&dirs[&log], base, FileKind::Log);
            let file = disk.open(&path)?;

            let tail = truncated_tails::keep(
                disk,
                &dirs[&log],
                hole.next,
                &[FileRange { path, from: hole.to, to: None }],
                None,
            )?;
            are_all_kept &= tail.is_none_or(|tail| tail.file.is_some());

            disk.set_len(&file, hole.from)?;
            disk.sync(&[file], &[])?;
        }

        Ok(are_all_kept)
    }
}
