//! The scrubber reads every replica in the background, so that damage is found while other replicas
//! can still repair it.
//!
//! It reads one piece at a time, as a follower's fetch does, and damage takes the same way
//! (`damaged_logs.rs`).

use std::ops::{Bound, Range};

use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::log_line::Subject;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::damaged_logs;
use crate::broker::partitions::log_loads::LoadPurpose;
use crate::broker::partitions::logs::Logs;
use crate::broker::partitions::scrub_state::ScrubProgress;
use crate::broker::parts::Parts;
use crate::broker::step_context::StepContext;
use crate::ids::{LogId, LogRange, Offset};
use crate::record::Batch;
use crate::storage::error::ReadError;
use crate::storage::ops::{StateFile, StoreOp};
use crate::time::{Instant, Now};

/// The bytes of one read.
const PIECE_BYTES: usize = 512 << 10;
/// What a read counts at least, for its seek.
const MIN_READ_BYTES: u64 = 4 << 10;
/// The time from a start to a new pass, at most, in milliseconds. A broker has other work then.
const FIRST_PASS_MS: i64 = 60_000;
/// How often the position is stored, in milliseconds.
const STORE_MS: i64 = 2_000;
/// The pause after a failed read, in milliseconds.
const RETRY_MS: i64 = 1_000;
/// A pass skips a segment after so many failed reads.
const MAX_FAILURES: u32 = 10;
/// A log that must be read completely then lets the others go first, for so many milliseconds.
const POSTPONE_MS: i64 = 30_000;

/// Starts the scrubber, once the logs are open.
pub(crate) fn start(metadata: &Metadata, logs: &mut Logs, now: Instant) {
    let scrubber = &mut logs.scrubber;
    let delay_ms = match scrubber.position.at {
        Some(_) => 0,
        None => metadata.config().scrub_interval_ms.min(FIRST_PASS_MS),
    };

    scrubber.paused_until = now.after_ms(delay_ms);
    scrubber.next.get_or_insert(scrubber.paused_until);
}

/// Begins the next read, if one is due.
pub(crate) fn wake(parts: &mut Parts, step: &mut StepContext) {
    let Parts { metadata, lifecycle, logs, loads, .. } = parts;
    let now = step.now.mono;
    if logs.scrubber.next().is_none_or(|at| now < at) {
        return;
    }

    logs.scrubber.next = None;
    logs.scrubber.postponed.retain(|_, until| now < *until);
    if !logs.is_ready() {
        return;
    }

    // A read of a disk that has failed never ends.
    logs.scrubber.next = Some(now.after_ms(RETRY_MS));
    if loads.is_scrubbing() {
        return;
    }

    let range = next_urgent(lifecycle, logs, now).or_else(|| next_of_pass(metadata, logs, step));
    if let Some(range) = range {
        loads.read(step, range, LoadPurpose::Scrub(range.from));
    }
}

/// Handles the result of a read from an offset on. Any damage in it has been reported.
pub(crate) fn piece_read(
    parts: &mut Parts,
    step: &mut StepContext,
    log: LogId,
    from: Offset,
    mut result: Result<Vec<Batch>, ReadError>,
) {
    let Parts { metadata, lifecycle, logs, .. } = parts;
    let now = step.now.mono;
    let Some(replica) = logs.partitions.get(&log) else { return };
    let segment_end = replica
        .log
        .segments()
        .bases_from(from + 1)
        .find(|base| *base > from)
        .unwrap_or(replica.log.end());

    let is_unread = result.as_ref().is_err_and(|error| !matches!(error, ReadError::Damaged(_)));
    let (to, bytes) = match &mut result {
        Ok(batches) => {
            damaged_logs::correct_epochs(lifecycle, logs, step, log, batches);
            let bytes = batches.iter().map(Batch::size).sum::<usize>() as u64;
            (batches.last().map_or(segment_end, |last| last.header().next_offset()), bytes)
        }
        Err(ReadError::Damaged(_)) => (segment_end, 0),
        Err(_) if logs.scrubber.failures < MAX_FAILURES => return logs.scrubber.failures += 1,
        Err(error) => {
            step.warn(Subject::replica(replica).line(format!(
                "{}-{} cannot be read at offset {from}: {error}. Check the disk of this broker",
                replica.topic, log.partition
            )));
            (segment_end, 0)
        }
    };

    // A replica that is to stay must be read completely, so only the pass skips a segment of it.
    let is_postponed = is_unread && logs.scrubber.staying.contains_key(&log);
    let scrubber = &mut logs.scrubber;
    let of_pass = scrubber.position.at.as_mut().filter(|(at, _)| *at == log).map(|(_, left)| left);
    let urgent = scrubber.urgent.get_mut(&log).filter(|_| !is_postponed);

    for left in of_pass.into_iter().chain(urgent).filter(|left| left.start == from) {
        left.start = to;
    }
    if is_postponed {
        scrubber.postponed.insert(log, now.after_ms(POSTPONE_MS));
    }

    let pause_ms =
        (bytes.max(MIN_READ_BYTES) * 1_000).div_ceil(metadata.config().scrub_bytes_per_second);
    scrubber.paused_until = scrubber.paused_until.max(now.after_ms(pause_ms as i64));
    scrubber.next = Some(scrubber.first_urgent().map_or(scrubber.paused_until, |_| now));
    scrubber.failures = 0;
    scrubber.bytes += bytes;
}

