//! Runs seeds until a claim breaks that should detect a planted bug. `quipu-sim mutants` builds
//! this program from sources that have the bugs behind switches.

use std::path::Path;

use quipu_sim::planted_bugs::{PlantedBug, serve, serve_stored};

/// The allocator of `quipu-sim`, so that a seed costs the same as there.
#[cfg(not(madsim))]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const USAGE: &str = "usage: until_broken PATCH FROM TO JOBS [PLAN]";

fn main() -> Result<(), String> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [patch, from, to, jobs, plan @ ..] = &args[..] else { return Err(USAGE.to_string()) };
    let number = |text: &str| text.parse::<u64>().map_err(|_| USAGE);

    let bug = PlantedBug::read(Path::new(patch))?;
    let seeds = number(from)?..number(to)?;
    let jobs = number(jobs)? as usize;

    match plan {
        [] => serve(&bug, seeds, jobs),
        [plan] => serve_stored(&bug, seeds, jobs, Path::new(plan))?,
        _ => return Err(USAGE.to_string()),
    }
    Ok(())
}
