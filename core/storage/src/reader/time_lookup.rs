//! Finding records by timestamp: the indexes narrow the search, and the batches decide.

use std::sync::RwLock;

use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::record::iter::RecordError;
use quipu_protocol::record::{Batch, search};
use quipu_protocol::time::Timestamp;

use crate::disk::Disk;
use crate::error::ReadError;
use crate::files::names::FileKind;
use crate::locks::read;
use crate::ops::{Found, Lookup};
use crate::reader::batches::{Reader, view_at};
use crate::segment::batch_scanner::{BatchScanner, ScannedBatch};
use crate::segment::log_state::{LogState, SegmentView, read_error};

/// The number of bytes read at once.
const CHUNK: usize = 16 << 10;

/// A batch, identified by its last offset.
struct TimedBatch {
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
                .shared
                .log(log)
                .ok_or_else(|| ReadError::Gone(format!("{log:?} is not here")))?;
            let before = generations(&state);
            let answer = match what {
                Lookup::AtOrAfter(time) => self.at_or_after(&state, log, time, below),
                Lookup::MaxTimestamp => self.max_timestamp(&state, log, below),
            };

            // If the log was truncated or trimmed meanwhile, search again.
            match answer {
                Err(ReadError::Io(e)) => return Err(ReadError::Io(e)),
                answer if has_generations(&state, &before) => return answer,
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
            let known_older = self.with_indexes(state, view, |i| i.older_than(time))?;
            let from = known_older.unwrap_or(view.span.base).max(start);
            let mut scanner = self.scanner_at(state, view, from, CHUNK)?;

            while let Some(step) = next(&mut scanner, view, from)? {
                if step.header.last_offset() >= below {
                    return Ok(None);
                }
                if step.header.max_timestamp < time || step.header.last_offset() < start {
                    continue;
                }

                let batch = step.batch.as_ref().expect("a scanner over whole batches");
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
            let Some(spot) = self.peak(state, view, whole, below)? else { continue };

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
        view: &SegmentView,
        start: Offset,
    ) -> Result<(Offset, Option<Found>), ReadError> {
        if view.span.base == start || view.span.bytes == 0 {
            return Ok((start, None));
        }

        let mut scanner = self.scanner_at(state, view, start, CHUNK)?;
        while let Some(step) = scanner.next_header().map_err(|s| read_error(view, start, s))? {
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
        view: &SegmentView,
        start: Offset,
        below: Offset,
    ) -> Result<Option<TimedBatch>, ReadError> {
        let known = self.with_indexes(state, view, |i| i.peak_below(below))?;
        let mut best =
            known.filter(|(_, at)| *at >= start).map(|(time, last)| TimedBatch { time, last });
        if best.as_ref().is_some_and(|b| b.time == view.span.max_timestamp) {
            return Ok(best);
        }

        let from = best.as_ref().map_or(start, |b| b.last).max(view.span.base);
        let mut scanner = self.scanner_at(state, view, from, CHUNK)?;
        while let Some(step) = scanner.next_header().map_err(|s| read_error(view, from, s))? {
            let last = step.header.last_offset();
            let time = step.header.max_timestamp;
            if last >= below {
                break;
            }

            if last >= start && time.0 >= 0 && best.as_ref().is_none_or(|b| time > b.time) {
                best = Some(TimedBatch { time, last });
            }
        }

        Ok(best.filter(|b| b.time.0 >= 0))
    }

    /// Searches the batch that ends with the offset `last`.
    fn in_batch(
        &self,
        state: &RwLock<LogState>,
        view: &SegmentView,
        last: Offset,
        find: impl Fn(&Batch) -> Result<Option<(Offset, Timestamp)>, RecordError>,
    ) -> Result<Option<Found>, ReadError> {
        let mut scanner = self.scanner_at(state, view, last, CHUNK)?;
        while let Some(step) = next(&mut scanner, view, last)? {
            if step.header.last_offset() < last {
                continue;
            }
            let batch = step.batch.as_ref().expect("a scanner over whole batches");
            let found = find(batch).map_err(|e| unreadable(view, &step, &e))?;
            return Ok(found.map(|found| answer(found, batch)));
        }

        Ok(None)
    }
}

fn next<D: Disk>(
    scanner: &mut BatchScanner<'_, D>,
    view: &SegmentView,
    from: Offset,
) -> Result<Option<ScannedBatch>, ReadError> {
    scanner.next().map_err(|s| read_error(view, from, s))
}

/// Returns the log start offset and the segments of a log.
fn views(state: &RwLock<LogState>, log: LogId) -> Result<(Offset, Vec<SegmentView>), ReadError> {
    let start = read(state).start;
    view_at(state, log, start)?;
    let state = read(state);
    Ok((state.start, (0..state.segments.len()).map(|i| state.view(log, i)).collect()))
}

fn answer(found: (Offset, Timestamp), batch: &Batch) -> Found {
    Found { offset: found.0, timestamp: found.1, epoch: batch.header().leader_epoch }
}

fn unreadable(view: &SegmentView, step: &ScannedBatch, e: &RecordError) -> ReadError {
    let path = view.path(FileKind::Log);
    let at = step.position;
    ReadError::Damaged(format!("{path}, byte {at} (offset {}): {e}", step.header.base_offset))
}

fn generations(state: &RwLock<LogState>) -> (Offset, Vec<(Offset, u64)>) {
    let state = read(state);
    (state.start, state.segments.iter().map(|s| (s.span.base, s.generation)).collect())
}

/// Returns true if the log still has all earlier segments, perhaps with more after them.
fn has_generations(state: &RwLock<LogState>, before: &(Offset, Vec<(Offset, u64)>)) -> bool {
    let now = generations(state);
    now.0 == before.0 && now.1.starts_with(&before.1)
}
