//! This broker's reports about its logs of partitions without a leader, from which the active
//! controller chooses the next one.

use crate::broker::cluster::Cluster;
use crate::broker::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::cluster::features::FeatureLevel;
use crate::cluster::log_comparison::{Condition, LogReport, REPORTED_EPOCHS};
use crate::cluster::partition::PartitionState;
use crate::ids::{BrokerId, LogId};
use crate::log::Log;
use crate::peer::message::ToController;
use crate::storage::ops::StoreOp;

impl Logs {
    /// Follows a change of a partition that this broker has.
    pub(crate) fn note_for_elections(
        &mut self,
        cluster: &mut Cluster,
        step: &mut StepContext,
        log: LogId,
        state: &PartitionState,
    ) {
        let me = cluster.me;

        // A replica gets back into the ISR by an election or by catching up. Either shows that its
        // log is complete.
        if !state.elr.contains(&me) && !state.last_known_elr.contains(&me) {
            self.reports.unverified.remove(&log);
            if self.marks.remove(&log).is_some() {
                self.tasks.mark_moved();
            }
        }

        if state.replicas.len() == 1 {
            self.reports.leaderless.remove(&log);
        } else if state.leader.is_none() {
            self.reports.leaderless.insert(log);
            if cluster.compares_logs() {
                cluster.member.beat_at(step.now.mono);
            }
        } else {
            self.reports.leaderless.remove(&log);

            // Until the recovery point covers all that an absent replica has, an election after a
            // crash waits for it.
            let is_away = |broker: &BrokerId| !cluster.image().is_active(*broker);
            if cluster.compares_logs() && state.isr == [me] && state.replicas.iter().any(is_away) {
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
            self.lanes.store(step, StoreOp::ForgetCrash);
        }
    }

    fn report(&self, cluster: &Cluster, log: LogId) -> Option<LogReport> {
        let partition = self.partitions.get(&log)?;
        let tells_tails = cluster.image().level() >= FeatureLevel::DAMAGED_TAILS;
        let condition = match self.reports.unverified.get(&log) {
            _ if partition.offline.is_some() => Condition::Offline,
            Some(Condition::Damaged(_)) if !tells_tails => Condition::Truncated,
            Some(condition) => *condition,
            None => Condition::Intact,
        };

        // A replica that compaction has left behind reports no records, so that only an unclean
        // election chooses it.
        let empty = Log::empty(log);
        let described = if self.is_left_behind(cluster, log) { &empty } else { &partition.log };
        let epochs = described.epochs().newest(REPORTED_EPOCHS);

        // An offline log is described up to its recovery point, but whatever it has synced may be
        // committed.
        let synced = self.truncations.lost_end(log).filter(|_| condition == Condition::Offline);
        let stored = self.marks.get(&log).copied().max(synced.map(|synced| synced.end));

        Some(LogReport {
            log,
            leader_epoch: partition.epoch,
            start: described.start(),
            high: described.high_watermark().max(stored.unwrap_or_default()),
            end: described.end(),
            epochs: epochs.iter().map(|epoch| (epoch.epoch, epoch.start)).collect(),
            condition,
            checkpoint: self.reports.crash.as_ref().and_then(|crash| crash.checkpoint),
        })
    }
}

impl Cluster {
    fn compares_logs(&self) -> bool {
        self.image().level() >= FeatureLevel::COMPARED_LOGS
    }

    /// Reports the logs of partitions without a leader. This is repeated with each heartbeat until
    /// they have one.
    pub(crate) fn report_logs(&mut self, logs: &Logs, step: &mut StepContext) {
        if !self.compares_logs() {
            return;
        }

        let reports: Vec<LogReport> =
            logs.reports.leaderless.iter().filter_map(|log| logs.report(self, *log)).collect();

        for some in reports.chunks(self.bounds.reports_at_once) {
            self.tell_controller(step, ToController::Logs(self.member.run, some.to_vec()));
        }
    }
}
