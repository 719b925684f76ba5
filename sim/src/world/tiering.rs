//! Rehearses restores, and checks the bucket at the end of a run: claims T3 to T8.

use quipu_core::time::Timestamp;

use super::event::Event;
use super::event_queue::{EventQueue, Moment};
use super::servers::Servers;
use crate::bucket::SimBucket;
use crate::claims::Verdict;
use crate::claims::load::Named;
use crate::claims::tiering::catalog::Catalog;
use crate::claims::tiering::last_copies::{
    delete_abandoned_manifests, forgotten_object, manifest_ahead,
};
use crate::claims::tiering::restore::Restored;
use crate::claims::tiering::{
    CATCHES_UP, KEEPS_LAST_COPIES, NO_LEAKS, RESTORES_KEYS, RESTORES_PREFIXES,
    RESTORES_TRANSACTIONS, outcome, whole_transactions,
};
use crate::history::History;
use crate::plan::fault::Fault;
use crate::plan::{BucketPlan, Plan};
use crate::watch::Watch;

/// The time in which the bucket must be in order once the clients have ended, besides the sweeps.
const IN_ORDER_IN: Moment = 200_000_000;
/// The time in which forgotten objects must be found then.
const FOUND_IN: Moment = 120_000_000;
/// The most by which clocks may differ for the claim about transactions, in milliseconds. A restore
/// allows for a quarter of an hour.
const CLOCKS_DIFFER_MS: i64 = 15 * 60_000;

/// The part of a world that is lent to these checks.
pub(super) struct BucketChecks<'a> {
    pub(super) now: Moment,
    pub(super) plan: &'a Plan,
    pub(super) servers: &'a Servers,
    pub(super) history: &'a History,
    pub(super) watch: &'a mut Watch,
}

/// Gives the brokers their bucket, if the plan has one.
pub(super) fn begin(
    plan: &Plan,
    servers: &mut Servers,
    watch: &mut Watch,
    queue: &mut EventQueue<Event>,
) {
    let Some(BucketPlan { faults, restores_at_ms, .. }) = &plan.bucket else { return };
    let bucket = SimBucket::new(plan.seed, faults.clone());

    servers.iter_mut().for_each(|server| server.bucket = bucket.clone());
    watch.catalog = Some(Catalog::new(bucket));
    restores_at_ms.iter().for_each(|at_ms| queue.plan(at_ms * 1000, Event::Restore));
}

/// Returns how long the bucket may take to be in order, in microseconds. A sweep lists ten pages in a
/// task interval.
pub(super) fn patience(plan: &Plan, watch: &Watch) -> Moment {
    let Some(catalog) = &watch.catalog else { return 0 };
    let interval_ms = plan.config("remote.log.manager.task.interval.ms", 0) as Moment;
    let page = plan.servers.iter().map(|it| it.limits.bounds.reports_at_once).min();

    IN_ORDER_IN + (catalog.most_objects / page.unwrap_or(1)) as Moment * interval_ms * 300
}

impl BucketChecks<'_> {
    /// Returns whether the bucket has all that it should, and nothing else. The cluster has been at rest
    /// `since`. Checks claims T3, T4 and T8.
    pub(super) fn is_in_order(&mut self, since: Moment) -> bool {
        let now = self.now;

        // The load may have ended before the last broker was upgraded.
        let is_old = self.has_upgrade() && !self.servers.is_upgraded();
        let Some(catalog) = self.watch.catalog.as_mut().filter(|_| !is_old) else {
            return true;
        };
        if catalog.bucket.at(now).has_late_writes() {
            return false;
        }
        catalog.most_objects = catalog.most_objects.max(catalog.bucket.keys().len());

        let upload = self.servers.iter().find_map(|server| {
            let is_damaged = |log| {
                self.watch.damaged_anywhere[server.id]
                    || self.watch.models[server.id].damaged.contains(&log)
            };
            outcome::missing_upload(catalog, server.broker()?, is_damaged)
        });
        let copies = self.plan.config("quipu.remote.upload.interval.ms", 0) > 0;
        let missing = upload.or_else(|| outcome::old_manifest(catalog).filter(|_| copies));
        let is_single = self.servers.len() == 1;
        let forgotten = self.servers.brokers().find_map(|broker| {
            let manifest = manifest_ahead(&catalog.bucket, broker).filter(|_| is_single);
            manifest.or_else(|| forgotten_object(&catalog.bucket, broker))
        });
        let is_paused = |log| self.servers.newest().is_some_and(|it| it.is_cleanup_paused(log));
        let leak = outcome::leak(catalog, is_paused);
        let findings = [(CATCHES_UP, missing), (NO_LEAKS, leak)];

        let is_in_order = findings.iter().all(|(_, problem)| problem.is_none());
        if is_in_order || now > since + patience(self.plan, self.watch) {
            for (claim, problem) in findings {
                self.judge(claim, Some(problem.map_or(Ok(()), Err)));
            }
        }

        // A cluster that has lost metadata may never agree again, and a single broker does at once.
        let is_claimed = is_single || !self.history.lost_metadata;
        if let Some(story) = forgotten.filter(|_| is_claimed) {
            if now > since + FOUND_IN {
                self.watch.check(KEEPS_LAST_COPIES, Err(story));
            }
            return false;
        }
        is_in_order || self.history.lost_metadata
    }

    /// Restores the cluster from its bucket into a disk of its own. Checks claims T5 to T7. After
    /// a loss of metadata, the operator deletes the manifests from before instead.
    pub(super) fn rehearse_restore(&mut self) {
        let now = self.now;
        let Some(catalog) = &self.watch.catalog else { return };
        let wall: Timestamp = self.servers[0].clock.at(now).wall;
        catalog.bucket.at(now);

        if self.history.lost_metadata {
            let brokers = self.servers.brokers();
            return brokers.for_each(|broker| delete_abandoned_manifests(&catalog.bucket, broker));
        }

        let restored = match Restored::from(catalog, wall) {
            Ok(Some(restored)) => restored,
            Ok(None) => return,
            Err(why) => return self.judge(RESTORES_PREFIXES, Some(Err(why))),
        };
        let prefixes = restored.has_prefixes(catalog);
        let transactions = whole_transactions::check(&restored, catalog, self.history);
        let keys = restored.has_newest_values(self.history);

        let links_markers = self.promises_whole_transactions();
        self.judge(RESTORES_PREFIXES, Some(prefixes));
        self.judge(RESTORES_TRANSACTIONS, transactions.filter(|_| links_markers));
        self.judge(RESTORES_KEYS, keys);
    }

    /// The markers of the previous release do not name each other, and a restore goes by the clocks.
    fn promises_whole_transactions(&self) -> bool {
        let errors = || self.plan.servers.iter().map(|server| server.off_ms);
        let spread_ms = errors().max().unwrap_or(0) - errors().min().unwrap_or(0);
        let jumps = self.plan.faults.iter().any(|it| matches!(it.what, Fault::Jump { .. }));

        !self.has_upgrade()
            && spread_ms + self.now as i64 / 10_000 < CLOCKS_DIFFER_MS
            && !jumps
            && !self.history.has_wrong_clock
    }

    fn has_upgrade(&self) -> bool {
        self.plan.servers.iter().any(|server| server.upgraded_at_ms > 0)
    }

    fn judge(&mut self, claim: Named, verdict: Option<Verdict>) {
        if let Some(verdict) = verdict.filter(|_| !self.history.lost_metadata) {
            self.watch.applied.insert(claim.0);
            self.watch.check(claim, verdict);
        }
    }
}
