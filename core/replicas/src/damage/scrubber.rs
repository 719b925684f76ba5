//! The scrubber reads every replica in the background, so that damage is found while other replicas
//! can still repair it.
//!
//! It reads one piece at a time, as a follower's fetch does, and damage takes the same way
//! (`damaged_logs.rs`).

use std::ops::{Bound, Range};

use quipu_metadata::Metadata;
use quipu_protocol::ids::{LogId, LogRange, Offset};
use quipu_protocol::record::Batch;
use quipu_protocol::time::{Instant, Now, Timestamp};
use quipu_step::step_context::StepContext;
use quipu_storage::error::ReadError;
use quipu_storage::ops::{StateFile, StoreOp};

use crate::Replicas;
use crate::damage::damaged_logs;
use crate::events::Event;
use crate::log_loads::LoadPurpose;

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

/// The progress of the scrubber.
#[derive(Clone, Copy, Debug, Default)]
pub struct ScrubProgress {
    /// The bytes that this run has read.
    pub bytes: u64,
    /// About the bytes that the current pass has yet to read.
    pub bytes_left: u64,
    /// When a pass was last completed.
    pub completed: Option<Timestamp>,
}

/// Starts the scrubber, once the logs are open.
pub(crate) fn start(metadata: &Metadata, replicas: &mut Replicas, now: Instant) {
    let scrubber = &mut replicas.scrubber;
    let delay_ms = match scrubber.position.at {
        Some(_) => 0,
        None => metadata.config().scrub_interval_ms.min(FIRST_PASS_MS),
    };

    scrubber.paused_until = now.after_ms(delay_ms);
    scrubber.next.get_or_insert(scrubber.paused_until);
}

/// Begins the next read, if one is due.
pub(crate) fn wake(metadata: &Metadata, replicas: &mut Replicas, step: &mut StepContext) {
    let now = step.now.mono;
    if replicas.scrubber.next().is_none_or(|at| now < at) {
        return;
    }

    replicas.scrubber.next = None;
    replicas.scrubber.postponed.retain(|_, until| now < *until);
    if !metadata.is_ready() {
        return;
    }

    // A read of a disk that has failed never ends.
    replicas.scrubber.next = Some(now.after_ms(RETRY_MS));
    if replicas.loads.is_scrubbing() {
        return;
    }

    let range = next_urgent(replicas).or_else(|| next_of_pass(metadata, replicas, step));
    if let Some(range) = range {
        replicas.loads.read(step, range, LoadPurpose::Scrub(range.from));
    }
}

