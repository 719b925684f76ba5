//! The controlled shutdown: other brokers take over the partitions, then the clean checkpoint is
//! written.

use quipu_metadata::Metadata;
use quipu_metadata::cache::phase::Phase;
use quipu_metadata::quorum::Quorum;
use quipu_replicas::MetadataStore;
use quipu_step::interface::Effect;
use quipu_step::step_context::StepContext;

use crate::lifecycle::heartbeats;
use crate::{Event, Membership};

/// How long a shutdown waits until other brokers lead the partitions that this one led, in
/// milliseconds. Docker kills a container after 10 s, and the disk needs some of that time.
const HANDOVER_MS: i64 = 7_000;

/// Stops without waiting for other brokers.
pub(crate) fn stop_at_once(
    metadata: &mut Metadata,
    replicas: &mut dyn MetadataStore,
    membership: &mut Membership,
    step: &mut StepContext,
) {
    membership.lifecycle.leave();
    if !metadata.is_alone() {
        membership.resign(metadata, replicas, step);
        membership.metadata_log.quorum = None;
        membership.events.push_back(Event::Deposed);
    }

    if metadata.is_ready() {
        if metadata.is_alone() {
            membership.store_snapshot(metadata, replicas, step);
        }
        replicas.prepare_to_stop(metadata, step);
    } else {
        // A broker that does not lead yet need not start to lead any more.
        membership.metadata_log.quorum = None;
    }

    metadata.enter(Phase::Stopping);
    // The cluster must learn that records were lost before a clean checkpoint hides it.
    let clean = !membership.lifecycle.lost_tail || metadata.is_registered();

    replicas.close(step, clean);
}

/// Returns whether the addresses of so many voters refuse connections that no majority is left,
/// as when a whole cluster is stopped. The last brokers would wait for the others in vain, and
/// longer than many supervisors allow.
fn is_left_alone(membership: &Membership) -> bool {
    let Some(voters) = membership.quorum().map(Quorum::voters) else { return false };
    let there = voters.nodes().filter(|id| !membership.lifecycle.peers.is_absent(*id)).count();
    !voters.are_majority(there)
}

/// Handles the member's deadlines: the next heartbeat and the end of the hand-over.
pub(crate) fn wake_member(
    metadata: &mut Metadata,
    replicas: &mut dyn MetadataStore,
    membership: &mut Membership,
    step: &mut StepContext,
) {
    let now = step.now.mono;

    // It was decommissioned just before, and has nothing to hand over.
    if membership.lifecycle.is_leaving() && !metadata.is_registered() {
        return stop_at_once(metadata, replicas, membership, step);
    }

    if membership.lifecycle.leaves_by.is_some_and(|at| at <= now) {
        step.warn(
            "the other brokers have not taken over all partitions that this broker leads; it \
             stops nevertheless",
        );
        return stop_at_once(metadata, replicas, membership, step);
    }

    if membership.lifecycle.is_leaving() && is_left_alone(membership) {
        step.info(
            "too few other brokers run to take over the partitions of this broker: it stops at \
             once",
        );
        return stop_at_once(metadata, replicas, membership, step);
    }

    if membership.lifecycle.next_beat.is_some_and(|at| at <= now) {
        heartbeats::beat(metadata, replicas, membership, step);
    }
}

impl Membership {
    /// Shuts down in order: what was appended becomes durable, then the clean checkpoint is
    /// written.
    pub fn stop(
        &mut self,
        metadata: &mut Metadata,
        replicas: &mut dyn MetadataStore,
        step: &mut StepContext,
    ) {
        if metadata.is_dead() {
            return step.emit(Effect::Stopped);
        }

        let is_member = self.lifecycle.sends_heartbeats && metadata.is_registered();
        if !metadata.is_ready() || !is_member || self.lifecycle.is_leaving() {
            return stop_at_once(metadata, replicas, self, step);
        }

        // The heartbeat asks other brokers to take over first.
        self.lifecycle.leaves_by = Some(step.now.mono.after_ms(HANDOVER_MS));
        heartbeats::beat(metadata, replicas, self, step);
    }
}
