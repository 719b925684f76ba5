//! A follower that finds no room for a log has the controller take it out of that ISR.
//!
//! Its leader would notice only after `replica.lag.time.max.ms`, and separately for each partition:
//! producers would wait that long at the first write to each one.

use std::collections::BTreeSet;

use crate::broker::cluster::Cluster;
use crate::broker::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::cluster::features::FeatureLevel;
use crate::cluster::records::MetadataRecord;
use crate::ids::{BrokerId, LogId};
use crate::peer::message::ToController;
use crate::replica::messages::Incarnation;

impl Cluster {
    /// Reports the logs that this broker follows in sync but cannot append to. This is repeated
    /// with each heartbeat.
    pub(crate) fn report_no_room(&mut self, logs: &Logs, step: &mut StepContext) {
        if self.image().level() < FeatureLevel::FULL_FOLLOWERS {
            return;
        }

        let holds_back = |log: &LogId| {
            self.image().partition(*log).is_some_and(|state| state.has_in_sync_follower(self.me))
        };
        let full: Vec<LogId> = logs.failing.without_room().filter(holds_back).collect();

        for some in full.chunks(self.bounds.reports_at_once) {
            self.tell_controller(step, ToController::NoRoom(self.member.run, some.to_vec()));
        }
    }

    /// Handles such a report, as the active controller.
    pub(crate) fn remove_full_follower(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        from: BrokerId,
        run: Incarnation,
        full: Vec<LogId>,
    ) {
        if !self.is_unfenced_run(from, run.0) {
            return;
        }

        // Each partition only once: all decisions use the same state.
        let full = BTreeSet::from_iter(full);
        let records: Vec<MetadataRecord> =
            full.into_iter().filter_map(|log| self.view().without_follower(from, log)).collect();

        if !records.is_empty() {
            step.warn(format!(
                "broker {from} leaves the in-sync replicas of {} partitions: it cannot write \
                 their logs. Check the free space on its disk, and its limit on open files",
                records.len()
            ));
            self.decide(logs, step, records);
        }
    }
}
