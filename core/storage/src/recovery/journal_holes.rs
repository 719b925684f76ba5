//! Segments that have lost bytes below the recovery point, before appends that the journal still
//! has.
//!
//! Replaying those appends gives the file its recorded length again, with a hole that no start
//! would read. So they are moved to a file of their own, and the segment stays as short as it was
//! found: recovery then takes its log offline.

use std::collections::BTreeMap;

use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::record::Batch;

use crate::disk::{Disk, DiskResult};
use crate::files::names::{self, FileKind};
use crate::files::recovery_point::RecoveryPoint;
use crate::files::truncated_tails::{self, FileRange};

/// The holes that a replay of the journal has left, by log and segment.
pub(crate) struct Holes {
    /// The bytes that the recovery point guarantees.
    recorded: BTreeMap<(LogId, Offset), u64>,
    found: BTreeMap<(LogId, Offset), Hole>,
}

struct Hole {
    from: u64,
    to: u64,
    /// The offset of the first batch after it.
    next: Offset,
}

impl Holes {
    pub(crate) fn below(point: &RecoveryPoint) -> Holes {
        let mut recorded = BTreeMap::new();
        for log in &point.logs {
            recorded.extend(log.segments.iter().map(|s| ((log.log, s.span.base), s.span.bytes)));
        }

        Holes { recorded, found: BTreeMap::new() }
    }

    /// Notes that batches are about to be written at a position of a segment whose file has this
    /// length.
    pub(crate) fn check(
        &mut self,
        segment: (LogId, Offset),
        length: u64,
        position: u64,
        batches: &[u8],
    ) {
        let is_short = self.recorded.get(&segment).is_some_and(|recorded| length < *recorded);

        if is_short && position > length {
            let next = Batch::peek(batches).map_or(segment.1, |(header, _)| header.base_offset);
            self.found.entry(segment).or_insert(Hole { from: length, to: position, next });
        }
    }

    /// Truncates each segment where its hole begins, and keeps what follows. `dirs` are the
    /// directories of the logs. Returns false if the disk had no room for some of that.
    pub(crate) fn truncate<D: Disk>(
        self,
        disk: &D,
        dirs: &BTreeMap<LogId, String>,
    ) -> DiskResult<bool> {
        let mut are_all_kept = true;

        for ((log, base), hole) in self.found {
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
