//! The planted bugs, each of which a claim of the simulator must detect, and the build that has them.

use std::ops::Range;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use crate::builds;
use crate::process::{Ending, Tally, command, follow};
use crate::report::Outcome;
use crate::simulators::{mutants, with_madsim_seeds};

/// The approximate time until drawn seeds detect a rare bug.
const ONE_BUG: Duration = Duration::from_secs(60);

/// More bugs than there are, so that all are planted, in an order that depends on the commit.
const ALL: usize = 10_000;

/// Builds the simulator that plants the bugs. It needs no optimization for that.
pub(crate) fn planter() -> Command {
    builds::like_the_tests(&["--bin=quipu-sim"])
}

/// Builds a copy of the sources with overflow checks, libFuzzer's counters, and each bug behind a
/// switch. The [`planter`] must have been built.
pub(crate) fn build() -> Command {
    command(&builds::target().join("debug/quipu-sim").to_string_lossy(), &["mutants", "--build"])
}

/// Returns the path of a program of that build: `quipu-sim`, or a fuzz target.
pub(crate) fn checked_program(name: &str) -> PathBuf {
    builds::target().join("mutants/debug").join(name)
}

/// Runs a program of that build.
pub(crate) fn checked(program: &str, arguments: &[&str]) -> Command {
    command(&checked_program(program).to_string_lossy(), arguments)
}

/// Runs the tests of the shell on madsim in that build, with each of these seeds.
pub(crate) fn shell_tests(seeds: &Range<u64>) -> Command {
    with_madsim_seeds(checked("quipu-sim", &["mutants", "--test-shell"]), seeds)
}

/// Searches drawn seeds for each bug. Only one seed in thousands detects a rare one.
pub(crate) fn search(from: u64) -> Command {
    let mut search = checked("quipu-sim", &["mutants", "--no-build", "--similar-first"]);
    search.arg("--limit=20000").arg(format!("--from={from}"));
    search
}

/// Searches drawn seeds for one bug after the other until the time is over. A bug does not count if
/// its search is still running then.
pub(crate) fn plant(time: Duration) -> (Tally, Outcome) {
    if ONE_BUG > time {
        let why = format!(
            "a bug takes about {} s, but there were only {} s",
            ONE_BUG.as_secs(),
            time.as_secs()
        );
        return (Tally::default(), Outcome::Skipped(why));
    }

    let mut search = mutants(ALL);
    search.arg("--search");

    let mut seen = 0;
    let mut unseen = Vec::new();
    let (_, ending) = follow(search, time, |line| {
        match judged(line) {
            Some((_, true)) => seen += 1,
            Some((id, false)) => unseen.push(id.to_string()),
            None => {}
        }
        Duration::ZERO
    });
    let tally = Tally { passed: seen, failed: unseen.len(), skipped: 0 };
    let outcome = match ending {
        _ if !unseen.is_empty() => {
            let ids = unseen.join(" ");
            let again = format!("cargo run --release --bin quipu-sim -- mutants --search {ids}");
            Outcome::Failed(format!("no check detects {ids}; to repeat: {again}"))
        }
        Ending::Failed(why) => Outcome::Failed(why),
        Ending::Stopped if seen == 0 => {
            Outcome::Skipped(format!("the first bug was not judged within {} s", time.as_secs()))
        }
        Ending::Succeeded | Ending::Stopped => Outcome::Passed,
    };
    (tally, outcome)
}

/// Parses a row of the table that `quipu-sim mutants` prints. Returns the id of the bug and whether
/// it was detected.
fn judged(row: &str) -> Option<(&str, bool)> {
    let id = row.strip_prefix("| ")?.split(' ').next()?;
    let numbered = id.starts_with(|first: char| first.is_ascii_uppercase())
        && id.len() > 1
        && id[1..].bytes().all(|byte| byte.is_ascii_digit());
    numbered.then(|| (id, !row.contains("| NOBODY ")))
}

#[test]
fn bug_table_rows_are_parsed() {
    let seen =
        "| A05 | stale-diverging-answer | M4              | M4      | 28           | 29     |";
    let unseen =
        "| C17 | a-name                 | S1 H1           | NOBODY  |              |        |";
    assert_eq!([judged(seen), judged(unseen)], [Some(("A05", true)), Some(("C17", false))]);
    for other in ["| id  | bug  | meant to see it |", "| --- | ---- |", "A05: before, P1 broke", ""]
    {
        assert_eq!(judged(other), None, "{other}");
    }
}
