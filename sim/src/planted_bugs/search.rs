//! Searches for a seed in which a planted bug shows. This file has both sides of the pipe between
//! the runner and the program that it has built.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

use super::patch::PlantedBug;
use super::switches::SWITCH;
use super::{pipe, stored_plan};
use crate::plan::Plan;
use crate::run::run;
use crate::watch::Broken;

/// How long it may take until the next seed ends. A bug that keeps seeds from ending proves
/// nothing. Only a hang may reach this limit, however busy the machine is.
const PATIENCE: Duration = Duration::from_secs(1_200);

/// A seed has ended. This is a line of the pipe.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Ended {
    pub(super) seed: u64,
    pub(super) broken: Option<Claimed>,
    /// The plan as JSON, if a claim broke. The runner cannot draw the plans of the shell.
    plan: Option<String>,
    events: u64,
    /// The CPU time of the program so far.
    cpu: Duration,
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
    /// The plan of the seed in `seen`, as JSON.
    pub(super) plan: Option<String>,
    /// The number of seeds that have run, if they did not run in their order.
    pub(super) turns: Option<u64>,
    /// The number of simulated events in all seeds.
    pub(super) events: u64,
    /// The CPU time of all seeds. It is reported, and decides nothing.
    pub(super) cpu: Duration,
}

/// Runs seeds, in the program, until one breaks a claim that should detect the bug. Reports each
/// seed that has ended.
pub fn serve(bug: &PlantedBug, seeds: Range<u64>, jobs: usize) {
    serve_plans(bug, seeds, jobs, |seed| drawn_plan(bug, seed));
}

/// Like [`serve`], but runs the plan in a file under each of the seeds.
pub fn serve_stored(
    bug: &PlantedBug,
    seeds: Range<u64>,
    jobs: usize,
    file: &Path,
) -> Result<(), String> {
    let plan = stored_plan::read(file)?;
    serve_plans(bug, seeds, jobs, |seed| Plan { seed, ..plan.clone() });
    Ok(())
}

fn serve_plans(
    bug: &PlantedBug,
    seeds: Range<u64>,
    jobs: usize,
    plan_of: impl Fn(u64) -> Plan + Sync,
) {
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

                    let ended = run_seed(bug, seed, &plan_of(seed));
                    if ended.broken.as_ref().is_some_and(|b| bug.intends(&b.claim, &b.story)) {
                        first.fetch_min(seed, Relaxed);
                    }
                    // If nobody reads the pipe any more, nothing is left to do.
                    if !pipe::tell(&ended) {
                        return;
                    }
                }
            });
        }
    });
}

fn drawn_plan(bug: &PlantedBug, seed: u64) -> Plan {
    #[cfg(madsim)]
    if bug.in_shell {
        return crate::shell::plan_of(seed);
    }
    bug.brokers.plan(seed)
}

fn run_seed(bug: &PlantedBug, seed: u64, plan: &Plan) -> Ended {
    let (broken, events) = simulate(bug, plan.clone());
    let broken = broken.map(|b| Claimed { claim: b.claim.to_string(), story: b.story });
    let plan = broken.is_some().then(|| serde_json::to_string(plan).expect("plain values"));

    let cpu = clock_gettime(ClockId::ProcessCPUTime).try_into().unwrap_or_default();
    Ended { seed, broken, plan, events, cpu }
}

/// Runs a plan. Returns the claim that broke, if any, and the number of events.
fn simulate(bug: &PlantedBug, plan: Plan) -> (Option<Broken>, u64) {
    #[cfg(madsim)]
    if bug.in_shell {
        // madsim does not count events. A client causes about one in a millisecond.
        let events = plan.load_ms * plan.users.len() as u64;
        return (crate::shell::run(plan, false).broken, events);
    }
    assert!(!bug.in_shell, "{} is in the shell, but this program was built without it", bug.id);

    let outcome = run(plan, false);
    (outcome.broken, outcome.events)
}

/// The program that has a bug behind its switch, as the runner sees it.
pub(super) struct Program<'a> {
    pub(super) path: PathBuf,
    pub(super) bug: &'a PlantedBug,
}

impl Program<'_> {
    /// Runs seeds until one detects the bug. Without the file of a plan, each seed draws its own.
    pub(super) fn with_bug(
        &self,
        plan: Option<&Path>,
        seeds: &Range<u64>,
        jobs: usize,
    ) -> Result<Found, String> {
        let mut command = self.command(plan, seeds, jobs);
        command.env(SWITCH, &self.bug.id);
        hear(command, self.bug, PATIENCE)
    }

    /// Runs these seeds one after the other, until one detects the bug.
    pub(super) fn with_bug_in_turn(
        &self,
        seeds: impl Iterator<Item = u64>,
    ) -> Result<Found, String> {
        let mut all = Found::default();

        for (turn, seed) in (1..).zip(seeds) {
            let one = self.with_bug(None, &(seed..seed + 1), 1)?;

            all.turns = Some(turn);
            all.others.extend(one.others);
            all.events += one.events;
            all.cpu += one.cpu;

            if one.seen.is_some() {
                return Ok(Found { seen: one.seen, plan: one.plan, ..all });
            }
        }
        Ok(all)
    }

    /// Runs one seed with every switch off.
    pub(super) fn without_bug(&self, plan: Option<&Path>, seed: u64) -> Result<Found, String> {
        let mut command = self.command(plan, &(seed..seed + 1), 1);
        command.env_remove(SWITCH);
        hear(command, self.bug, PATIENCE)
    }

    fn command(&self, plan: Option<&Path>, seeds: &Range<u64>, jobs: usize) -> Command {
        // Threads would make the runs on madsim depend on each other's timing.
        let jobs = if self.bug.in_shell { 1 } else { jobs as u64 };

        let mut command = Command::new(&self.path);
        command.arg(&self.bug.path);
        command.args([seeds.start, seeds.end, jobs].map(|n| n.to_string())).args(plan);
        command
    }
}

fn hear(command: Command, bug: &PlantedBug, patience: Duration) -> Result<Found, String> {
    let mut found = Found::default();
    match pipe::listen(command, patience, |ended| found.note(bug, ended)) {
        Ok(()) => Ok(found),
        Err(why) => found.or(format!("in a run of seeds, {why}")),
    }
}

impl Found {
    /// Describes a claim that broke, whether or not it should detect the bug.
    pub(super) fn first_broken(&self) -> Option<String> {
        let (_, broken) = self.seen.iter().chain(&self.others).next()?;
        Some(format!("{}: {}", broken.claim, broken.story))
    }

    fn note(&mut self, bug: &PlantedBug, ended: Ended) {
        self.events += ended.events;
        self.cpu = self.cpu.max(ended.cpu);

        let Ended { seed, broken: Some(broken), plan, .. } = ended else { return };
        if !bug.intends(&broken.claim, &broken.story) {
            self.others.push((seed, broken));
        } else if self.seen.as_ref().is_none_or(|(before, _)| seed < *before) {
            self.seen = Some((seed, broken));
            self.plan = plan;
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
        serde_json::to_string(&Ended { seed, broken, ..Ended::default() }).expect("plain values")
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
