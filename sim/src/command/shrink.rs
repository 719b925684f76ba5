//! Shrinks a plan: removes faults, clients and time as long as the same claim still breaks.

use std::path::Path;

use super::plan_file;
use crate::plan::{Deeds, Plan};
use crate::run;

/// How many runs it may take to shrink a plan.
const MAX_RUNS: usize = 400;

/// `quipu-sim shrink`. Returns true if all claims of the plan hold, so that there is nothing to
/// shrink.
pub(super) fn command(plan: Plan, out: Option<&Path>) -> Result<bool, String> {
    let Some(broken) = run::run(plan.clone(), false).broken else {
        println!("all claims hold for seed {}: there is nothing to shrink", plan.seed);
        return Ok(true);
    };
    let shrunk = shrink(plan, broken.claim);
    eprintln!(
        "{} breaks with {} faults and {} clients",
        broken.claim,
        shrunk.faults.len(),
        shrunk.users.len()
    );
    match out {
        None => println!("{}", plan_file::to_json(&shrunk)),
        Some(path) => std::fs::write(path, plan_file::to_json(&shrunk))
            .map_err(|e| format!("the plan cannot be written to {}: {e}", path.display()))?,
    }
    Ok(false)
}

/// Returns the smallest plan found for which the claim breaks.
pub(super) fn shrink(plan: Plan, claim: &str) -> Plan {
    // Expectations hold only for the whole load.
    if plan.expectations.is_some() {
        return plan;
    }

    let mut search = Search { claim, runs: 0 };
    let mut best = plan;
    loop {
        let before = (best.faults.len(), best.users.len(), best.load_ms);
        best = search.fewer_faults(best);
        best = search.fewer_users(best);
        best = search.less_time(best);
        if before == (best.faults.len(), best.users.len(), best.load_ms) || search.runs >= MAX_RUNS
        {
            return best;
        }
    }
}

struct Search<'a> {
    claim: &'a str,
    runs: usize,
}

impl Search<'_> {
    fn breaks(&mut self, plan: &Plan) -> bool {
        self.runs += 1;
        self.runs <= MAX_RUNS
            && run::run(plan.clone(), false).broken.is_some_and(|b| b.claim == self.claim)
    }

    /// Removes ranges of faults, half of them at first, then fewer.
    fn fewer_faults(&mut self, mut best: Plan) -> Plan {
        let mut stretch = best.faults.len().div_ceil(2);
        while stretch > 0 {
            let mut at = 0;
            while at < best.faults.len() {
                let mut fewer = best.clone();
                fewer.faults.drain(at..(at + stretch).min(best.faults.len()));
                if self.breaks(&fewer) { best = fewer } else { at += stretch }
            }
            stretch = if stretch == 1 { 0 } else { stretch.div_ceil(2) };
        }
        best
    }

    fn fewer_users(&mut self, mut best: Plan) -> Plan {
        for user in (0..best.users.len()).rev() {
            if !matches!(best.users[user].does, Deeds::Operate(_)) {
                let fewer = without(&best, user);
                if self.breaks(&fewer) {
                    best = fewer;
                }
            }
        }
        best
    }

    fn less_time(&mut self, best: Plan) -> Plan {
        let half = Plan { load_ms: best.load_ms / 2, ..best.clone() };
        if half.load_ms > 200 && self.breaks(&half) { half } else { best }
    }
}

/// Returns the plan without one client.
fn without(plan: &Plan, gone: usize) -> Plan {
    let mut plan = plan.clone();
    plan.remove_user(gone);
    plan
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::fault::Fault;

    #[test]
    fn shrinking_a_plan_keeps_fault_targets() {
        let plan =
            (0..).map(Plan::draw).find(|p| p.users.len() > 4).expect("some plan has five clients");
        let cut = |user| crate::plan::fault::FaultPlan {
            at_ms: 1,
            what: Fault::KillUser { user, down_ms: 1 },
        };
        let plan = Plan { faults: vec![cut(1), cut(2), cut(4)], ..plan };
        let left: Vec<usize> = without(&plan, 2)
            .faults
            .iter()
            .map(|f| match f.what {
                Fault::KillUser { user, .. } => user,
                _ => usize::MAX,
            })
            .collect();
        assert_eq!(left, [1, 3]);
    }
}
