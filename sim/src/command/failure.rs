//! Prints a broken claim, with all that is needed to see it break again.

use std::process::Command;

use super::{plan_file, shrink};
use crate::claims::label;
use crate::plan::Plan;
use crate::plan::brokers::{Brokers, has_bucket};
use crate::watch::Broken;

/// Prints a failure, with the smallest plan that still fails if `small` is wanted.
pub(super) fn print(plan: &Plan, broken: &Broken, small: bool) {
    println!("\nCLAIM BROKEN  {}: {}", label(broken.claim), broken.says);
    println!("  story    {}", broken.story);
    println!("  seed     {}", plan.seed);
    println!("  commit   {}", commit());
    println!("  again    {}", again(plan));
    if small {
        let shrunk = shrink::shrink(plan.clone(), broken.claim);
        println!(
            "  shrunk   {} of {} faults, {} of {} clients, {} of {} ms",
            shrunk.faults.len(),
            plan.faults.len(),
            shrunk.users.len(),
            plan.users.len(),
            shrunk.load_ms,
            plan.load_ms
        );
        println!(
            "           as a plan for `quipu-sim run --plan FILE --trace`:\n{}",
            plan_file::to_json(&shrunk)
        );
    }
}

/// Returns the command that runs the seed of a plan again and prints its story.
pub(super) fn again(plan: &Plan) -> String {
    let is_drawn_for_three =
        || plan_file::to_json(plan) == plan_file::to_json(&Brokers::Three.plan(plan.seed));

    let among = match plan.servers.len() {
        _ if plan.bucket.is_some() && !has_bucket(plan.seed) => " --brokers tiered".to_owned(),
        1 => String::new(),
        _ if plan.expectations.is_some() && !is_drawn_for_three() => " --brokers loaded".to_owned(),
        brokers => format!(" --brokers {brokers}"),
    };
    format!("quipu-sim run --seed {}{among} --trace", plan.seed)
}

/// Returns the commit that this was run on, if git knows it.
fn commit() -> String {
    let asked =
        Command::new("git").args(["describe", "--always", "--dirty", "--abbrev=12"]).output();
    let told = asked
        .ok()
        .filter(|o| o.status.success())
        .map(|o| String::from_utf8_lossy(&o.stdout).trim().to_string());
    told.unwrap_or_else(|| "unknown".to_string())
}

#[test]
fn command_for_a_lasting_trouble_draws_the_same_plan() {
    let heals = |plan: &Plan| plan.expectations.is_some_and(|it| it.healed_at_ms.is_some());
    let plan = (0..10_000).map(|seed| Brokers::Three.plan(seed)).find(heals).unwrap();

    assert!(again(&plan).contains(" --brokers 3 "));
    assert!(again(&Brokers::Loaded.plan(plan.seed)).contains(" --brokers loaded "));
}
