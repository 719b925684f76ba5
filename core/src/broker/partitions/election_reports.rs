//! This broker's reports about its logs of partitions without a leader, from which the active
//! controller chooses the next one.

use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::metadata::state::Metadata;
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::partitions::logs::Logs;
use crate::broker::peers::to_controller;
use crate::broker::step_context::StepContext;
use crate::cluster::features::FeatureLevel;
use crate::cluster::log_comparison::{Condition, LogReport, REPORTED_EPOCHS};
use crate::cluster::partition::PartitionState;
use crate::ids::{BrokerId, LogId};
use crate::log::Log;
use crate::peer::message::ToController;
use crate::storage::ops::StoreOp;
use crate::storage::placement::LogDirState;

impl Logs {
    /// Follows a change of a partition that this broker has.
    pub(crate) fn note_for_elections(
        &mut self,
        metadata: &Metadata,
        lifecycle: &mut Lifecycle,
        step: &mut StepContext,
        log: LogId,
        state: &PartitionState,
    ) {
        let me = metadata.me();

        // A replica gets back into the ISR by an election or by catching up. Either shows that its
        // log is complete.
        let awaits_comparison = self.reports.is_copy() && state.leader.is_none();
        if !state.elr.contains(&me) && !state.last_known_elr.contains(&me) && !awaits_comparison {
            self.reports.unverified.remove(&log);
            if self.marks.remove(&log).is_some() {
                self.tasks.mark_moved();
            }
        }

        // After a recovery of the quorum, a sole replica on an older copy leads only by its report.
        if state.replicas.len() == 1 && !self.reports.is_copy() {
            self.reports.leaderless.remove(&log);
        } else if state.leader.is_none() {
            self.reports.leaderless.insert(log);
            if compares_logs(metadata) {
                lifecycle.beat_at(step.now.mono);
            }
        } else {
            self.reports.leaderless.remove(&log);

            // Until the recovery point covers all that an absent replica has, an election after a
            // crash waits for it.
            let is_away = |broker: &BrokerId| !metadata.image().is_active(*broker);
            if compares_logs(metadata) && state.isr == [me] && state.replicas.iter().any(is_away) {
                self.tasks.checkpoints.ask_for_one();
            }
        }
    }

    /// Lets the disk forget the last crash once no election depends on it any more.
    pub(crate) fn forget_crash_when_verified(&mut self, step: &mut StepContext) {
        if self.reports.unverified.is_empty()
            && self.is_ready()
            && self.reports.crash.take().is_some()
        {
            for lane in self.lanes.layout.lanes() {
                self.lanes.store_in(step, lane, StoreOp::ForgetCrash);
            }
        }
    }

    /// Returns false if a report would make a log in an offline directory look empty to an election
    /// that depends on it. The election then waits as for an absent broker. A replaced disk does not
    /// return, so it holds up only an election that has no other candidate.
    fn can_describe(&self, metadata: &Metadata, log: LogId) -> bool {
        let Some(state) = metadata.image().partition(log) else { return true };
        let is_candidate =
            [&state.elr, &state.last_known_elr].iter().any(|ids| ids.contains(&metadata.me()));

        match self.dir_of(log).state {
            LogDirState::Online => true,
            LogDirState::Offline(_) => !is_candidate,
            LogDirState::Replaced => state.candidates() != [metadata.me()],
        }
    }

    /// Returns whether this broker leads with a log that damage has taken offline. No follower can
    /// catch up with it, so only a comparison can find a successor.
    fn blocks_followers(&self, metadata: &Metadata, log: LogId) -> bool {
        let state = metadata.image().partition(log);

        state.is_some_and(|state| state.lacks_successor_of(metadata.me()))
            && self.partitions.get(&log).is_some_and(|partition| partition.offline.is_some())
            && self.dir_of(log).is_online()
    }

    fn report(&self, metadata: &Metadata, log: LogId) -> Option<LogReport> {
        let partition = self.partitions.get(&log).filter(|_| self.can_describe(metadata, log))?;
        let tells_tails = metadata.image().level() >= FeatureLevel::DAMAGED_TAILS;
        let condition = match self.reports.unverified.get(&log) {
            _ if partition.offline.is_some() => Condition::Offline,
            Some(Condition::Damaged(_)) if !tells_tails => Condition::Truncated,
            Some(Condition::Copied) if !metadata.has_feature(FeatureLevel::SAFEGUARDS) => {
                Condition::Truncated
            }
            Some(condition) => *condition,
            None => Condition::Intact,
        };

        // A replica that compaction has left behind reports no records, so that only an unclean
        // election chooses it.
        let empty = Log::empty(log);
        let described = if self.is_left_behind(metadata, log) { &empty } else { &partition.log };

        // The appends that failed when a log went offline were never committed, so a successor need
        // not have them.
        let durable = described.flushed().max(described.high_watermark());
        let failed_from =
            (condition == Condition::Offline && durable < described.end()).then_some(durable);
        let epochs = described.epochs().newest(REPORTED_EPOCHS);
        let epochs =
            epochs.iter().filter(|epoch| failed_from.is_none_or(|from| epoch.start < from));

        // An offline log is described up to its recovery point, but whatever it has synced may be
        // committed.
        let synced = self.truncations.lost_end(log).filter(|_| condition == Condition::Offline);
        let stored = self.marks.get(&log).copied().max(synced.map(|synced| synced.end));

        Some(LogReport {
            log,
            leader_epoch: partition.epoch,
            start: described.start(),
            high: described.high_watermark().max(stored.unwrap_or_default()),
            end: failed_from.unwrap_or(described.end()),
            epochs: epochs.map(|epoch| (epoch.epoch, epoch.start)).collect(),
            condition,
            checkpoint: self.reports.crash.as_ref().and_then(|crash| crash.checkpoint),
        })
    }
}

/// Reports the logs of partitions without a leader, and offline logs that this broker leads without
/// a successor. This is repeated with each heartbeat.
pub(crate) fn report_logs(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    lifecycle: &Lifecycle,
    logs: &Logs,
    step: &mut StepContext,
) {
    if !compares_logs(metadata) {
        return;
    }

    let offline = logs.damaged.heard_in.keys().filter(|log| logs.blocks_followers(metadata, **log));
    let wanted = logs.reports.leaderless.iter().chain(offline);
    let reports: Vec<LogReport> = wanted.filter_map(|log| logs.report(metadata, *log)).collect();

    for some in reports.chunks(metadata.bounds().reports_at_once) {
        to_controller::send(metadata_log, step, ToController::Logs(lifecycle.run(), some.to_vec()));
    }
}

fn compares_logs(metadata: &Metadata) -> bool {
    metadata.image().level() >= FeatureLevel::COMPARED_LOGS
}
