//! `quipu-sim perf`: throughput, latency and queues in fixed worlds whose links and disks have
//! costs. Time is simulated, so the figures are the same on every machine, and they are compared
//! with those in `sim/perf.txt`.

mod figures;
mod measurement;
mod worlds;

use std::path::Path;

use crate::plan::heavy_load::Conditions;
use worlds::WORLDS;

const RECORDED: &str = include_str!("../../perf.txt");

/// Measures the named worlds, or all. Returns whether every claim holds and no figure is worse than
/// recorded. With `record`, the figures are written to that file instead of being compared.
///
/// # Errors
/// A name is unknown, or the file cannot be written.
pub fn run(names: &[String], record: Option<&Path>) -> Result<bool, String> {
    let worlds = select(names)?;
    let mut table = figures::header() + "\n";
    let mut failed = 0;
    print!("{table}");

    for conditions in &worlds {
        let name = conditions.name;
        let problems = match measurement::measure(conditions) {
            Err(broken) => vec![format!("{name}: {} breaks: {}", broken.claim, broken.story)],
            Ok(figures) => {
                let row = figures.row(name) + "\n";
                print!("{row}");
                table += &row;

                if record.is_some() { Vec::new() } else { figures.worse_than(RECORDED, name) }
            }
        };

        problems.iter().for_each(|problem| println!("WORSE: {problem}"));
        failed += usize::from(!problems.is_empty());
    }

    if let Some(file) = record.filter(|_| failed == 0) {
        std::fs::write(file, table)
            .map_err(|error| format!("{} cannot be written: {error}", file.display()))?;
    }
    println!("checks: {} passed, {failed} failed, 0 skipped", worlds.len() - failed);
    Ok(failed == 0)
}

fn select(names: &[String]) -> Result<Vec<Conditions>, String> {
    let find = |name: &String| {
        WORLDS.into_iter().find(|world| world.name == name).ok_or_else(|| {
            format!(
                "there is no world {name:?}; the worlds are {}",
                WORLDS.map(|world| world.name).join(", ")
            )
        })
    };

    if names.is_empty() { Ok(WORLDS.into()) } else { names.iter().map(find).collect() }
}
