//! Commands of the two simulators, `quipu-sim` and the shell on madsim, and the new seeds of
//! searches.

use std::ops::Range;
use std::process::Command;

use crate::builds::built_simulator;
use crate::process::{cargo, command, output};

/// Returns the first seed of a search: `FIRST_SEED`, or else one that the commit selects.
pub(crate) fn first_drawn() -> u64 {
    let of_commit = || u64::from_str_radix(commit()?.get(..7)?, 16).ok();
    given_seed().ok().flatten().or_else(of_commit).unwrap_or(0)
}

/// Returns the number in `FIRST_SEED`, if that is set.
pub(crate) fn given_seed() -> Result<Option<u64>, String> {
    let parse = |text: String| text.parse().map_err(|_| format!("FIRST_SEED={text} is no number"));
    std::env::var("FIRST_SEED").ok().map(parse).transpose()
}

/// Returns the seeds in `SEEDS`, if that is set.
pub(crate) fn given_range() -> Result<Option<Range<u64>>, String> {
    let parse = |text: &str| {
        let (first, end) = text.split_once("..")?;
        Some(first.parse().ok()?..end.parse().ok()?).filter(|range| !range.is_empty())
    };
    let checked =
        |text: String| parse(&text).ok_or(format!("SEEDS={text} is no range such as 0..500"));

    std::env::var("SEEDS").ok().map(checked).transpose()
}

/// Returns the first `count` seeds of a search.
pub(crate) fn drawn(count: u64) -> Range<u64> {
    let first = first_drawn();
    first..first + count
}

/// Returns the commit of the work tree, if git knows it.
fn commit() -> Option<String> {
    output(command("git", &["rev-parse", "HEAD"])).ok().map(|hash| hash.trim().to_string())
}

/// Runs these seeds of clusters of `brokers` brokers: `1`, `3`, `5` or `mixed`.
pub(crate) fn sweep(seeds: &Range<u64>, brokers: &str) -> Command {
    simulator(&["sweep", "--brokers", brokers, "--seeds", &format!("{seeds:?}")])
}

/// Runs a fixed range of seeds. Claims must apply in enough of them, and the probes must be hit.
pub(crate) fn floors() -> Command {
    with_floors(&(0..1_500))
}

/// Runs these seeds in the same way.
pub(crate) fn with_floors(seeds: &Range<u64>) -> Command {
    let mut command = sweep(seeds, "mixed");
    command.arg("--floors");
    command
}

/// Selects up to `count` planted bugs, in an order that depends on the first seed.
pub(crate) fn mutants(count: usize) -> Command {
    simulator(&["mutants", "--drawn", &count.to_string(), "--by", &first_drawn().to_string()])
}

/// Returns the command that runs `quipu-sim` with these arguments. It must have been built.
pub(crate) fn simulator(arguments: &[&str]) -> Command {
    command(&built_simulator().to_string_lossy(), arguments)
}

/// Runs every test of the shell on madsim with each of these seeds.
pub(crate) fn madsim(seeds: &Range<u64>) -> Command {
    with_madsim_seeds(simtest(), seeds)
}

/// Lets a command that runs tests on madsim run each with each of these seeds.
pub(crate) fn with_madsim_seeds(mut command: Command, seeds: &Range<u64>) -> Command {
    command.env("MADSIM_TEST_SEED", seeds.start.to_string());
    command.env("MADSIM_TEST_NUM", (seeds.end - seeds.start).to_string());
    command
}

/// Returns the `cargo simtest` command for the tests of the shell on madsim.
fn simtest() -> Command {
    // With the server's features, core is the one that the simulator was built with.
    on_madsim(cargo(&["simtest", "--locked", "-p", "quipu"]))
}

/// Selects the tests of the shell on madsim.
pub(crate) fn on_madsim(mut command: Command) -> Command {
    command.args(["--test", "sim"]);
    // Another wrapper would replace the one that switches the simulator on.
    command.env_remove("RUSTC_WRAPPER");
    command
}

/// Builds the tests of the shell on madsim and does not run them.
pub(crate) fn madsim_build() -> Command {
    let mut command = simtest();
    command.arg("--no-run");
    command
}
