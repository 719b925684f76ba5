//! `quipu-sim run`: runs one plan, and prints its story if wanted.

use super::{failure, plan_file};
use crate::plan::Plan;
use crate::run;

/// Runs a plan, or only prints it. Returns true if all claims held.
pub(super) fn run(plan: Plan, trace: bool, show_plan: bool) -> Result<bool, String> {
    if show_plan {
        println!("{}", plan_file::to_json(&plan));
        return Ok(true);
    }
    let outcome = run::run(plan.clone(), trace);
    println!(
        "seed {}: {:.1} simulated seconds, {} events, {} steps of brokers, {} elections, {} \
         records acknowledged, {} read, {} faults, hash {:016x}",
        plan.seed,
        outcome.seconds,
        outcome.events,
        outcome.steps,
        outcome.elections,
        outcome.acknowledged,
        outcome.read,
        outcome.struck.values().sum::<u64>(),
        outcome.hash
    );
    if let Some(why) = outcome.discarded {
        println!("it proves nothing: {why}");
    }
    match &outcome.broken {
        None => Ok(true),
        Some(broken) => {
            failure::print(&plan, broken, false);
            Ok(false)
        }
    }
}
