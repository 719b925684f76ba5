//! Timing the disk. A disk that completes nothing for `quipu.disk.timeout.ms` is stalled.
//!
//! The stall ends once the disk has written a checkpoint in less than that time. A disk that needs
//! longer for every sync therefore stays stalled, and its broker does not leave and join the
//! cluster with each of them.

use std::time::Duration;

use quipu_lanes::order::Coverage;
use quipu_metadata::Metadata;
use quipu_protocol::time::Instant;
use quipu_step::step_context::StepContext;

use crate::Replicas;
use crate::completion::Completion;

/// Returns since when the disk owes a result: of the round of writes under way, or of the
/// oldest read.
pub(crate) fn disk_busy_since(replicas: &Replicas) -> Option<Instant> {
    [replicas.lanes.busy_since(), replicas.loads.oldest()].into_iter().flatten().min()
}

impl Replicas {
    /// Returns for how long the disk has owed a result.
    pub fn disk_busy_for(&self, now: Instant) -> Duration {
        disk_busy_since(self).map_or(Duration::ZERO, |since| now.since(since))
    }

    /// Returns whether an operation is overdue right now.
    pub fn disk_hangs(&self, metadata: &Metadata, now: Instant) -> bool {
        self.disk_busy_for(now) >= metadata.config().disk_timeout
    }

    /// Acts on an operation that is overdue.
    pub fn check_stall(&mut self, metadata: &Metadata, step: &mut StepContext) {
        let now = step.now.mono;
        if disk_stalls_at(metadata, self).is_none_or(|at| now < at) {
            return;
        }

        self.stall.since = disk_busy_since(self);
        let outlook = match metadata.is_alone() {
            true => "Nothing is acknowledged until it does",
            false => "Brokers whose disks work take over its partitions",
        };
        let busy =
            self.dirs.online().filter_map(|(id, dir)| Some((self.lanes.dir_busy_since(id)?, dir)));
        let slowest = busy.min_by_key(|(since, _)| *since).filter(|_| self.dirs.are_several());
        let volume = slowest.map_or("the data directory", |(_, dir)| &dir.path);

        step.warn(format!(
            "the disk is stalled: it has not completed an operation for {} ms \
             (quipu.disk.timeout.ms). {outlook}. Check the volume of {volume}",
            self.disk_busy_for(now).as_millis()
        ));
    }
}

/// Returns by how much this broker's own disk may have delayed its followers.
pub(crate) fn disk_delay(replicas: &Replicas, now: Instant) -> Duration {
    replicas.disk_busy_for(now) + replicas.stall.slowest(now)
}

/// Returns when the disk counts as stalled, unless it completes something first.
pub(crate) fn disk_stalls_at(metadata: &Metadata, replicas: &Replicas) -> Option<Instant> {
    let since = disk_busy_since(replicas)
        .filter(|_| !replicas.stall.is_stalled() && !metadata.is_dead())?;
    Some(since + metadata.config().disk_timeout)
}

/// Ends the stall if the checkpoint that tests it has been quick.
pub(crate) fn test_ended(metadata: &Metadata, replicas: &mut Replicas, step: &mut StepContext) {
    let now = step.now.mono;

    if let Some(sent_at) = replicas.stall.test.take()
        && now.since(sent_at) < metadata.config().disk_timeout
        && !replicas.disk_hangs(metadata, now)
    {
        end_stall(replicas, step);
    }
}

/// Notes that the disk has completed a round of writes or a read that began at `began`.
pub(crate) fn disk_responded(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    began: Instant,
) {
    let now = step.now.mono;
    let took = now.since(began);
    if took >= replicas.stall.slowest(now) {
        replicas.stall.slowest = took;
        replicas.stall.slowest_until = now + metadata.config().cluster.lag_max;
    }

    // The answers of leaders were dropped meanwhile. They still are, while another operation is
    // overdue.
    if took >= metadata.config().disk_timeout && !replicas.disk_hangs(metadata, now) {
        replicas.replication.asking.values_mut().for_each(|asking| asking.disconnected());
    }
}

/// Tests a stalled disk that owes nothing overdue any more, unless a test is under way.
#[inline]
pub(crate) fn test_stalled_disk(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
) {
    let now = step.now.mono;
    if !replicas.stall.is_stalled()
        || replicas.stall.test.is_some()
        || replicas.disk_hangs(metadata, now)
    {
        return;
    }

    // A broker that is starting or stopping serves nothing, and writes no checkpoints of its
    // own accord.
    if !metadata.is_ready() {
        return end_stall(replicas, step);
    }
    replicas.lanes.checkpoint(step, Coverage::All, Completion::StallTest);
    replicas.stall.test = Some(now);
}

fn end_stall(replicas: &mut Replicas, step: &mut StepContext) {
    let Some(since) = replicas.stall.since.take() else { return };
    let stalled_ms = step.now.mono.since(since).as_millis();
    step.info(match replicas.dirs.are_several() {
        true => format!("the stall is over after {stalled_ms} ms: all disks that are online work"),
        false => format!("the disk works again; it was stalled for {stalled_ms} ms"),
    });
}