/// Returns the progress, in whole segments. This looks at every log that the pass has yet to read.
pub(crate) fn progress(logs: &Logs) -> ScrubProgress {
    let scrubber = &logs.scrubber;
    let bytes_left = scrubber.position.at.as_ref().map_or(0, |(at, left)| {
        let rest = logs.partitions.range(*at..).filter(|(log, _)| **log != LogId::METADATA);
        rest.map(|(log, it)| {
            let segments = it.log.segments();
            let begun =
                segments.bases_from(Offset(0)).take_while(|base| log == at && *base <= left.start);

            begun.last().map_or_else(|| segments.bytes(), |base| segments.bytes_from(base))
        })
        .sum()
    });

    ScrubProgress { bytes: scrubber.bytes, bytes_left, completed: scrubber.position.completed }
}

/// Returns whether the rate is too low to read all logs within the interval.
pub(crate) fn is_too_slow(metadata: &Metadata, logs: &Logs) -> bool {
    let config = metadata.config();
    let bytes: u64 = logs.partitions.iter().map(|(_, it)| it.log.segments().bytes()).sum();
    let seconds = (bytes / config.scrub_bytes_per_second) as i64;

    config.scrub_interval_ms > 0 && seconds > config.scrub_interval_ms / 1_000
}

fn next_urgent(lifecycle: &mut Lifecycle, logs: &mut Logs, now: Instant) -> Option<LogRange> {
    loop {
        let log = logs.scrubber.first_urgent()?;
        let left = logs.scrubber.urgent.remove(&log)?;

        if let Some(range) = readable(logs, log, &left) {
            logs.scrubber.urgent.insert(log, range.from..range.below);
            return Some(range);
        }
        if logs.scrubber.first_urgent().is_none() {
            lifecycle.beat_at(now);
        }
    }
}

/// Returns the next read of the pass, or says when to ask again.
fn next_of_pass(metadata: &Metadata, logs: &mut Logs, step: &mut StepContext) -> Option<LogRange> {
    let now = step.now;
    let due = due_at(metadata, logs, now);
    if due.is_none_or(|due| now.mono < due) {
        logs.scrubber.next = due;
        return None;
    }

    let mut at = logs.scrubber.position.at.take().or_else(|| {
        logs.scrubber.position.began = Some(now.wall);
        whole_log(logs, Bound::Unbounded)
    });
    let mut range = None;

    for _ in 0..metadata.bounds().logs_per_wake {
        let Some((log, left)) = &mut at else { break };

        range = readable(logs, *log, left);
        if let Some(range) = range {
            *left = range.from..range.below;
            break;
        }
        at = whole_log(logs, Bound::Excluded(*log));
    }

    if range.is_none() {
        logs.scrubber.next = Some(now.mono.after_ms(1));
    }
    logs.scrubber.position.at = at;
    store_position(logs, step);
    range
}

fn due_at(metadata: &Metadata, logs: &Logs, now: Now) -> Option<Instant> {
    let interval_ms = Some(metadata.config().scrub_interval_ms).filter(|ms| *ms > 0)?;
    let position = &logs.scrubber.position;

    // A pass that began in the future had a wrong clock.
    let last = position.began.filter(|began| position.at.is_none() && *began <= now.wall);
    let wait_ms = last.map_or(0, |began| (interval_ms - (now.wall.0 - began.0)).max(0));
    Some(now.mono.after_ms(wait_ms).max(logs.scrubber.paused_until))
}

fn store_position(logs: &mut Logs, step: &mut StepContext) {
    let scrubber = &mut logs.scrubber;

    if scrubber.position.at.is_none() {
        scrubber.position.completed = Some(step.now.wall);
    } else if step.now.mono < scrubber.store_at {
        return;
    }

    // A broker without records stays idle.
    if scrubber.bytes > 0 {
        let contents = postcard::to_stdvec(&scrubber.position).expect("plain values always encode");
        scrubber.store_at = step.now.mono.after_ms(STORE_MS);
        logs.lanes.store(step, StoreOp::Remember(StateFile::ScrubPosition, Some(contents.into())));
    }
}

/// Returns the first log from a bound on, with the offsets that it has now.
fn whole_log(logs: &Logs, from: Bound<LogId>) -> Option<(LogId, Range<Offset>)> {
    let (log, replica) = logs.partitions.range((from, Bound::Unbounded)).next()?;
    Some((*log, replica.log.start()..replica.log.flushed()))
}

/// Returns the next read of some offsets, unless they are gone or their log is being replaced.
fn readable(logs: &Logs, log: LogId, left: &Range<Offset>) -> Option<LogRange> {
    let replica = logs.partitions.get(&log).filter(|_| logs.seems_intact(log))?;
    let from = left.start.max(replica.log.start());
    let below = left.end.min(replica.log.flushed());

    // Every start reads the metadata log.
    (from < below && log != LogId::METADATA).then_some(LogRange {
        log,
        from,
        below,
        max_bytes: PIECE_BYTES,
        at_least_one: true,
    })
}
