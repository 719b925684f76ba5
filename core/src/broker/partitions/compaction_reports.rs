//! Reports of compacted logs: replicas tell the active controller how far they have compacted, and
//! it raises the compaction watermarks ([`crate::cluster::compaction_watermarks`]).

use std::collections::BTreeMap;

use crate::broker::cluster::Cluster;
use crate::broker::logs::Logs;
use crate::broker::turn::Turn;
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
    pub(crate) fn report_compactions(&mut self, logs: &Logs, turn: &mut Turn, slice: &[LogId]) {
        if self.image().level() < FeatureLevel::COMPACTION_WATERMARKS {
            return;
        }

        let reports: Vec<CompactedLog> =
            slice.iter().filter_map(|log| self.report_of(logs, *log)).collect();
        if !reports.is_empty() {
            self.tell_controller(turn, ToController::Compacted(self.member.run, reports));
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
        turn: &mut Turn,
        from: BrokerId,
        run: Incarnation,
        reports: Vec<CompactedLog>,
    ) {
        let Some(active) = &mut self.active else { return };
        let mut known = std::mem::take(&mut active.compactions);

        // Each partition only once: all decisions use the same state.
        let reports: BTreeMap<LogId, CompactedLog> =
            reports.into_iter().map(|one| (one.log, one)).collect();
        let mut facts = Vec::new();
        for (log, report) in reports {
            if let Some(raise) = known.report(&self.view(), turn.now.mono, from, run.0, report) {
                self.warn_of_left_behind(turn, log, &raise);
                facts.extend(raise.facts);
            }
        }

        if let Some(active) = &mut self.active {
            active.compactions = known;
        }
        if !facts.is_empty() {
            self.decide(logs, turn, facts);
        }
    }

    fn warn_of_left_behind(&self, turn: &mut Turn, log: LogId, raise: &Raise) {
        let view = self.view();
        let Some(topic) = view.image.topic_by_id(log.topic) else { return };

        for broker in &raise.left_behind {
            turn.warn(format!(
                "{}-{}: compaction no longer waits for broker {broker}, which has been away for \
                 {} ms (quipu.cleaner.replica.timeout.ms). When it returns, it copies the log \
                 anew",
                topic.name, log.partition, view.config.cleaner.replica_timeout_ms
            ));
        }
    }
}
