//! Finding records by timestamp: the indexes narrow the search, and the batches decide.

use std::sync::RwLock;

use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::record::iter::RecordError;
use quipu_protocol::record::{Batch, search};
use quipu_protocol::time::Timestamp;

use crate::batch_walk::{Step, Walk};
use crate::disk::Disk;
use crate::error::ReadError;
use crate::names::FileKind;
use crate::ops::{Found, Lookup};
use crate::reader::{Reader, view_at};
use crate::shared_state::{LogState, View, read, stumbled};

/// The number of bytes read at once.
const CHUNK: usize = 16 << 10;

/// A batch, identified by its last offset.
struct Spot {
    time: Timestamp,
    last: Offset,
}

impl<D: Disk> Reader<D> {
    /// Searches a log by timestamp. It considers records from the log start offset on, in batches
    /// that end below `below` (Kafka: `UnifiedLog.fetchOffsetByTimestamp`). Returns `None` if there
    /// is no such record.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub fn look(
        &self,
        log: LogId,
        what: Lookup,
        below: Offset,
    ) -> Result<Option<Found>, ReadError> {
        let mut last_error = None;
        for _ in 0..3 {
            let state = self
                .shelf
                .log(log)
                .ok_or_else(|| ReadError::Gone(format!("{log:?} is not here")))?;
            let shape = shape(&state);
            let answer = match what {
                Lookup::AtOrAfter(time) => self.at_or_after(&state, log, time, below),
                Lookup::MaxTimestamp => self.max_timestamp(&state, log, below),
            };
            // If the log was truncated or trimmed meanwhile, search again.
            match answer {
                Err(ReadError::Io(e)) => return Err(ReadError::Io(e)),
                answer if shape_still(&state, &shape) => return answer,
                Err(e) => last_error = Some(e),
                Ok(_) => {}
            }
        }
        Err(last_error
            .unwrap_or_else(|| ReadError::Gone(format!("{log:?} changes too fast to be read"))))
    }

    fn at_or_after(
        &self,
        state: &RwLock<LogState>,
        log: LogId,
        time: Timestamp,
        below: Offset,
    ) -> Result<Option<Found>, ReadError> {
        let (start, views) = views(state, log)?;
        for view in views.iter().filter(|v| v.span.max_timestamp >= time && v.span.base < below) {
            let known_older = self.shelf_older_than(state, view, time)?;
            let from = known_older.map_or(view.span.base, |o| o).max(start);
            let mut walk = self.walk_to(state, view, from, CHUNK)?;
            while let Some(step) = next(&mut walk, view, from)? {
                if step.header.last_offset() >= below {
                    return Ok(None);
                }
                if step.header.max_timestamp < time || step.header.last_offset() < start {
                    continue;
                }
                let batch = step.batch.as_ref().expect("a walk over whole batches");
                let found = search::first_at_or_after(batch, time, start);
                if let Some(found) = found.map_err(|e| unreadable(view, &step, &e))? {
                    return Ok(Some(answer(found, batch)));
                }
            }
        }
        Ok(None)
    }

    fn max_timestamp(
        &self,
        state: &RwLock<LogState>,
        log: LogId,
        below: Offset,
    ) -> Result<Option<Found>, ReadError> {
        let (start, views) = views(state, log)?;
        // The first records of this batch may have been deleted. Its header and the indexes still
        // include their timestamps, so the remaining records are searched separately.
        let (whole, rest) = self.rest_of_batch(state, &views[0], start)?;
        let mut best = rest.filter(|_| whole <= below);
        for view in views.iter().filter(|v| v.span.base < below) {
            let known = best.map_or(Timestamp(-1), |found| found.timestamp);
            if view.span.max_timestamp <= known {
                continue;
            }
            let Some(spot) = self.peak(state, view, (whole, below))? else { continue };
            if spot.time > known {
                best = self.in_batch(state, view, spot.last, search::of_max_timestamp)?.or(best);
            }
        }
        Ok(best)
    }

    /// Handles a log that starts inside a batch. Returns the offset where the next batch begins,
    /// and the first of the remaining records with the largest timestamp. If the log starts with a
    /// whole batch, it returns only the log start offset.
    fn rest_of_batch(
        &self,
        state: &RwLock<LogState>,
        view: &View,
        start: Offset,
    ) -> Result<(Offset, Option<Found>), ReadError> {
        if view.span.base == start || view.span.bytes == 0 {
            return Ok((start, None));
        }
        let mut walk = self.walk_to(state, view, start, CHUNK)?;
        while let Some(step) = walk.next_header().map_err(|s| stumbled(view, start, s))? {
            let header = step.header;
            if header.last_offset() < start {
                continue;
            }
            if header.base_offset >= start {
                break;
            }
            let rest = |batch: &Batch| search::of_max_timestamp_from(batch, start);
            let found = self.in_batch(state, view, header.last_offset(), rest)?;
            return Ok((header.next_offset(), found));
        }
        Ok((start, None))
    }

    /// Returns the first batch with the largest timestamp in a segment, among those between the two
    /// offsets.
    fn peak(
        &self,
        state: &RwLock<LogState>,
        view: &View,
        bounds: (Offset, Offset),
    ) -> Result<Option<Spot>, ReadError> {
        let (start, below) = bounds;
        let known = self.with_indexes(state, view, |i| i.peak_below(below))?;
        let mut best = known.filter(|(_, at)| *at >= start).map(|(time, last)| Spot { time, last });
        if best.as_ref().is_some_and(|b| b.time == view.span.max_timestamp) {
            return Ok(best);
        }
        let from = best.as_ref().map_or(start, |b| b.last).max(view.span.base);
        let mut walk = self.walk_to(state, view, from, CHUNK)?;
        while let Some(step) = walk.next_header().map_err(|s| stumbled(view, from, s))? {
            let last = step.header.last_offset();
            let time = step.header.max_timestamp;
            if last >= below {
                break;
            }
            if last >= start && time.0 >= 0 && best.as_ref().is_none_or(|b| time > b.time) {
                best = Some(Spot { time, last });
            }
        }
        Ok(best.filter(|b| b.time.0 >= 0))
    }

    /// Searches the batch that ends with the offset `last`.
    fn in_batch(
        &self,
        state: &RwLock<LogState>,
        view: &View,
        last: Offset,
        find: impl Fn(&Batch) -> Result<Option<(Offset, Timestamp)>, RecordError>,
    ) -> Result<Option<Found>, ReadError> {
        let mut walk = self.walk_to(state, view, last, CHUNK)?;
        while let Some(step) = next(&mut walk, view, last)? {
            if step.header.last_offset() < last {
                continue;
            }
            let batch = step.batch.as_ref().expect("a walk over whole batches");
            let found = find(batch).map_err(|e| unreadable(view, &step, &e))?;
            return Ok(found.map(|found| answer(found, batch)));
        }
        Ok(None)
    }

    fn shelf_older_than(
        &self,
        state: &RwLock<LogState>,
        view: &View,
        time: Timestamp,
    ) -> Result<Option<Offset>, ReadError> {
        self.with_indexes(state, view, |i| i.older_than(time))
    }
}

