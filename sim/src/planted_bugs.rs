//! Planted bugs: each patch in `sim/mutants` plants a historical bug in a copy of the sources,
//! which a claim must detect.
//!
//! A claim named in the patch detects the bug if it breaks in a seed in which nothing breaks
//! without the bug.

mod check;
mod patch;
mod pipe;
mod search;
mod table;
mod verdict;
mod workshop;

use std::path::Path;

pub use check::check_types;
pub use patch::PlantedBug;
pub use search::serve;
pub use table::Table;
pub use verdict::{Detection, Row};
pub use workshop::Workshop;

use crate::batch;
use crate::rng::Rng;
use crate::run;

/// The effort to spend on detecting a bug.
#[derive(Clone, Debug)]
pub struct Options {
    /// The first seed.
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

/// Plants a bug, and searches for a seed in which a claim that should detect it breaks.
pub fn judge(bug: PlantedBug, workshop: &Workshop, options: &Options) -> Row {
    let outcome = detect(&bug, workshop, options);
    Row { bug, outcome }
}

fn detect(bug: &PlantedBug, workshop: &Workshop, options: &Options) -> Result<Detection, String> {
    let program = workshop.build(bug, options.jobs)?;
    let seeds = options.from..options.from.saturating_add(options.limit);
    let found = search::search(&program, bug, &seeds, options.jobs)?;

    verdict::of_seeds(bug, &seeds, found, |seed| clean(bug, workshop, seed))
}

/// Returns the claim that breaks in a seed without the bug, if any. The runner was built from the
/// unchanged sources, but without the shell.
fn clean(bug: &PlantedBug, workshop: &Workshop, seed: u64) -> Option<String> {
    if !bug.in_shell {
        let broken = run::run(bug.brokers.plan(seed), false).broken;
        return broken.map(|b| format!("{}: {}", b.claim, b.story));
    }
    let built = workshop.build_clean(true, 1);
    let found = built.and_then(|program| search::search(&program, bug, &(seed..seed + 1), 1));
    match found {
        Ok(found) => found
            .seen
            .into_iter()
            .chain(found.others)
            .next()
            .map(|(_, b)| format!("{}: {}", b.claim, b.story)),
        Err(why) => Some(why),
    }
}
