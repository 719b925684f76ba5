//! Draws the bursts of brief faults in narrow and dense plans. In a dense one, clients are busy when
//! a burst begins, and slow while the cluster recovers. Many of the faults wait for a trigger. None
//! damages a disk.

use std::ops::Range;

use super::cluster::{ALL, ALONE, draw_of_kind};
use super::faults::CRASH_WRITING;
use crate::plan::Plan;
use crate::plan::fault::{Fault, FaultPlan};
use crate::plan::load_bursts::{Tide, between};
use crate::plan::trigger::Trigger;
use crate::rng::Rng;

/// How long clients are busy before a burst, in milliseconds.
const LEAD_MS: u64 = 150;
/// The time over which the faults of a burst are spread, in milliseconds.
const BURST_MS: u64 = 300;
/// The longest fault, in milliseconds. It exceeds the timeouts of a dense plan.
const LONGEST_MS: u64 = 2_000;

/// The kinds, triggers and sizes of a plan's bursts.
pub(super) struct Variety {
    kinds: Vec<u64>,
    triggers: Vec<Trigger>,
    /// The percentage of the faults that wait for a trigger.
    triggered_percent: u64,
    /// The percentage of those that stop their broker between two disk operations.
    crash_percent: u64,
    most_in_a_burst: u64,
    /// The average time between two bursts, in milliseconds.
    gap_ms: u64,
    /// The factor by which clients are slower between the bursts.
    ease: u64,
}

impl Variety {
    /// Draws large bursts of many kinds.
    pub(super) fn wide(rng: &mut Rng, plan: &Plan) -> Variety {
        let kinds = between(rng, 4, 12);

        Variety {
            kinds: draw_kinds(rng, plan, kinds),
            triggers: draw_triggers(rng, plan.servers.len() > 1),
            triggered_percent: 40,
            ease: between(rng, 4, 16),
            gap_ms: between(rng, 500, 1_500),
            crash_percent: rng.pick(&[0, 0, 50]),
            most_in_a_burst: 16,
        }
    }

    /// Draws small bursts that repeat a few kinds and triggers, so that one window is hit often.
    pub(super) fn narrow(rng: &mut Rng, plan: &Plan) -> Variety {
        let is_cluster = plan.servers.len() > 1;
        let kinds = 1 + rng.below(3);
        let triggers = draw_triggers(rng, is_cluster);

        Variety {
            kinds: draw_kinds(rng, plan, kinds),
            triggers: vec![rng.pick(&triggers), rng.pick(&triggers)],
            triggered_percent: 60,
            ease: 1,
            gap_ms: if is_cluster { between(rng, 300, 900) } else { between(rng, 50, 300) },
            crash_percent: rng.pick(&[0, 50, 100]),
            most_in_a_burst: 6,
        }
    }
}

/// Adds the bursts, and the changes of the load around them. No burst falls into the outage.
pub(super) fn draw_bursts(rng: &mut Rng, plan: &mut Plan, variety: &Variety, outage: Range<u64>) {
    let Variety { gap_ms, ease, .. } = *variety;

    let mut begins_ms = between(rng, 600, 1_500);
    plan.tides.push(Tide { at_ms: 0, ease });

    while begins_ms + BURST_MS < plan.load_ms {
        if outage.contains(&(begins_ms + BURST_MS)) {
            begins_ms = outage.end + rng.below(gap_ms);
            continue;
        }

        plan.tides.push(Tide { at_ms: begins_ms - LEAD_MS, ease: 1 });
        plan.tides.push(Tide { at_ms: begins_ms + LEAD_MS, ease });

        for _ in 0..2 + rng.below(variety.most_in_a_burst - 1) {
            let at_ms = begins_ms + rng.below(BURST_MS);
            let trigger =
                rng.percent(variety.triggered_percent).then(|| rng.pick(&variety.triggers));

            // Only this kind stops a broker between the disk operations that follow a trigger.
            let is_crash = trigger.is_some() && rng.percent(variety.crash_percent);
            let kind = if is_crash { CRASH_WRITING } else { rng.pick(&variety.kinds) };

            let fault = draw_brief_fault(rng, plan, kind, trigger, at_ms);
            plan.faults.push(fault);
        }
        begins_ms += BURST_MS + gap_ms / 2 + rng.below(gap_ms);
    }

    plan.faults.sort_by_key(|fault| fault.at_ms);
    plan.tides.sort_by_key(|tide| tide.at_ms);
}

/// Adds a few faults that wait for one trigger.
pub(super) fn draw_faults_on(rng: &mut Rng, plan: &mut Plan, trigger: Trigger) {
    let kinds = between(rng, 4, 12);

    for kind in draw_kinds(rng, plan, kinds) {
        let at_ms = rng.below(plan.load_ms);
        let fault = draw_brief_fault(rng, plan, kind, Some(trigger), at_ms);

        plan.faults.push(fault);
    }
}

/// Draws so many kinds of faults. Jumps of clocks are left out, because they add up.
fn draw_kinds(rng: &mut Rng, plan: &Plan, wanted: u64) -> Vec<u64> {
    let all = if plan.servers.len() > 1 { ALL } else { ALONE };
    let mut kinds = Vec::new();

    while kinds.len() < wanted as usize {
        let kind = rng.below(all);
        let example = draw_of_kind(rng, kind, plan.servers.len(), plan.users.len());

        if !example.damages() && !matches!(example, Fault::Jump { .. }) {
            kinds.push(kind);
        }
    }
    kinds
}

fn draw_triggers(rng: &mut Rng, is_cluster: bool) -> Vec<Trigger> {
    let mut triggers = vec![rng.pick(&[Trigger::Append, Trigger::Acknowledgement, Trigger::Roll])];

    triggers.extend(Trigger::LOCAL.into_iter().filter(|_| rng.percent(40)));
    triggers.extend(Trigger::OF_CLUSTERS.into_iter().filter(|_| is_cluster && rng.percent(60)));
    triggers
}

fn draw_brief_fault(
    rng: &mut Rng,
    plan: &Plan,
    kind: u64,
    trigger: Option<Trigger>,
    at_ms: u64,
) -> FaultPlan {
    let count = plan.servers.len();
    let mut what = draw_of_kind(rng, kind, count, plan.users.len());

    if let Some(ms) = what.duration_mut() {
        // A single broker has no timeouts to exceed, and nobody works while it is away.
        let is_long = count > 1 && rng.percent(20);
        let drawn_ms = if is_long { between(rng, 400, LONGEST_MS) } else { between(rng, 5, 300) };

        *ms = drawn_ms.min(plan.load_ms - at_ms - 1);
    }

    // Most triggered faults strike the broker that has triggered them.
    if trigger.is_none() || rng.percent(25) {
        what.aim(rng.below(count as u64) as usize);
    }

    if let Some(on) = trigger {
        let counts_operations = kind == CRASH_WRITING;
        let is_at_once = counts_operations || rng.percent(40);
        let after_us = if is_at_once { 0 } else { between(rng, 100, 10_000) };
        what = Fault::Triggered { on, after_us, what: Box::new(what) };
    }
    FaultPlan { at_ms, what }
}
