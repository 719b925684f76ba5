//! Commands of the two simulators, `quipu-sim` and the shell on madsim, and the seeds that a commit
//! selects for them.

use std::fs;
use std::ops::Range;
use std::process::Command;

use crate::builds::built_simulator;
use crate::process::{cargo, command, output, root};

/// Returns the first seed that this commit selects. Everybody who tests a commit runs the same
/// seeds, and each commit runs others.
pub(crate) fn first_drawn() -> u64 {
    commit().and_then(|hash| u64::from_str_radix(hash.get(..7)?, 16).ok()).unwrap_or(0)
}

/// Returns the first `count` seeds that this commit selects.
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
    simulator(&["sweep", "--brokers", brokers, "--seeds", &written(seeds)])
}

/// Runs these seeds in two processes, which must have the same histories.
pub(crate) fn determinism(seeds: &Range<u64>) -> Command {
    simulator(&["determinism", "--brokers", "mixed", "--seeds", &written(seeds)])
}

fn written(seeds: &Range<u64>) -> String {
    format!("{}..{}", seeds.start, seeds.end)
}

/// Plants up to `count` bugs that this commit selects, one after the other, in a copy of
/// the sources. A claim of the simulator must detect each.
pub(crate) fn mutants(count: usize) -> Command {
    let by = commit().unwrap_or_else(|| "no commit".into());
    simulator(&["mutants", "--drawn", &count.to_string(), "--by", &by])
}

/// Returns the command that runs `quipu-sim` with these arguments. It must have been built.
pub(crate) fn simulator(arguments: &[&str]) -> Command {
    command(&built_simulator().to_string_lossy(), arguments)
}

/// Runs every test of the shell on madsim with each of these seeds.
pub(crate) fn madsim(seeds: &Range<u64>) -> Command {
    let mut command = simtest();
    command.env("MADSIM_TEST_SEED", seeds.start.to_string());
    command.env("MADSIM_TEST_NUM", (seeds.end - seeds.start).to_string());
    command
}

/// Returns the `cargo simtest` command for the tests of the shell on madsim.
fn simtest() -> Command {
    // With the server's features, core is the one that the simulator was built with.
    on_madsim(cargo(&["simtest", "--locked", "-p", "quipu"]))
}

/// Runs clippy for the code that `cfg(madsim)` hides from other builds.
pub(crate) fn madsim_clippy() -> Command {
    // With the workspace's features, core is the one that the step `clippy` has checked.
    let mut command = on_madsim(cargo(&[
        "clippy",
        "--config=.cargo/madsim.toml",
        "--target-dir=target/madsim",
        "--workspace",
        "--locked",
        "--example=until_broken",
    ]));
    command.args(["--", "-D", "warnings"]);
    command
}

/// Selects the tests of the shell on madsim.
fn on_madsim(mut command: Command) -> Command {
    for name in madsim_tests() {
        command.args(["--test", &name]);
    }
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

/// Returns the names of the files in sim/tests that contain `cfg(madsim)`. In an ordinary build
/// each of them is empty.
pub(crate) fn madsim_tests() -> Vec<String> {
    let Ok(entries) = fs::read_dir(root().join("sim/tests")) else { return Vec::new() };
    let mut names: Vec<String> = entries
        .filter_map(Result::ok)
        .filter(|entry| {
            fs::read_to_string(entry.path()).is_ok_and(|text| text.contains("#![cfg(madsim)]"))
        })
        .filter_map(|entry| {
            entry.path().file_stem().map(|stem| stem.to_string_lossy().into_owned())
        })
        .collect();
    names.sort();
    names
}
