//! The controlled shutdown: other brokers take over the partitions, then the clean checkpoint is
//! written.

use crate::broker::interface::Effect;
use crate::broker::lifecycle::heartbeats;
use crate::broker::lifecycle::phase::Phase;
use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::metadata_log;
use crate::broker::metadata_log::driver::drive_quorum;
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::partitions::moves;
use crate::broker::parts::Parts;
use crate::broker::step_context::StepContext;
use crate::quorum::Quorum;

/// How long a shutdown waits until other brokers lead the partitions that this one led, in
/// milliseconds. Docker kills a container after 10 s, and the disk needs some of that time.
const HANDOVER_MS: i64 = 7_000;

/// Stops without waiting for other brokers.
pub(crate) fn stop_at_once(parts: &mut Parts, step: &mut StepContext) {
    parts.lifecycle.leave();
    if !parts.metadata.is_alone() {
        drive_quorum(parts, step, |quorum, now, _, out| quorum.resign(now, out));
        parts.metadata_log.leave_quorum();
        parts.controller.resign();
    }

    let Parts { metadata, metadata_log, lifecycle, logs, .. } = parts;

    if logs.is_ready() {
        moves::stop(logs, step);
        if metadata.is_alone() {
            metadata_log::snapshots::keep_snapshot(metadata, logs, step);
        }
        logs.snapshot_producers(step);
        logs.keep_high_watermarks(metadata, step);
    } else {
        // A broker that does not lead yet need not start to lead any more.
        metadata_log.leave_quorum();
    }

    logs.phase = Phase::Stopping;
    // The cluster must learn that records were lost before a clean checkpoint hides it.
    let clean = !lifecycle.lost_tail || lifecycle.is_registered(metadata);

    logs.lanes.close(step, clean);
}

/// Returns whether the addresses of so many voters refuse connections that no majority is left,
/// as when a whole cluster is stopped. The last brokers would wait for the others in vain, and
/// longer than many supervisors allow.
fn is_left_alone(metadata_log: &MetadataLog, lifecycle: &Lifecycle) -> bool {
    let Some(voters) = metadata_log.quorum().map(Quorum::voters) else { return false };
    let there = voters.nodes().filter(|id| !lifecycle.absent.contains(id)).count();
    !voters.are_majority(there)
}

/// Handles the member's deadlines: the next heartbeat and the end of the hand-over.
pub(crate) fn wake_member(parts: &mut Parts, step: &mut StepContext) {
    let now = step.now.mono;

    // It was decommissioned just before, and has nothing to hand over.
    if parts.lifecycle.is_leaving() && !parts.lifecycle.is_registered(&parts.metadata) {
        return stop_at_once(parts, step);
    }

    if parts.lifecycle.leaves_by.is_some_and(|at| at <= now) {
        step.warn(
            "the other brokers have not taken over all partitions that this broker leads; it \
             stops nevertheless",
        );
        return stop_at_once(parts, step);
    }

    if parts.lifecycle.is_leaving() && is_left_alone(&parts.metadata_log, &parts.lifecycle) {
        step.info(
            "too few other brokers run to take over the partitions of this broker: it stops at \
             once",
        );
        return stop_at_once(parts, step);
    }

    if parts.lifecycle.next_beat.is_some_and(|at| at <= now) {
        heartbeats::beat(parts, step);
    }
}

/// Asks other brokers to take over before this one stops. Returns whether that is needed and
/// was not requested before.
fn hands_over(parts: &mut Parts, step: &mut StepContext) -> bool {
    let first = !parts.lifecycle.is_leaving();
    let is_member =
        parts.lifecycle.sends_heartbeats && parts.lifecycle.is_registered(&parts.metadata);
    if !parts.logs.is_ready() || !first || !is_member {
        return false;
    }
    parts.lifecycle.leaves_by = Some(step.now.mono.after_ms(HANDOVER_MS));
    heartbeats::beat(parts, step);
    true
}

/// Shuts down in order: what was appended becomes durable, then the clean checkpoint is
/// written.
pub(crate) fn stop(parts: &mut Parts, step: &mut StepContext) {
    if parts.logs.is_dead() {
        return step.emit(Effect::Stopped);
    }
    if !hands_over(parts, step) {
        stop_at_once(parts, step);
    }
}
