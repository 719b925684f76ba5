//! This broker's reports to the active controller about logs that it cannot write, cannot read, or
//! has found damaged.
//!
//! A leader would notice a follower without room only after `replica.lag.time.max.ms`, and
//! separately for each partition: producers would wait that long at the first write to each one.

use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::metadata::state::Metadata;
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::partitions::logs::Logs;
use crate::broker::peers::to_controller;
use crate::broker::step_context::StepContext;
use crate::cluster::features::FeatureLevel;
use crate::ids::LogId;
use crate::peer::message::{HandOver, ToController};

/// How often a broker repeats its request, in milliseconds.
pub(crate) const REPEAT_MS: i64 = 1_000;

/// Reports the logs that this broker follows in sync but cannot append to. This is repeated
/// with each heartbeat.
pub(crate) fn report_no_room(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    lifecycle: &Lifecycle,
    logs: &Logs,
    step: &mut StepContext,
) {
    if metadata.image().level() < FeatureLevel::FULL_FOLLOWERS {
        return;
    }

    let holds_back = |log: &LogId| {
        metadata
            .image()
            .partition(*log)
            .is_some_and(|state| state.has_in_sync_follower(metadata.me()))
    };
    let full: Vec<LogId> = logs.failing.without_room().filter(holds_back).collect();

    for some in full.chunks(metadata.bounds().reports_at_once) {
        to_controller::send(metadata_log, step, ToController::NoRoom(lifecycle.run, some.to_vec()));
    }
}

/// Asks for a hand-over if one is needed, and the last request is old enough.
pub(crate) fn ask_for_hand_over(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    lifecycle: &mut Lifecycle,
    logs: &Logs,
    step: &mut StepContext,
) {
    let now = step.now.mono;
    if now < lifecycle.next_hand_over || metadata.image().level() < FeatureLevel::HAND_OVER {
        return;
    }

    let can_move = |log: &LogId| {
        metadata
            .image()
            .partition(*log)
            .is_some_and(|state| state.leader == Some(metadata.me()) && state.isr.len() > 1)
    };
    let mut failing = logs.failing.lasting();
    failing.extend(logs.logs_without_space(metadata));
    let failing: Vec<LogId> = failing.into_iter().filter(can_move).collect();
    let requests = if logs.disk_is_low(metadata) {
        vec![HandOver::DiskFull]
    } else {
        failing
            .chunks(metadata.bounds().reports_at_once)
            .map(|some| HandOver::Failing(some.to_vec()))
            .collect()
    };

    for request in requests {
        lifecycle.next_hand_over = now.after_ms(REPEAT_MS);
        to_controller::send(metadata_log, step, ToController::HandOver(lifecycle.run, request));
    }
}

/// Asks the active controller to replace this broker where its log is damaged. This is repeated
/// with each heartbeat until it is done.
pub(crate) fn ask_to_be_replaced(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    lifecycle: &Lifecycle,
    logs: &Logs,
    step: &mut StepContext,
) {
    let request = |log: &LogId| {
        let state = metadata.image().partition(*log).filter(|state| state.replicas.len() > 1)?;
        let is_offline =
            logs.partitions.get(log).is_some_and(|partition| partition.offline.is_some());

        // A log stays in an offline directory after it was replaced.
        if !logs.dir_of(*log).is_online() && logs.damaged.may_go(*log, state, metadata.me()) {
            return None;
        }

        // The only in-sync replica may have records that the others can still copy.
        (is_offline || state.isr != [metadata.me()]).then_some((*log, state.leader_epoch))
    };

    // All of them are sent: a log that nobody can replace stays here for good, and must not
    // hide the others.
    let needed: Vec<_> = logs.damaged.heard_in.keys().filter_map(request).collect();
    for some in needed.chunks(metadata.bounds().damaged_at_once) {
        to_controller::send(
            metadata_log,
            step,
            ToController::Damaged(lifecycle.run, some.to_vec()),
        );
    }
}
