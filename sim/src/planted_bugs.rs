//! Planted bugs: each patch in `sim/mutants` plants a historical bug in a copy of the sources,
//! which a claim must detect. The copy is built once, with each bug behind a switch.
//!
//! A claim named in the patch detects the bug if it breaks in a seed in which nothing breaks
//! without the bug.

mod check;
mod patch;
mod pipe;
mod record;
mod search;
mod similar_plans;
mod stored_plan;
mod switches;
mod table;
mod verdict;
mod workshop;

use std::ops::Range;
use std::path::Path;

pub use check::check_types;
pub use patch::PlantedBug;
pub use search::{serve, serve_stored};
pub use table::Table;
pub use verdict::{Detection, Row};
pub use workshop::Workshop;

use crate::batch;
use crate::plan::Plan;
use crate::rng::Rng;
use record::Recorder;
use search::Program;

/// The number of seeds that run before the others are ranked. Many bugs need no more.
const UNRANKED: u64 = 20;

/// The effort to spend on detecting a bug.
#[derive(Clone, Debug)]
pub struct Options {
    /// The first seed of a search. A stored plan has its own.
    pub from: u64,
    /// The number of seeds after which a bug counts as undetected.
    pub limit: u64,
    /// The number of seeds that run at once.
    pub jobs: usize,
}

/// Returns the planted bugs with these ids, or all if `ids` is empty. `root` is the root of the
/// sources.
pub fn named(root: &Path, ids: &[String]) -> Result<Vec<PlantedBug>, String> {
    let all = patch::all(root)?;
    if let Some(unknown) = ids.iter().find(|id| !all.iter().any(|bug| bug.id == **id)) {
        let known: Vec<&str> = all.iter().map(|bug| bug.id.as_str()).collect();
        return Err(format!("there is no planted bug {unknown}; there are {}", known.join(" ")));
    }
    Ok(all.into_iter().filter(|bug| ids.is_empty() || ids.contains(&bug.id)).collect())
}

/// Draws `count` of the bugs. The text `by`, such as the name of a commit, determines the draw, so
/// everyone gets the same.
pub fn drawn(root: &Path, count: usize, by: &str) -> Result<Vec<PlantedBug>, String> {
    let mut all = patch::all(root)?;
    let mut rng = Rng::new(batch::hash(by.as_bytes()));
    let count = count.min(all.len());
    Ok((0..count).map(|_| all.remove(rng.below(all.len() as u64) as usize)).collect())
}

/// Checks that every patch can still be applied. The error names those that cannot, and why.
pub fn check_apply(root: &Path) -> Result<(), String> {
    let all = patch::all(root)?;
    let wrong: Vec<String> =
        all.iter().filter_map(|bug| workshop::applies(root, bug).err()).collect();
    if wrong.is_empty() { Ok(()) } else { Err(wrong.join("\n")) }
}

/// Where the plans come from that should detect a bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Plans {
    /// The stored plan of the bug runs under its own seed, and then under the following ones.
    Stored,
    /// Each seed draws a plan.
    Drawn,
    /// Each seed draws a plan, and the plans that resemble the stored one run early.
    SimilarFirst,
}

/// Runs seeds until a claim breaks that should detect the bug. Also returns the plan in which it
/// broke. The workshop must have been built.
pub fn detect(
    bug: &PlantedBug,
    workshop: &Workshop,
    plans: Plans,
    options: &Options,
) -> Result<(Detection, Plan), String> {
    let file = (plans == Plans::Stored).then(|| bug.plan_path());
    let file = file.as_deref();
    let from = file.map(stored_plan::read).transpose()?.map_or(options.from, |plan| plan.seed);
    let seeds = from..from.saturating_add(options.limit);

    let program = Program { path: workshop.program(bug), bug };

    // The runner cannot draw the plans of the shell.
    let mut found = if plans == Plans::SimilarFirst && !bug.in_shell {
        program.with_bug_in_turn(similar_first(bug, seeds.clone())?)?
    } else {
        program.with_bug(file, &seeds, options.jobs)?
    };
    let plan = found.plan.take().unwrap_or_default();

    let detection = verdict::of_seeds(bug, &seeds, found, |seed| {
        program.without_bug(file, seed).map_or_else(Some, |clean| clean.first_broken())
    })?;
    let plan = serde_json::from_str(&plan).map_err(|e| format!("the reported plan: {e}"))?;
    Ok((detection, plan))
}

/// Returns the seeds in the order of [`Plans::SimilarFirst`].
fn similar_first(bug: &PlantedBug, seeds: Range<u64>) -> Result<impl Iterator<Item = u64>, String> {
    let stored = stored_plan::read(&bug.plan_path())?;
    let split = seeds.start.saturating_add(UNRANKED).min(seeds.end);
    let rank = move || similar_plans::ranked(&stored, split..seeds.end, |it| bug.brokers.plan(it));

    Ok((seeds.start..split).chain(std::iter::once_with(rank).flatten()))
}

/// Shrinks a plan that detects the bug for about `events` simulated events, and stores it.
pub fn record(
    bug: &PlantedBug,
    workshop: &Workshop,
    plan: Plan,
    events: u64,
) -> Result<(), String> {
    let program = Program { path: workshop.program(bug), bug };
    let shrunk = Recorder::new(&program, workshop.trial_plan(bug), plan, events).shrink();
    stored_plan::write(&bug.plan_path(), &shrunk)
}
