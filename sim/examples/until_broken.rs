//! Runs seeds until a claim breaks that should detect a planted bug. `quipu-sim mutants` builds
//! this program from sources that contain the bug.

use std::path::Path;

use quipu_sim::planted_bugs::{PlantedBug, serve};

const USAGE: &str = "usage: until_broken PATCH FROM TO JOBS";

fn main() -> Result<(), String> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [patch, numbers @ ..] = &args[..] else { return Err(USAGE.to_string()) };
    let numbers: Vec<u64> = numbers.iter().filter_map(|number| number.parse().ok()).collect();
    let [from, to, jobs] = numbers[..] else { return Err(USAGE.to_string()) };

    serve(&PlantedBug::read(Path::new(patch))?, from..to, jobs as usize);
    Ok(())
}