fn next<D: Disk>(
    walk: &mut Walk<'_, D>,
    view: &View,
    from: Offset,
) -> Result<Option<Step>, ReadError> {
    walk.next().map_err(|s| stumbled(view, from, s))
}

/// Returns the log start offset and the segments of a log.
fn views(state: &RwLock<LogState>, log: LogId) -> Result<(Offset, Vec<View>), ReadError> {
    let start = read(state).start;
    view_at(state, log, start)?;
    let state = read(state);
    Ok((state.start, (0..state.segments.len()).map(|i| state.view(log, i)).collect()))
}

fn answer(found: (Offset, Timestamp), batch: &Batch) -> Found {
    Found { offset: found.0, timestamp: found.1, epoch: batch.header().leader_epoch }
}

fn unreadable(view: &View, step: &Step, e: &RecordError) -> ReadError {
    let path = view.path(FileKind::Log);
    let at = step.position;
    ReadError::Damaged(format!("{path}, byte {at} (offset {}): {e}", step.header.base_offset))
}

fn shape(state: &RwLock<LogState>) -> (Offset, Vec<(Offset, u64)>) {
    let state = read(state);
    (state.start, state.segments.iter().map(|s| (s.span.base, s.birth)).collect())
}

/// Returns true if the log still has all earlier segments, perhaps with more after them.
fn shape_still(state: &RwLock<LogState>, before: &(Offset, Vec<(Offset, u64)>)) -> bool {
    let now = shape(state);
    now.0 == before.0 && now.1.starts_with(&before.1)
}
