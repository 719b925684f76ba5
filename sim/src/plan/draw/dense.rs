//! Draws small, dense plans: few partitions and clients, short timeouts, and bursts of brief faults.
//! Features, damage and operators are drawn as in a large plan.

use std::mem::discriminant;

use quipu_storage::ops::TIDIED_AT_ONCE;

use super::cluster::make_one_producer_patient;
use super::fault_bursts::{Variety, draw_bursts};
use super::outages::draw_outage;
use super::{Allowed, Scope, draw_early_end, draw_topics, set};
use crate::plan::fault::Fault;
use crate::plan::load_bursts::{Course, between};
use crate::plan::mistake::Mistake;
use crate::plan::{Deeds, Plan};
use crate::rng::Rng;

/// The percentage of plans that keep the faults which outlast the load.
const LASTING_PERCENT: u64 = 25;
/// The percentage of clusters in which a broker stays away for seconds.
const OUTAGE_PERCENT: u64 = 30;
/// One in so many single brokers has enough logs for a checkpoint in several steps.
const MANY_LOGS_EVERY: u64 = 16;
/// The most clients of one kind.
const MAX_OF_A_KIND: usize = 2;
/// The percentage of single brokers that keep their lost writes and replaced disks. Nothing can
/// survive these, so such a run does not test durability.
const LOSSES_ALONE_PERCENT: u64 = 15;
/// The shortest `fetch.max.wait.ms` of a consumer. Empty fetches would otherwise be most of a run.
const MIN_FETCH_WAIT_MS: i32 = 200;

impl Plan {
    /// Draws the small, dense plan of a seed for `count` brokers.
    pub fn draw_dense(seed: u64, count: usize) -> Plan {
        let rng = &mut Rng::new(seed ^ 0x6465_6e73_6500 ^ count as u64);
        let load_ms = between(rng, 6_000, 14_000);
        let mut scope = draw_scope(rng, load_ms, Allowed::ALL);
        if count == 1 && seed % MANY_LOGS_EVERY == MANY_LOGS_EVERY - 1 {
            scope.topics[0].partitions = 2 * TIDIED_AT_ONCE as i32;
        }

        let mut plan = match count {
            1 => Plan::draw_single_with(seed, rng, scope),
            _ => Plan::draw_cluster_with(seed, rng, scope, count),
        };
        keep_few_clients(rng, &mut plan);
        lengthen_fetch_waits(&mut plan);

        if count > 1 {
            shorten_timeouts(rng, &mut plan);
        } else if !rng.percent(LOSSES_ALONE_PERCENT) {
            keep_one_flip_at_most(rng, &mut plan);
        }

        let mut plan = plan.with_drawn_settings();
        let may_last = rng.percent(LASTING_PERCENT);
        shorten_faults(&mut plan, may_last);

        let has_outage = count > 1 && rng.percent(OUTAGE_PERCENT);
        let outage = match end_of_procedure(&plan) {
            Some(end_ms) => 0..end_ms,
            None if has_outage => draw_outage(rng, &mut plan),
            None => 0..0,
        };
        let variety = Variety::wide(rng, &plan);
        draw_bursts(rng, &mut plan, &variety, outage);
        plan.ends_early = draw_early_end(rng);
        plan
    }
}

/// Returns the time of the last step of a procedure with an absent broker. Earlier bursts would keep
/// the others from getting ahead of that one.
pub(super) fn end_of_procedure(plan: &Plan) -> Option<u64> {
    let is_step = |what: &Fault| match what {
        Fault::Mistake(mistake) => !matches!(mistake, Mistake::TryBackup { .. }),
        _ => false,
    };
    let steps = || plan.faults.iter().filter(|it| is_step(&it.what));

    steps().find(|it| matches!(it.what, Fault::Mistake(Mistake::Absence { .. })))?;
    steps().map(|it| it.at_ms).max()
}

/// Draws one small topic.
pub(super) fn draw_scope(rng: &mut Rng, load_ms: u64, allows: Allowed) -> Scope {
    let course = Course { load_ms, tides: Vec::new() };

    let mut topics = draw_topics(rng, &course);
    topics.truncate(1);
    topics[0].partitions = rng.pick(&[1, 1, 2]);

    // Few records must fill several segments.
    set(&mut topics[0].configs, "internal.segment.bytes", between(rng, 300, 30_000));
    Scope { course, topics, allows }
}

