//! Rehearses restores, and checks the bucket at the end of a run.

use quipu_base::config::remote::{DELETE_DELAY, UPLOAD_INTERVAL};
use quipu_protocol::ids::BrokerId;
use quipu_protocol::time::Timestamp;
use quipu_remote::restore::RestoreOptions;

use super::event::Event;
use super::event_queue::{EventQueue, Moment};
use super::servers::Servers;
use crate::bucket::SimBucket;
use crate::claims::Verdict;
use crate::claims::load::Named;
use crate::claims::tiering::catalog::Catalog;
use crate::claims::tiering::copied_topics::CopiedTopics;
use crate::claims::tiering::delete_delay::DeleteDelay;
use crate::claims::tiering::last_copies::{forgotten_object, manifest_ahead};
use crate::claims::tiering::restore::Restored;
use crate::claims::tiering::until::PointInTime;
use crate::claims::tiering::{
    CATCHES_UP, DAMAGE_IS_LOCAL, KEEPS_LAST_COPIES, NO_LEAKS, RESTORES_KEYS, RESTORES_PREFIXES,
    RESTORES_TRANSACTIONS, RESTORES_UNTIL, UNDO_IS_WHOLE, damage, outcome, undo,
    whole_transactions,
};
use crate::history::History;
use crate::plan::bucket::harms_undo;
use crate::plan::fault::Fault;
use crate::plan::mistake::Mistake;
use crate::plan::{BucketPlan, Plan};
use crate::rng::Rng;
use crate::watch::Watch;

/// The time in which the bucket must be in order once the clients have ended, besides the sweeps.
const IN_ORDER_IN: Moment = 200_000_000;
/// The time in which forgotten objects must be found then.
const FOUND_IN: Moment = 120_000_000;
/// The longest delete delay that a run waits for, in milliseconds.
const LONGEST_DELAY_MS: i64 = 40_000;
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
    /// The moment of the last rehearsal, if the clocks allow a restore until then.
    pub(super) rehearsed: &'a mut Option<PointInTime>,
}

/// Gives the brokers their bucket, if the plan has one.
pub(super) fn begin(
    plan: &Plan,
    servers: &mut Servers,
    watch: &mut Watch,
    queue: &mut EventQueue<Event>,
) {
    let Some(BucketPlan { faults, restores_at_ms, deeds, .. }) = &plan.bucket else { return };
    let bucket = SimBucket::new(plan.seed, faults.clone());

    servers.iter_mut().for_each(|server| server.bucket = bucket.clone());
    let mut catalog = Catalog::new(bucket);
    let least_ms =
        clock_spread_ms(plan).map(|spread_ms| plan.config(DELETE_DELAY, 0) - 2 * spread_ms);

    catalog.delay = least_ms.filter(|ms| *ms > 0).map(DeleteDelay::new);
    catalog.undo = least_ms
        .filter(|_| !plan.faults.iter().any(|it| harms_undo(&it.what)))
        .map(|ms| CopiedTopics::new(ms * 9 / 10));
    watch.catalog = Some(catalog);
    for (index, (at_ms, _)) in deeds.iter().enumerate() {
        queue.plan(at_ms * 1000, Event::Bucket(index));
    }
    restores_at_ms.iter().for_each(|at_ms| queue.plan(at_ms * 1000, Event::Restore));
}

/// Returns by how many milliseconds the clocks of brokers may differ during a run, unless they jump.
pub(super) fn clock_spread_ms(plan: &Plan) -> Option<i64> {
    let is_jump = |fault: &Fault| {
        matches!(fault, Fault::Jump { .. } | Fault::Mistake(Mistake::WrongClock { .. }))
    };
    let run_ms = plan.load_ms as i64 + (3 * IN_ORDER_IN / 1_000) as i64;
    let errors = || {
        plan.servers
            .iter()
            .flat_map(|it| [it.off_ms, it.off_ms + it.drift_ppm * run_ms / 1_000_000])
    };

    let spread_ms = if plan.servers.len() > 1 { errors().max()? - errors().min()? } else { 0 };
    (!plan.faults.iter().any(|it| is_jump(&it.what))).then_some(spread_ms)
}