/// Handles the result of a read from an offset on. Any damage in it has been reported.
pub(crate) fn piece_read(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
    from: Offset,
    mut result: Result<Vec<Batch>, ReadError>,
) {
    let now = step.now.mono;
    let Some(replica) = replicas.partitions.get(&log) else { return };
    let segment_end = replica
        .log
        .segments()
        .bases_from(from + 1)
        .find(|base| *base > from)
        .unwrap_or(replica.log.end());

    let is_unread = result.as_ref().is_err_and(|error| !matches!(error, ReadError::Damaged(_)));
    let (to, bytes) = match &mut result {
        Ok(batches) => {
            damaged_logs::correct_epochs(replicas, step, log, batches);
            let bytes = batches.iter().map(Batch::size).sum::<usize>() as u64;
            (batches.last().map_or(segment_end, |last| last.header().next_offset()), bytes)
        }
        Err(ReadError::Damaged(_)) => (segment_end, 0),
        Err(_) if replicas.scrubber.failures < MAX_FAILURES => {
            return replicas.scrubber.failures += 1;
        }
        Err(error) => {
            step.warn(replica.line(format!(
                "{replica} cannot be read at offset {from}: {error}. Check the disk of this broker"
            )));
            (segment_end, 0)
        }
    };

    // An urgent log must be read completely, so only the pass skips a segment of it.
    let is_postponed = is_unread && replicas.scrubber.urgent.contains_key(&log);
    let scrubber = &mut replicas.scrubber;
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

/// Returns whether the rate is too low to read all logs within the interval.
pub(crate) fn is_too_slow(metadata: &Metadata, replicas: &Replicas) -> bool {
    let config = metadata.config();
    let bytes: u64 = replicas.partitions.iter().map(|(_, it)| it.log.segments().bytes()).sum();
    let seconds = (bytes / config.scrub_bytes_per_second) as i64;

    config.scrub_interval_ms > 0 && seconds > config.scrub_interval_ms / 1_000
}

fn next_urgent(replicas: &mut Replicas) -> Option<LogRange> {
    loop {
        let log = replicas.scrubber.first_urgent()?;
        let left = replicas.scrubber.urgent.remove(&log)?;

        if let Some(range) = readable(replicas, log, &left) {
            replicas.scrubber.urgent.insert(log, range.from..range.below);
            return Some(range);
        }
        if replicas.scrubber.first_urgent().is_none() {
            replicas.events.push_back(Event::HeartbeatDue);
        }
    }
}

/// Returns the next read of the pass, or says when to ask again.
fn next_of_pass(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
) -> Option<LogRange> {
    let now = step.now;
    let due = due_at(metadata, replicas, now);
    if due.is_none_or(|due| now.mono < due) {
        replicas.scrubber.next = due;
        return None;
    }

    let mut at = replicas.scrubber.position.at.take().or_else(|| {
        replicas.scrubber.position.began = Some(now.wall);
        whole_log(replicas, Bound::Unbounded)
    });
    let mut range = None;

    for _ in 0..metadata.bounds().logs_per_wake {
        let Some((log, left)) = &mut at else { break };

        range = readable(replicas, *log, left);
        if let Some(range) = range {
            *left = range.from..range.below;
            break;
        }
        at = whole_log(replicas, Bound::Excluded(*log));
    }

    if range.is_none() {
        replicas.scrubber.next = Some(now.mono.after_ms(1));
    }
    replicas.scrubber.position.at = at;
    store_position(replicas, step);
    range
}

fn due_at(metadata: &Metadata, replicas: &Replicas, now: Now) -> Option<Instant> {
    let interval_ms = Some(metadata.config().scrub_interval_ms).filter(|ms| *ms > 0)?;
    let position = &replicas.scrubber.position;

    // A pass that began in the future had a wrong clock.
    let last = position.began.filter(|began| position.at.is_none() && *began <= now.wall);
    let wait_ms = last.map_or(0, |began| (interval_ms - (now.wall.0 - began.0)).max(0));
    Some(now.mono.after_ms(wait_ms).max(replicas.scrubber.paused_until))
}

fn store_position(replicas: &mut Replicas, step: &mut StepContext) {
    let scrubber = &mut replicas.scrubber;

    if scrubber.position.at.is_none() {
        scrubber.position.completed = Some(step.now.wall);
    } else if step.now.mono < scrubber.store_at {
        return;
    }

    // A broker without records stays idle.
    if scrubber.bytes > 0 {
        let contents = postcard::to_stdvec(&scrubber.position).expect("plain values always encode");
        scrubber.store_at = step.now.mono.after_ms(STORE_MS);
        replicas
            .lanes
            .store(step, StoreOp::Remember(StateFile::ScrubPosition, Some(contents.into())));
    }
}

/// Returns the first log from a bound on, with the offsets that it has now.
fn whole_log(replicas: &Replicas, from: Bound<LogId>) -> Option<(LogId, Range<Offset>)> {
    let (log, replica) = replicas.partitions.range((from, Bound::Unbounded)).next()?;
    Some((*log, replica.log.start()..replica.log.flushed()))
}

/// Returns the next read of some offsets, unless they are gone or their log is being replaced.
fn readable(replicas: &Replicas, log: LogId, left: &Range<Offset>) -> Option<LogRange> {
    let replica = replicas.partitions.get(&log).filter(|_| replicas.seems_intact(log))?;
    let from = left.start.max(replica.log.start());
    let below = left.end.min(replica.log.flushed());

    (from < below).then_some(LogRange {
        log,
        from,
        below,
        max_bytes: PIECE_BYTES,
        at_least_one: true,
    })
}

impl Replicas {
    /// Has some offsets of a log read at once, to find damage in them.
    pub(crate) fn scrub_now(&mut self, now: Instant, log: LogId, offsets: Range<Offset>) {
        self.scrubber.check(now, log, offsets);
    }

    /// Returns the progress, in whole segments. This looks at every log that the pass has yet to read.
    pub fn scrub_progress(&self) -> ScrubProgress {
        let scrubber = &self.scrubber;
        let bytes_left = scrubber.position.at.as_ref().map_or(0, |(at, left)| {
            let rest = self.partitions.range(*at..);
            rest.map(|(log, it)| {
                let segments = it.log.segments();
                let begun = segments
                    .bases_from(Offset(0))
                    .take_while(|base| log == at && *base <= left.start);

                begun.last().map_or_else(|| segments.bytes(), |base| segments.bytes_from(base))
            })
            .sum()
        });

        ScrubProgress { bytes: scrubber.bytes, bytes_left, completed: scrubber.position.completed }
    }
}