/// Leaves out some kinds of clients, and keeps few of each other kind.
pub(super) fn keep_few_clients(rng: &mut Rng, plan: &mut Plan) {
    let mut kinds = Vec::new();

    // The clients of a feature's own topic come last, and are kept first.
    for user in (0..plan.users.len()).rev() {
        let does = &plan.users[user].does;
        let kind = discriminant(does);
        let place = kinds.iter().position(|(known, _)| *known == kind).unwrap_or_else(|| {
            kinds.push((kind, draw_number_kept(rng, does)));
            kinds.len() - 1
        });

        match &mut kinds[place].1 {
            0 => plan.remove_user(user),
            room => *room -= 1,
        }
    }
    make_one_producer_patient(&mut plan.users);
}

fn draw_number_kept(rng: &mut Rng, kind: &Deeds) -> usize {
    let (percent, number) = match kind {
        // Other parts of the plan count on these.
        Deeds::Operate(_) | Deeds::Replace(_) | Deeds::Visit(_) | Deeds::Balance(_) => {
            (100, usize::MAX)
        }
        Deeds::Produce(_) | Deeds::Process(_) | Deeds::ReadCommitted(_) => (100, MAX_OF_A_KIND),
        // The first worker creates the dead-letter topic.
        Deeds::Share(_) => (60, usize::MAX),
        Deeds::Administer(plan) if plan.votes_percent > 0 => (100, 1),
        Deeds::Read(_) | Deeds::Audit(_) => (70, 1),
        Deeds::Trouble(_) => (20, 1),
        _ => (45, MAX_OF_A_KIND),
    };

    if rng.percent(percent) { number } else { 0 }
}

pub(super) fn lengthen_fetch_waits(plan: &mut Plan) {
    for user in &mut plan.users {
        match &mut user.does {
            Deeds::Read(reader) => reader.wait_ms += MIN_FETCH_WAIT_MS,
            Deeds::ReadCommitted(reader) => reader.wait_ms += MIN_FETCH_WAIT_MS,
            _ => {}
        }
    }
}

/// Lets a cluster notice a brief fault, and recover before the next burst.
pub(super) fn shorten_timeouts(rng: &mut Rng, plan: &mut Plan) {
    let session_ms = between(rng, 400, 1_600);
    let timeouts = [
        ("controller.quorum.election.timeout.ms", between(rng, 100, 400)),
        ("controller.quorum.fetch.timeout.ms", between(rng, 400, 1_000)),
        ("controller.quorum.request.timeout.ms", between(rng, 300, 1_000)),
        ("replica.lag.time.max.ms", between(rng, 520, 2_000)),
        ("broker.session.timeout.ms", session_ms),
        ("broker.heartbeat.interval.ms", session_ms / between(rng, 2, 3)),
    ];

    for server in &mut plan.servers {
        for (name, ms) in timeouts {
            set(&mut server.configs, name, ms);
        }
    }
}

/// Removes all damage but, in half of the plans, the last flipped bit.
fn keep_one_flip_at_most(rng: &mut Rng, plan: &mut Plan) {
    let damage = plan.faults.extract_if(.., |fault| fault.what.damages());
    let last = damage.filter(|fault| matches!(fault.what, Fault::Flip { .. })).last();

    plan.faults.extend(last.filter(|_| rng.percent(50)));
}

/// Keeps a single fault from taking up the whole load.
pub(super) fn shorten_faults(plan: &mut Plan, may_last: bool) {
    for fault in &mut plan.faults {
        let Some(ms) = fault.what.duration_mut() else { continue };

        *ms = (*ms).min(plan.load_ms / 4);
        if !may_last {
            *ms = (*ms).min(plan.load_ms.saturating_sub(fault.at_ms + 1));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dense_plans_have_fewer_clients_and_more_faults() {
        let sums = |draw: fn(u64, usize) -> Plan| {
            let plans = (0..100).map(|seed| draw(seed, 3));
            plans.fold((0, 0), |sum, plan| (sum.0 + plan.users.len(), sum.1 + plan.faults.len()))
        };
        let (dense_clients, dense_faults) = sums(Plan::draw_dense);
        let (large_clients, large_faults) = sums(Plan::draw_cluster);

        assert!(5 * dense_clients < 4 * large_clients, "{dense_clients} and {large_clients}");
        assert!(dense_faults > 2 * large_faults, "{dense_faults} and {large_faults}");
    }

    #[test]
    fn faults_strike_only_clients_that_are_left() {
        for seed in 0..200 {
            let mut plan = Plan::draw_dense(seed, [1, 3, 5][seed as usize % 3]);
            let mut targets = plan.faults.iter_mut().filter_map(|fault| fault.what.user_mut());

            assert!(targets.all(|user| *user < plan.users.len()), "seed {seed}");
        }
    }
}
