//! This broker's reports to the active controller about logs that it cannot write, cannot read, or
//! has found damaged.
//!
//! A leader would notice a follower without room only after `replica.lag.time.max.ms`, and
//! separately for each partition: producers would wait that long at the first write to each one.

use quipu_metadata::Metadata;
use quipu_metadata::cache::phase::Phase;
use quipu_metadata::cluster::partition::PartitionState;
use quipu_protocol::ids::LogId;
use quipu_protocol::time::Instant;
use quipu_step::peer::message::{HAND_OVER_REPEAT_MS, HandOver, ToController};

use crate::Replicas;
use crate::damage::{election_reports, staying_replicas};
use crate::replica::Replica;

/// Reports the logs that this broker follows in sync but cannot append to. This is repeated
/// with each heartbeat.
pub(crate) fn report_no_room(metadata: &Metadata, replicas: &mut Replicas) {
    let holds_back = |log: &LogId| {
        metadata
            .image()
            .partition(*log)
            .is_some_and(|state| state.has_in_sync_follower(metadata.me()))
    };
    let full: Vec<LogId> = replicas.failing.without_room().filter(holds_back).collect();

    for some in full.chunks(metadata.bounds().reports_at_once) {
        replicas.report_to_controller(ToController::NoRoom(metadata.run(), some.to_vec()));
    }
}

/// Asks for a hand-over if one is needed, and the last request is old enough.
pub(crate) fn ask_for_hand_over(metadata: &Metadata, replicas: &mut Replicas, now: Instant) {
    if now < replicas.next_hand_over || metadata.is_alone() {
        return;
    }

    let can_move = |log: &LogId| {
        metadata
            .image()
            .partition(*log)
            .is_some_and(|state| state.leader == Some(metadata.me()) && state.isr.len() > 1)
    };
    let mut failing = replicas.failing.lasting();
    failing.extend(replicas.logs_without_space(metadata));
    let failing: Vec<LogId> = failing.into_iter().filter(can_move).collect();
    let requests = if replicas.disk_is_low(metadata) {
        vec![HandOver::DiskFull]
    } else {
        failing
            .chunks(metadata.bounds().reports_at_once)
            .map(|some| HandOver::Failing(some.to_vec()))
            .collect()
    };

    for request in requests {
        replicas.next_hand_over = now.after_ms(HAND_OVER_REPEAT_MS);
        replicas.report_to_controller(ToController::HandOver(metadata.run(), request));
    }
}

/// Asks the active controller to replace this broker where its log is damaged. This is repeated
/// with each heartbeat until it is done.
pub(crate) fn ask_to_be_replaced(metadata: &Metadata, replicas: &mut Replicas) {
    let is_shared =
        |it: &&PartitionState| it.replicas.len() > 1 && it.replicas.contains(&metadata.me());
    let request = |log: &LogId| {
        let state = metadata.image().partition(*log).filter(is_shared)?;
        let replica =
            replicas.partitions.get(log).filter(|it| it.condition.awaits_replacement())?;

        // A log stays in an offline directory after it was replaced.
        if !replicas.dir_of(*log).is_online()
            && replica.condition.may_be_replaced(state, metadata.me())
        {
            return None;
        }

        // The only in-sync replica may have records that the others can still copy.
        (replica.is_offline() || state.isr != [metadata.me()]).then_some((*log, state.leader_epoch))
    };

    // All of them are sent: a log that nobody can replace stays here for good, and must not
    // hide the others.
    let needed: Vec<_> = replicas.to_report.iter().filter_map(request).collect();
    for some in needed.chunks(metadata.bounds().damaged_at_once) {
        replicas.report_to_controller(ToController::Damaged(metadata.run(), some.to_vec()));
    }
}

impl Replicas {
    /// Repeats all reports that the active controller has not acted on yet. Each heartbeat calls this.
    pub(crate) fn repeat_reports(&mut self, metadata: &Metadata, now: Instant) {
        let needs_report = |it: &Replica| it.is_leaderless || it.condition.awaits_replacement();
        self.to_report.retain(|log| self.partitions.get(log).is_some_and(needs_report));

        ask_to_be_replaced(metadata, self);
        election_reports::report_logs(metadata, self);
        staying_replicas::report_intact(metadata, self);
        ask_for_hand_over(metadata, self, now);
        report_no_room(metadata, self);
    }

    /// Returns whether the disk takes no writes, so that the broker's metadata stands still.
    pub fn cannot_write(&self, metadata: &Metadata) -> bool {
        let runs = matches!(metadata.phase(), Phase::Starting | Phase::Ready);
        runs && (self.stall.is_stalled() || self.failing.refuses_metadata())
    }
}
