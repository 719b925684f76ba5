//! The end of a step: the work that the parts have queued for each other.

use crate::broker::coordinators::share_state;
use crate::broker::lifecycle::phase::Phase;
use crate::broker::metadata::apply_metadata;
use crate::broker::metadata_log::driver::drive_quorum;
use crate::broker::partitions::{disk_timing, on_commit};
use crate::broker::partitions::{log_placement, move_copy};
use crate::broker::parts::Parts;
use crate::broker::replication::leader_updates;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::completion;
use crate::broker::{peers, periodic_tasks, remote, replication, requests, shares};

/// Handles everything that follows from an input, until no queue has work left.
pub(crate) fn settle(parts: &mut Parts, step: &mut StepContext) {
    // A response to this broker itself is a message, which may cause more responses.
    loop {
        settle_once(parts, step);

        while let Some((to, message)) = step.replies().next_broker_response() {
            step.send(to, message);
        }
        if !step.has_own_messages() {
            break;
        }
    }

    disk_timing::test_stalled_disk(&parts.metadata, &mut parts.logs, &parts.loads, step);

    assert!(parts.logs.moved.is_empty(), "a new high watermark was not handled");
    assert!(!step.replies().has_internal_responses(), "a coordinator did not get its response");
}

/// Empties the queues, serves the other brokers, and evicts records that exceed the memory
/// limit.
fn settle_once(parts: &mut Parts, step: &mut StepContext) {
    loop {
        settle_queues(parts, step);

        // Only the whole log shows whether its addresses are those of another cluster, the original.
        if !matches!(parts.logs.phase, Phase::Replaying { .. }) {
            parts.metadata.publish_peer_addresses(step);
        }
        requests::answer_delayed_metadata(parts, step);
        if !parts.replication.is_idle() {
            replication::leader::serve_followers(parts, step);
            replication::follower::fetch_from_leaders(
                &parts.metadata,
                &mut parts.logs,
                &mut parts.replication,
                step,
            );
        }

        if !step.has_own_messages() {
            break;
        }
    }

    let Parts { metadata, metadata_log, lifecycle, logs, loads, .. } = parts;
    if logs.dirs.are_several() {
        if !logs.moves.is_idle() || logs.moves.next().is_some() {
            move_copy::advance(metadata, logs, loads, step);
        }
        log_placement::store_placements(logs, step);
    }

    logs.keep_starts(step);
    logs.forget_crash_when_verified(step);
    periodic_tasks::checkpoint_when_much(metadata, metadata_log, logs, step);
    metadata.publish_rules(lifecycle.cluster_id(), step);

    while let Some((log, base)) = logs.tails.overdue() {
        if let Some(partition) = logs.partitions.get_mut(&log) {
            partition.log.evict(base, &mut logs.tails);
        }
    }
}

/// Handles what the parts have queued for each other, until nothing is left.
pub(crate) fn settle_queues(parts: &mut Parts, step: &mut StepContext) {
    loop {
        if let Some(request) = parts.coordinators.topic_creations.next_request() {
            requests::route(parts, step, request);
        } else if let Some(answer) = parts.logs.answers.pop_front() {
            completion::answer_once_committed(&mut parts.logs, &mut parts.waiting, answer);
        } else if let Some(message) = step.next_own_message() {
            let me = parts.metadata.me();
            peers::messages::dispatch(parts, step, me, message);
        } else if let Some(before) = parts.metadata.take_replaced_image() {
            apply_metadata::apply_snapshot(parts, step, &before);
        } else if std::mem::take(&mut parts.logs.metadata_changed) {
            drive_quorum(parts, step, |quorum, now, log, out| quorum.settle(now, log, out));
        } else if let Some(log) = parts.logs.moved.pop_first() {
            on_commit::committed(parts, step, log);
        } else if let Some(log) = parts.logs.touched.pop_first() {
            leader_updates::advance(parts, step, log);
        } else if let Some(asker) = parts.coordinators.share_askers_left.pop() {
            share_state::share_question_dropped(step, &asker);
        } else if let Some(key) = parts.shares.touched.pop_first() {
            shares::partitions::settle_share(parts, step, &key);
        } else if let Some((number, response)) = step.replies().next_internal_response() {
            parts.coordinators.topics_created(number, response);
        } else if parts.remote.has_work {
            remote::tasks::settle(parts, step);
        } else if let Some(held) = parts.waiting.held.pop_front_if(|_| parts.logs.is_ready()) {
            // These have waited for the start. By now, all metadata that has arrived is applied.
            requests::receive(parts, step, held);
        } else {
            break;
        }
    }

    for log in parts.logs.changed_for_followers.drain(..) {
        parts.replication.serving.changed(log);
    }
}
