//! `quipu-sim run`: runs one plan, and prints its story or writes its page if wanted.

use std::path::Path;

use super::{failure, plan_file};
use crate::plan::Plan;
use crate::{replay, run};

/// Runs a plan, or only prints it. Returns true if all claims held.
pub(super) fn run(
    plan: Plan,
    trace: bool,
    show_plan: bool,
    html: Option<&Path>,
) -> Result<bool, String> {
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
    if let Some(path) = html {
        let page = replay::record(&plan, &outcome, &failure::again(&plan)).to_string();
        std::fs::write(path, page)
            .map_err(|why| format!("cannot write {}: {why}", path.display()))?;
        println!("open {} in a browser", path.display());
    }

    match &outcome.broken {
        None => Ok(true),
        Some(broken) => {
            failure::print(&plan, broken, false);
            Ok(false)
        }
    }
}
