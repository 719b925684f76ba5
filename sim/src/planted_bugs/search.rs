//! Searches for a seed in which a planted bug shows. This file has both sides of the pipe between
//! the runner and the program that it has built.

use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::patch::PlantedBug;
use super::pipe;
use crate::run::run;
use crate::watch::Broken;

/// How long it may take until the next seed ends. A bug that keeps seeds from ending proves
/// nothing.
const PATIENCE: Duration = Duration::from_secs(300);

/// A seed has ended. This is a line of the pipe.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Ended {
    pub(super) seed: u64,
    pub(super) broken: Option<Claimed>,
}

/// A claim that broke.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Claimed {
    pub(super) claim: String,
    pub(super) story: String,
}

/// The result of a search.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Found {
    /// The first seed in which a claim broke that should detect the bug.
    pub(super) seen: Option<(u64, Claimed)>,
    /// Other claims that broke during the search.
    pub(super) others: Vec<(u64, Claimed)>,
}

/// Runs seeds, in the program, until one breaks a claim that should detect the bug. Reports each
/// seed that has ended.
pub fn serve(bug: &PlantedBug, seeds: Range<u64>, jobs: usize) {
    // A panic counts as a broken claim, and the story has its message.
    crate::panics::keep_quiet();

    let next = AtomicU64::new(seeds.start);
    let first = AtomicU64::new(seeds.end);

    std::thread::scope(|scope| {
        for _ in 0..jobs.max(1) {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Relaxed);
                    if seed >= first.load(Relaxed) {
                        return;
                    }
                    let broken = broken_in(bug, seed);
                    let broken =
                        broken.map(|b| Claimed { claim: b.claim.to_string(), story: b.story });
                    if broken.as_ref().is_some_and(|b| bug.intends(&b.claim, &b.story)) {
                        first.fetch_min(seed, Relaxed);
                    }
                    // If nobody reads the pipe any more, nothing is left to do.
                    if !pipe::tell(&Ended { seed, broken }) {
                        return;
                    }
                }
            });
        }
    });
}

/// Runs a seed with the sources that this program was built from. Returns the claim that broke, if
/// any.
fn broken_in(bug: &PlantedBug, seed: u64) -> Option<Broken> {
    #[cfg(madsim)]
    if bug.in_shell {
        return crate::shell::run(crate::shell::plan_of(seed), false).broken;
    }
    assert!(!bug.in_shell, "{} is in the shell, but this program was built without it", bug.id);
    run(bug.brokers.plan(seed), false).broken
}

/// Starts the program, in the runner, and reads its results.
pub(super) fn search(
    program: &Path,
    bug: &PlantedBug,
    seeds: &Range<u64>,
    jobs: usize,
) -> Result<Found, String> {
    let mut command = Command::new(program);
    command.arg(&bug.path);
    command.args([seeds.start, seeds.end, jobs as u64].map(|n| n.to_string()));
    hear(command, bug, PATIENCE)
}

fn hear(command: Command, bug: &PlantedBug, patience: Duration) -> Result<Found, String> {
    let mut found = Found::default();
    match pipe::listen(command, patience, |ended| found.note(bug, ended)) {
        Ok(()) => Ok(found),
        Err(why) => found.or(format!("in a run of seeds, {why}")),
    }
}

impl Found {
    fn note(&mut self, bug: &PlantedBug, ended: Ended) {
        let Ended { seed, broken: Some(broken) } = ended else { return };
        if !bug.intends(&broken.claim, &broken.story) {
            self.others.push((seed, broken));
        } else if self.seen.as_ref().is_none_or(|(before, _)| seed < *before) {
            self.seen = Some((seed, broken));
        }
    }

    /// Returns the error, unless the bug had been detected before it happened.
    fn or(self, why: String) -> Result<Found, String> {
        if self.seen.is_some() { Ok(self) } else { Err(why) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::planted_bugs::patch::for_tests::meant;

    /// Returns the result of a program that prints these lines and then runs this command.
    fn heard(lines: &[&str], then: &str) -> Result<Found, String> {
        let mut program = Command::new("sh");
        program.args(["-c", &format!("printf '%s\\n' '{}'; {then}", lines.join("' '"))]);
        hear(program, &meant("C01", &["S1"]), Duration::from_millis(500))
    }

    fn line(seed: u64, claim: &str) -> String {
        let broken = Some(Claimed { claim: claim.into(), story: String::new() });
        serde_json::to_string(&Ended { seed, broken }).expect("plain values")
    }

    #[test]
    fn lowest_seed_that_breaks_an_expected_claim_counts() {
        let (a, b, c) = (line(4, "S1"), line(2, "S1"), line(1, "P1"));
        let found =
            heard(&[r#"{"seed":0,"broken":null}"#, &a, &c, &b], "true").expect("all is well");
        assert_eq!(found.seen.map(|(seed, _)| seed), Some(2));
        assert_eq!(found.others.iter().map(|(seed, _)| *seed).collect::<Vec<_>>(), [1]);
        assert_eq!(heard(&[r#"{"seed":0,"broken":null}"#], "true"), Ok(Found::default()));
    }

    #[test]
    fn failing_program_proves_nothing() {
        let quiet = r#"{"seed":0,"broken":null}"#;
        assert!(heard(&[quiet], "exit 3").is_err_and(|why| why.contains("ended with")));
        assert!(
            heard(&[quiet], "exec sleep 30").is_err_and(|why| why.contains("no seed finished"))
        );
        assert!(heard(&["what?"], "true").is_err_and(|why| why.contains("what?")));
        let seen = heard(&[&line(3, "S1")], "exec sleep 30").expect("it was seen before");
        assert_eq!(seen.seen.map(|(seed, _)| seed), Some(3));
    }
}
