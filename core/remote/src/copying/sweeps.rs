//! When the keeper sweeps the store ([`crate::sweep`]), and what it does with the results.

use quipu_base::text::counted;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::features::FeatureLevel;
use quipu_metadata::cluster::remote::changes::RemoteProposal;
use quipu_metadata::cluster::remote::store_state::StoreChange;
use quipu_protocol::ids::LeaderEpoch;
use quipu_protocol::time::Instant;
use quipu_step::interface::Effect;
use quipu_step::step_context::StepContext;
use quipu_step::sweep_order::{Cleared, SweepOrder, Swept, WINDOW_PERIODS};
use quipu_storage::remote::owner::Claim;

use crate::copying::problems::Work;
use crate::{Remote, Stage};

/// Sweeps list so many pages in a task interval, on average.
const PAGES_AN_INTERVAL: usize = 4;
/// Objects with deleted records beside others are rewritten so often within the delete delay, but with
/// at least so many periods in between.
const ERASURES_A_DELAY: i64 = 24;
const LEAST_ERASURE_PERIODS: i64 = 3;

impl Remote {
    /// Begins a sweep, if one is due. Otherwise returns when it is.
    pub(crate) fn begin_sweep(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        claim: Claim,
    ) -> Option<Instant> {
        let store = &metadata.image().remote().store;
        let sweeps = &mut self.sweeps;
        let may_begin = sweeps.is_fenced
            && !sweeps.is_running
            && self.manifests.stage == Stage::Idle
            && store.stored.as_ref().is_some_and(|stored| stored.by == metadata.me())
            && self.manifests.allow_writing(metadata)
            && metadata.has_all_settings();

        let now = step.now.mono;
        let due = may_begin.then_some(sweeps.list_at.min(sweeps.repack_at))?;
        if now < due {
            return Some(due);
        }

        let config = metadata.config().remote;
        let delay_ms = metadata.image().delete_delay_ms();
        let erasure_ms = (delay_ms / ERASURES_A_DELAY)
            .max(config.period_ms().saturating_mul(LEAST_ERASURE_PERIODS));
        let order = SweepOrder {
            claim,
            lists: sweeps.list_at <= now,
            erases: sweeps.erase_at <= now,
            config,
            delay_ms,
            now: step.now.wall,
            trusts_clock: step.is_clock_trusted,
            page_keys: metadata.bounds().reports_at_once,
            seen: metadata.position().0,
            attempt: step.draw() as u32,
            examined: sweeps.examined.clone(),
            cleared: sweeps.cleared,
        };

        sweeps.is_running = true;
        sweeps.manifest = claim.manifest;
        sweeps.repack_at =
            now.after_ms(erasure_ms.min(config.period_ms().saturating_mul(WINDOW_PERIODS)));
        if order.erases {
            sweeps.erase_at = now.after_ms(erasure_ms);
        }
        step.emit(Effect::Sweep(Box::new(order)));
        None
    }

    fn note_cleared(&mut self, metadata: &Metadata, step: &mut StepContext, swept: &Swept) {
        let has_old_brokers =
            !metadata.is_alone() && metadata.image().level() <= FeatureLevel::OLDEST;
        let is_done = self.sweeps.manifest.map(Cleared::UpTo) == Some(swept.cleared);

        self.sweeps.cleared = match is_done && !has_old_brokers {
            true => Cleared::All,
            false => self.sweeps.cleared.max(swept.cleared),
        };

        if swept.replaced_manifests > 0 {
            step.warn(format!(
                "{} in the remote storage had configs of single brokers or secrets, and were replaced. \
                 Change the keys and passwords that were ever set with kafka-configs",
                counted(swept.replaced_manifests, "manifest")
            ));
        }
    }

    /// Handles the result of a sweep.
    pub fn swept(&mut self, metadata: &Metadata, step: &mut StepContext, swept: Swept) {
        let now = step.now.mono;
        self.has_work = true;
        self.sweeps.is_running = false;
        self.sweeps.is_fenced &= !swept.has_written && !swept.needs_manifest;

        self.note_cleared(metadata, step, &swept);

        self.counts.deletes += u64::from(swept.deleted > 0);
        self.counts.delete_errors += u64::from(swept.deleted > 0 && swept.error.is_some());
        match &swept.error {
            Some(error) => self.problems.failed(step, Work::Sweeps, error),
            None if swept.findings.is_some() => self.problems.succeeded(step, Work::Sweeps),
            None => {}
        }

        let seen = metadata.position().0;
        let propose = |(log, change)| RemoteProposal { log, epoch: LeaderEpoch(0), seen, change };
        self.proposals.replacements.extend(swept.replacements.into_iter().map(propose));

        if swept.findings.is_some() || swept.error.is_some() {
            let pages = swept.findings.as_ref().map_or(0, |findings| findings.pages);
            let intervals = (pages / PAGES_AN_INTERVAL).max(1) as i64;
            let wait_ms = metadata.config().remote.task_interval_ms.saturating_mul(intervals);

            self.sweeps.list_at = now.after_ms(wait_ms);
        }
        if swept.has_more {
            self.sweeps.repack_at = now;
            self.sweeps.erase_at = now;
        }
        if let Some(findings) = swept.findings {
            self.problems.set_findings(step, metadata, &findings);
            self.sweeps.examined = findings.examined;

            let change = StoreChange::Swept(findings.position, findings.lacks);
            self.proposals.add_for_store(metadata, change);
        }
    }
}
