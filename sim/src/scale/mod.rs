//! `quipu-sim scale`: what a very large cluster costs at rest, in a rolling restart, and when it
//! loses brokers. The state claims are not checked in these worlds.

mod measurement;
mod worlds;

use measurement::Figure;
use worlds::{Size, WORLDS};

/// Measures the named worlds, or all. Returns whether each came to its end, and no cost per broker
/// has more than doubled from 100 to 1,000 brokers.
///
/// # Errors
/// A name is unknown.
pub(crate) fn run(names: &[String]) -> Result<bool, String> {
    let mut measured = Vec::new();
    let mut problems = Vec::new();

    for size in select(names)? {
        println!("{}: {} brokers, {} partitions", size.name, size.brokers, size.partitions);
        match measurement::measure(size) {
            Ok(figures) => measured.push((size.name, figures)),
            Err(why) => problems.push(format!("{}: {why}", size.name)),
        }
    }

    let of = |size: Size| measured.iter().find(|(name, _)| *name == size.name);
    if let Some(((_, small), (_, large))) = of(WORLDS[0]).zip(of(WORLDS[1])) {
        problems.extend(small.iter().zip(large).filter_map(|(small, large)| growth(small, large)));
    }

    problems.iter().for_each(|problem| println!("WORSE: {problem}"));
    println!("checks: {} passed, {} failed, 0 skipped", measured.len(), problems.len());
    Ok(problems.is_empty())
}

fn growth(small: &Figure, large: &Figure) -> Option<String> {
    (large.is_per_broker && large.value > 2.0 * small.value)
        .then(|| format!("{} grows from {:.1} to {:.1}", large.name, small.value, large.value))
}

fn select(names: &[String]) -> Result<Vec<Size>, String> {
    let find = |name: &String| {
        let known = WORLDS.map(|size| size.name).join(", ");
        let unknown = || format!("there is no world {name:?}; the worlds are {known}");

        WORLDS.into_iter().find(|size| size.name == name).ok_or_else(unknown)
    };

    if names.is_empty() { Ok(WORLDS.into()) } else { names.iter().map(find).collect() }
}