/// Returns the options of a plain restore.
pub(super) fn restore_options(now: Timestamp) -> RestoreOptions {
    RestoreOptions { broker: BrokerId(1), now, ..RestoreOptions::default() }
}

/// Returns how long the bucket may take to be in order, in microseconds. A sweep lists four pages in a
/// task interval.
pub(super) fn patience(plan: &Plan, watch: &Watch) -> Moment {
    let Some(catalog) = &watch.catalog else { return 0 };
    let interval_ms = plan.config("remote.log.manager.task.interval.ms", 0) as Moment;
    let page = plan.servers.iter().map(|it| it.limits.bounds.reports_at_once).min();

    IN_ORDER_IN + (catalog.most_objects / page.unwrap_or(1)) as Moment * interval_ms * 1_000
}

impl BucketChecks<'_> {
    /// Returns whether the bucket has all that it should, and nothing else. The cluster has been at rest
    /// `since`. Checks claims T3, T4 and T8.
    pub(super) fn is_in_order(&mut self, since: Moment) -> bool {
        let now = self.now;

        let Some(catalog) = self.watch.catalog.as_mut() else {
            return true;
        };
        if catalog.bucket.at(now).has_late_writes() {
            return false;
        }
        catalog.most_objects = catalog.most_objects.max(catalog.bucket.keys().len());

        let copies = self.plan.config(UPLOAD_INTERVAL, 0) > 0;
        let upload = self.servers.iter().find_map(|server| {
            let is_damaged = |log| {
                self.watch.damaged_anywhere[server.id]
                    || self.watch.models[server.id].damaged.contains(&log)
            };
            outcome::missing_upload(catalog, server.broker()?, copies, is_damaged)
        });
        let missing = upload
            .or_else(|| outcome::lost_object(catalog))
            .or_else(|| outcome::old_manifest(catalog));
        let is_single = self.servers.len() == 1;
        let forgotten = self.servers.iter().find_map(|server| {
            let broker = server.broker()?;
            let is_damaged = |log| self.watch.models[server.id].damaged.contains(&log);
            let manifest = manifest_ahead(&catalog.bucket, broker).filter(|_| is_single);
            manifest.or_else(|| forgotten_object(&catalog.bucket, broker, is_damaged))
        });

        // Deletions wait for the delay, which needs clocks that agree.
        let delay_ms = self.servers.newest().map_or(0, |it| it.image().delete_delay_ms());
        let can_wait = clock_spread_ms(self.plan)
            .is_some_and(|spread_ms| delay_ms + spread_ms < LONGEST_DELAY_MS);
        let leak = outcome::leak(catalog).filter(|_| delay_ms == 0 || can_wait);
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

    /// Restores the cluster from its bucket into a disk of its own, and checks claims T5 to T7 and T16. Then it
    /// does so until an earlier time, or with a damaged object.
    pub(super) fn rehearse_restore(&mut self) {
        let Some(catalog) = self.watch.catalog.as_ref().filter(|_| !self.history.lost_metadata)
        else {
            return;
        };
        let clocks = || self.servers.iter().map(|server| server.clock.at(self.now).wall);
        let options = restore_options(clocks().max().unwrap_or_default());
        let point = clocks().min().filter(|_| clock_spread_ms(self.plan).is_some());
        let earlier =
            std::mem::replace(self.rehearsed, point.map(|at| PointInTime::new(at, catalog)));

        let mut rng = Rng::new(self.plan.seed ^ self.now);
        let crash_after = rng.percent(30).then(|| rng.below(150));
        let bucket = catalog.bucket.at(self.now).copy();
        let restored = match Restored::from(&bucket, options.clone(), crash_after) {
            Ok(Some(restored)) if !restored.lacks_lost_object(catalog) => restored,
            Ok(_) => return,
            Err(why) => return self.judge(RESTORES_PREFIXES, Some(Err(why))),
        };

        let mut verdicts = self.check_restore(&restored, catalog);
        verdicts.push((RESTORES_KEYS, restored.has_newest_values(self.history)));
        verdicts.extend(
            undo::check_undeletes(catalog, &bucket).into_iter().map(|it| (UNDO_IS_WHOLE, Some(it))),
        );

        match earlier.filter(|_| rng.percent(50)) {
            _ if !catalog.lost.is_empty() => {}
            Some(point) => {
                match Restored::from(
                    &bucket,
                    RestoreOptions { until: Some(point.at), ..options },
                    None,
                ) {
                    Ok(Some(until)) => {
                        verdicts.extend(self.check_restore(&until, catalog));
                        verdicts
                            .push((RESTORES_UNTIL, Some(point.check(&until, &restored, catalog))));
                    }
                    other => verdicts.push((RESTORES_UNTIL, other.err().map(Err))),
                }
            }
            None => verdicts
                .push((DAMAGE_IS_LOCAL, restore_with_damage(&bucket, options, catalog, &mut rng))),
        }
        verdicts.into_iter().for_each(|(claim, verdict)| self.judge(claim, verdict));
    }

    fn check_restore(
        &self,
        restored: &Restored,
        catalog: &Catalog,
    ) -> Vec<(Named, Option<Verdict>)> {
        let transactions = whole_transactions::check(restored, catalog, self.history);

        vec![
            (RESTORES_PREFIXES, Some(restored.has_prefixes(catalog))),
            (RESTORES_TRANSACTIONS, transactions.filter(|_| self.promises_whole_transactions())),
        ]
    }

    /// Returns whether the clocks agree, which a restore goes by.
    fn promises_whole_transactions(&self) -> bool {
        let errors = || self.plan.servers.iter().map(|server| server.off_ms);
        let spread_ms = errors().max().unwrap_or(0) - errors().min().unwrap_or(0);
        let jumps = self.plan.faults.iter().any(|it| matches!(it.what, Fault::Jump { .. }));

        spread_ms + self.now as i64 / 10_000 < CLOCKS_DIFFER_MS
            && !jumps
            && !self.history.has_wrong_clock
    }

    fn judge(&mut self, claim: Named, verdict: Option<Verdict>) {
        if let Some(verdict) = verdict.filter(|_| !self.history.lost_metadata) {
            self.watch.applied.insert(claim.0);
            self.watch.check(claim, verdict);
        }
    }
}

/// Removes or damages an object of a copy of the bucket, and checks claim T12.
fn restore_with_damage(
    bucket: &SimBucket,
    options: RestoreOptions,
    catalog: &Catalog,
    rng: &mut Rng,
) -> Option<Verdict> {
    let mut keys = bucket.keys();
    keys.retain(|key| !bucket.segments_in(key).is_empty());

    // The hardest case is rare among all objects.
    let splitting: Vec<String> = keys
        .iter()
        .filter(|key| damage::ends_earlier_transaction(catalog, &bucket.segments_in(key)))
        .cloned()
        .collect();
    if !splitting.is_empty() && rng.percent(70) {
        keys = splitting;
    }

    let key = keys.get(rng.below(keys.len().max(1) as u64) as usize)?;
    let is_missing = rng.percent(50);
    match is_missing {
        true => bucket.remove(key),
        false => bucket.damage(key, rng.bits()),
    }

    let check = |restored: Restored| {
        damage::check(&restored, catalog, &bucket.segments_in(key), is_missing)
    };
    let verdict = Restored::from(bucket, options, None).transpose()?.and_then(check);
    Some(verdict.map_err(|why| format!("without {key} intact: {why}")))
}
