//! Reports of compacted logs: replicas tell the active controller how far they have compacted, and
//! it raises the compaction watermarks ([`crate::cluster::compaction_watermarks`]).

use std::collections::BTreeMap;

use crate::broker::cluster::Cluster;
use crate::broker::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::cluster::compaction_watermarks::{CompactedLog, Raise};
use crate::cluster::features::FeatureLevel;
use crate::ids::{BrokerId, LogId, Offset};
use crate::peer::message::ToController;
use crate::replica::messages::Incarnation;

impl Cluster {
    /// Returns the offset below which compaction may remove tombstones and markers. While some
    /// brokers have a release without watermarks, it removes none.
    pub(crate) fn removable_below(&self, log: LogId) -> Offset {
        if self.is_alone() { Offset(i64::MAX) } else { self.image().compaction_watermark(log) }
    }

    /// Reports those of `slice` that are compacted beyond their watermarks. This is repeated until
    /// the watermarks rise.
    pub(crate) fn report_compactions(
        &mut self,
        logs: &Logs,
        step: &mut StepContext,
        slice: &[LogId],
    ) {
        if self.image().level() < FeatureLevel::COMPACTION_WATERMARKS {
            return;
        }

        let reports: Vec<CompactedLog> =
            slice.iter().filter_map(|log| self.report_of(logs, *log)).collect();
        if !reports.is_empty() {
            self.tell_controller(step, ToController::Compacted(self.member.run, reports));
        }
    }

    fn report_of(&self, logs: &Logs, log: LogId) -> Option<CompactedLog> {
        let state = self.image().partition(log).filter(|state| state.isr.contains(&self.me))?;
        let partition =
            logs.partitions.get(&log).filter(|partition| partition.offline.is_none())?;

        let below = partition.log.kept_compacted_below();
        let is_news =
            self.topic_config(log.topic).compacts && below > self.image().compaction_watermark(log);
        is_news.then_some(CompactedLog { log, epoch: state.leader_epoch, below })
    }

    /// Handles a broker's reports as the active controller.
    pub(crate) fn compactions_reported(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        from: BrokerId,
        run: Incarnation,
        reports: Vec<CompactedLog>,
    ) {
        let Some(active) = &mut self.active else { return };
        let mut known = std::mem::take(&mut active.compactions);

        // Each partition only once: all decisions use the same state.
        let reports: BTreeMap<LogId, CompactedLog> =
            reports.into_iter().map(|one| (one.log, one)).collect();
        let mut records = Vec::new();
        for (log, report) in reports {
            if let Some(raise) = known.report(&self.view(), step.now.mono, from, run.0, report) {
                self.warn_of_left_behind(step, log, &raise);
                records.extend(raise.records);
            }
        }

        if let Some(active) = &mut self.active {
            active.compactions = known;
        }
        if !records.is_empty() {
            self.decide(logs, step, records);
        }
    }

    fn warn_of_left_behind(&self, step: &mut StepContext, log: LogId, raise: &Raise) {
        let view = self.view();
        let Some(topic) = view.image.topic_by_id(log.topic) else { return };

        for broker in &raise.left_behind {
            step.warn(format!(
                "{}-{}: compaction no longer waits for broker {broker}, which has been away for \
                 {} ms (quipu.cleaner.replica.timeout.ms). When it returns, it copies the log \
                 anew",
                topic.name, log.partition, view.config.cleaner.replica_timeout_ms
            ));
        }
    }
}
