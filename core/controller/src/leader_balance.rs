//! Elections that the active controller starts by itself: preferred leaders, and leaders for
//! partitions without one.

use quipu_metadata::Metadata;
use quipu_metadata::cluster::elect_leaders::{elect_leaderless, rebalance};
use quipu_step::step_context::StepContext;

use crate::ActiveController;
use crate::decide::decide;

impl ActiveController {
    /// Elects leaders for leaderless partitions where that has become possible, and returns
    /// partitions to their preferred leaders (Kafka: `maybeElectUncleanLeaders`,
    /// `maybeBalancePartitionLeaders`). Only the active controller does so. Returns whether there
    /// may be more to do.
    pub fn look_at_leaders(&mut self, metadata: &mut Metadata, step: &mut StepContext) -> bool {
        if !self.is_active() {
            return false;
        }

        let view = self.view(metadata);
        let at_once = metadata.bounds().elections_at_once;
        let mut records = elect_leaderless(&view, at_once);
        let found = records.len();

        if view.config.cluster.balance {
            let percent = view.config.cluster.imbalance_percent;
            // A leaderless partition is never one whose leader is replaced.
            let fit = |broker| self.is_fit_to_lead(metadata, broker, step.now.mono);
            records.extend(rebalance(&view, percent, at_once, fit));
        }

        if records.is_empty() {
            return false;
        }

        let back = records.len() - found;
        step.info(format!(
            "elected the preferred leaders of {back} partitions, and new leaders for {found} \
             partitions without one"
        ));
        decide(metadata, self, step, records);
        found.max(back) == at_once
    }
}
