//! Shrinks a plan that detects a planted bug, so that it is worth storing.
//!
//! Any change of the broker or the simulator shifts the timing of a run, like another seed would.
//! The smallest plan that breaks a claim under one seed would detect nothing after that. So a plan
//! is judged by its cost: the simulated events until it has detected the bug under several seeds.

use std::path::PathBuf;

use super::search::Program;
use super::stored_plan;
use crate::plan::{Deeds, Plan};

/// The number of seeds under which a plan must detect its bug.
const DETECTIONS: usize = 2;

/// By how many percent a smaller plan may cost more. Costs vary with the seeds.
const TOLERANCE_PERCENT: u64 = 10;

/// The shortest load that is tried, in milliseconds.
const SHORTEST_LOAD_MS: u64 = 500;

/// The best plan so far.
pub(super) struct Recorder<'a> {
    program: &'a Program<'a>,
    /// The file through which the program gets a plan.
    trial: PathBuf,
    events_left: u64,
    best: Plan,
    /// The cost of `best`, or the most that a plan may cost while none has been good enough.
    cost: u64,
}

impl<'a> Recorder<'a> {
    /// Starts with a plan that detects the bug, and may simulate about `events` events.
    pub(super) fn new(program: &'a Program<'a>, trial: PathBuf, plan: Plan, events: u64) -> Self {
        Recorder { program, trial, events_left: events, best: plan, cost: events / 2 }
    }

    /// Returns the cheapest plan found. Its own seed detects the bug.
    pub(super) fn shrink(mut self) -> Plan {
        self.adopt(self.best.clone());

        // Expectations hold only for the whole load.
        if self.best.expectations.is_none() {
            if !self.best.ends_early {
                self.adopt(Plan { ends_early: true, ..self.best.clone() });
            }
            self.shorten_load();
            self.remove(|plan| plan.users.len(), without_user);
            self.remove(|plan| plan.faults.len(), without_fault);
        }
        self.best
    }

    fn shorten_load(&mut self) {
        loop {
            let load_ms = self.best.load_ms / 2;
            let mut shorter = Plan { load_ms, ..self.best.clone() };
            shorter.faults.retain(|fault| fault.at_ms < load_ms);

            if load_ms < SHORTEST_LOAD_MS || !self.adopt(shorter) {
                return;
            }
        }
    }

    /// Removes ranges of clients or faults: half of them at first, then fewer.
    fn remove(&mut self, count: fn(&Plan) -> usize, without: fn(Plan, usize) -> Plan) {
        let mut length = count(&self.best).div_ceil(2);
        while length > 0 {
            for end in (1..=count(&self.best)).rev().step_by(length) {
                let range = end.saturating_sub(length)..end;
                let fewer = range.rev().fold(self.best.clone(), without);
                if count(&fewer) < count(&self.best) {
                    self.adopt(fewer);
                }
            }
            length /= 2;
        }
    }

    /// Makes a plan the best one, unless it costs more or proves nothing.
    fn adopt(&mut self, plan: Plan) -> bool {
        let Some((seed, cost)) = self.measure(&plan) else { return false };
        self.best = Plan { seed, ..plan };
        self.cost = cost;
        true
    }

    /// Returns the last seed that detected the bug, and the cost of the plan. The plan's own seed
    /// is left out, because it was chosen for its luck.
    fn measure(&mut self, plan: &Plan) -> Option<(u64, u64)> {
        let ceiling = self.cost + self.cost / 100 * TOLERANCE_PERCENT;
        stored_plan::write(&self.trial, plan).ok()?;

        let mut seed = plan.seed;
        let mut cost = 0;
        let mut detections = 0;
        while detections < DETECTIONS {
            // A plan that is far behind is not run to the ceiling.
            if self.events_left == 0 || cost > ceiling / DETECTIONS as u64 * (detections as u64 + 1)
            {
                return None;
            }

            seed += 1;
            let found = self.program.with_bug(Some(&self.trial), &(seed..seed + 1), 1).ok()?;
            cost += self.spend(found.events);
            detections += usize::from(found.seen.is_some());
        }

        let clean = self.program.without_bug(Some(&self.trial), seed).ok()?;
        cost += self.spend(clean.events);
        (cost <= ceiling && clean.first_broken().is_none()).then_some((seed, cost))
    }

    /// Returns the cost of a run, which is never zero, and subtracts it from the events left.
    fn spend(&mut self, events: u64) -> u64 {
        let cost = events.max(1);
        self.events_left = self.events_left.saturating_sub(cost);
        cost
    }
}

/// Removes a client, unless it creates the topics.
fn without_user(mut plan: Plan, user: usize) -> Plan {
    if !matches!(plan.users[user].does, Deeds::Operate(_)) {
        plan.remove_user(user);
    }
    plan
}

fn without_fault(mut plan: Plan, fault: usize) -> Plan {
    plan.faults.remove(fault);
    plan
}
