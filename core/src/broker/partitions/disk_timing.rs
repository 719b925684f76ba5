//! Timing the disk. A disk that completes nothing for `quipu.disk.timeout.ms` is stalled.
//!
//! The stall ends once the disk has written a checkpoint in less than that time. A disk that needs
//! longer for every sync therefore stays stalled, and its broker does not leave and join the
//! cluster with each of them.

use std::time::Duration;

use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::lane::Completion;
use crate::broker::partitions::log_loads::Loads;
use crate::broker::partitions::logs::Logs;
use crate::broker::replication::state::Replication;
use crate::broker::step_context::StepContext;

use crate::time::Instant;

/// Returns since when the disk owes a result: of the round of writes under way, or of the
/// oldest read.
pub(crate) fn disk_busy_since(logs: &Logs, loads: &Loads) -> Option<Instant> {
    [logs.lanes.busy_since(), loads.oldest()].into_iter().flatten().min()
}

/// Returns for how long the disk has owed a result.
pub(crate) fn disk_busy_for(logs: &Logs, loads: &Loads, now: Instant) -> Duration {
    disk_busy_since(logs, loads).map_or(Duration::ZERO, |since| now.since(since))
}

/// Returns whether an operation is overdue right now.
pub(crate) fn disk_hangs(metadata: &Metadata, logs: &Logs, loads: &Loads, now: Instant) -> bool {
    disk_busy_for(logs, loads, now) >= metadata.config().disk_timeout
}

/// Returns by how much this broker's own disk may have delayed its followers.
pub(crate) fn disk_delay(logs: &Logs, loads: &Loads, now: Instant) -> Duration {
    disk_busy_for(logs, loads, now) + logs.stall.slowest(now)
}

/// Returns when the disk counts as stalled, unless it completes something first.
pub(crate) fn disk_stalls_at(metadata: &Metadata, logs: &Logs, loads: &Loads) -> Option<Instant> {
    let since =
        disk_busy_since(logs, loads).filter(|_| !logs.stall.is_stalled() && !logs.is_dead())?;
    Some(since + metadata.config().disk_timeout)
}

/// Ends the stall if the checkpoint that tests it has been quick.
pub(crate) fn test_ended(
    metadata: &Metadata,
    logs: &mut Logs,
    loads: &Loads,
    step: &mut StepContext,
) {
    let now = step.now.mono;

    if let Some(sent_at) = logs.stall.test.take()
        && now.since(sent_at) < metadata.config().disk_timeout
        && !disk_hangs(metadata, logs, loads, now)
    {
        end_stall(logs, step);
    }
}

/// Notes that the disk has completed a round of writes or a read that began at `began`.
pub(crate) fn disk_responded(
    metadata: &Metadata,
    logs: &mut Logs,
    loads: &Loads,
    replication: &mut Replication,
    step: &mut StepContext,
    began: Instant,
) {
    let now = step.now.mono;
    let took = now.since(began);
    if took >= logs.stall.slowest(now) {
        logs.stall.slowest = took;
        logs.stall.slowest_until = now + metadata.config().cluster.lag_max;
    }

    // The answers of leaders were dropped meanwhile. They still are, while another operation is
    // overdue.
    if took >= metadata.config().disk_timeout && !disk_hangs(metadata, logs, loads, now) {
        replication.asking.values_mut().for_each(|asking| asking.disconnected());
    }
}

/// Tests a stalled disk that owes nothing overdue any more, unless a test is under way.
#[inline]
pub(crate) fn test_stalled_disk(
    metadata: &Metadata,
    logs: &mut Logs,
    loads: &Loads,
    step: &mut StepContext,
) {
    let now = step.now.mono;
    if !logs.stall.is_stalled()
        || logs.stall.test.is_some()
        || disk_hangs(metadata, logs, loads, now)
    {
        return;
    }

    // A broker that is starting or stopping serves nothing, and writes no checkpoints of its
    // own accord.
    if !logs.is_ready() {
        return end_stall(logs, step);
    }
    logs.lanes.checkpoint(step, Completion::StallTest);
    logs.stall.test = Some(now);
}

fn end_stall(logs: &mut Logs, step: &mut StepContext) {
    let Some(since) = logs.stall.since.take() else { return };
    let stalled_ms = step.now.mono.since(since).as_millis();
    step.info(match logs.dirs.are_several() {
        true => format!("the stall is over after {stalled_ms} ms: all disks that are online work"),
        false => format!("the disk works again; it was stalled for {stalled_ms} ms"),
    });
}
