//! Does the work of one step, and checks how it ends and how many tests it ran.

use std::process::Command;
use std::time::Duration;

use crate::builds::{Profile, built_simulator};
use crate::planted_bugs::checked_program;
use crate::process::{self, Tally, cargo, command};
use crate::release_log::{ReleaseLog, pieces};
use crate::report::{Line, Outcome};
use crate::seeds::Taker;
use crate::simulators::{drawn, given_range};
use crate::step::{Step, Work};
use crate::upgrade;

/// Performs a step with the server of this profile.
pub(crate) fn perform(step: &Step, profile: Profile) -> (Tally, Outcome) {
    let (tally, outcome) = match (step.requires)() {
        Ok(()) => match step.work {
            Work::NewSeeds(taker, count) => return search(step, taker, count, profile),
            ref work => run(work, profile),
        },
        Err(why) => (Tally::default(), Outcome::Skipped(why)),
    };

    let may_skip = step.is_optional || !process::in_ci();
    (tally, judge(tally, outcome, step.least_tests, may_skip))
}

fn run(work: &Work, profile: Profile) -> (Tally, Outcome) {
    let run_all = |commands| run_commands(commands, limit(profile));

    match work {
        Work::Run(line) => run_all(vec![command_of(line, profile)]),
        Work::Command(make) => run_all(vec![make()]),
        Work::Build(make) => run_all(vec![make(profile)]),
        Work::WithoutIgnored(make) => {
            let (tally, outcome) = run_all(vec![make()]);
            (Tally { skipped: 0, ..tally }, outcome)
        }
        Work::Programs(make) => match make(&profile.server()) {
            Ok(commands) => run_all(commands),
            Err(why) => (Tally::default(), Outcome::Failed(why)),
        },
        Work::NewSeeds(..) => unreachable!("a search is performed in pieces"),
        Work::Lint(linter) => (Tally::default(), linter.run()),
        Work::Check(check) => {
            (Tally::default(), check().map(|summary| println!("{summary}")).into())
        }
        Work::Counted(count) => count(),
    }
}

/// Runs the seeds of a search in pieces. A release logs each piece, and leaves out those that it has.
fn search(step: &Step, taker: Taker, count: u64, profile: Profile) -> (Tally, Outcome) {
    let log = (profile == Profile::Packaging).then(ReleaseLog::read);
    let done = log.as_ref().map(|log| log.passed_seeds(step.name)).unwrap_or_default();
    let (range, wanted) = match given_range().ok().flatten() {
        Some(range) => (range, usize::MAX),
        None => (drawn(count), (count as usize).saturating_sub(done.len())),
    };

    let mut tally = Tally::default();
    for seeds in pieces(range, &done, wanted, taker.piece()) {
        println!("seeds {seeds:?}; SEEDS={seeds:?} cargo xtask test {} repeats them", step.name);

        let least = step.least_tests * (seeds.end - seeds.start) as usize / count as usize;
        let line = Line::measure(step.name, || {
            let (tally, outcome) = run_commands(vec![taker.long_command(&seeds)], limit(profile));
            (tally, judge(tally, outcome, least.max(1), !process::in_ci()))
        });

        tally.add(line.tally);
        match log.as_ref().map_or(Ok(()), |log| log.add(step, &line, Some(seeds))) {
            Ok(()) if matches!(line.outcome, Outcome::Passed) => {}
            Ok(()) => return (tally, line.outcome),
            Err(why) => return (tally, Outcome::Failed(why)),
        }
    }
    (tally, Outcome::Passed)
}

/// Returns the time after which a command hangs. Before a release, a command shares the processors
/// with much longer builds and searches.
fn limit(profile: Profile) -> Duration {
    match profile {
        Profile::Debug | Profile::Release => Duration::from_hours(1),
        Profile::Packaging => Duration::from_hours(4),
    }
}

fn command_of(line: &str, profile: Profile) -> Command {
    let mut words = line.split_whitespace().map(|word| match word {
        "SERVER" => profile.server(),
        "SIMULATOR" => built_simulator(),
        "CHECKED" => checked_program("quipu-sim"),
        "LAST_RELEASE" => upgrade::last_release(),
        other => other.into(),
    });

    let mut command = match &*words.next().expect("a line names a program").to_string_lossy() {
        "cargo" => cargo(&[]),
        program => command(program, &[]),
    };
    command.args(words);
    command
}

/// Runs all commands, even if one fails, and adds up their tests.
fn run_commands(commands: Vec<Command>, limit: Duration) -> (Tally, Outcome) {
    let mut tally = Tally::default();
    let mut result = Ok(());

    for command in commands {
        let (counted, ended) = process::run(command, limit);
        tally.add(counted);
        result = result.and(ended);
    }
    (tally, result.into())
}

/// Returns a failure if a test failed, if fewer than `least` passed, or if something was skipped
/// that may not be.
fn judge(tally: Tally, outcome: Outcome, least: usize, may_skip: bool) -> Outcome {
    let Tally { passed, failed, skipped } = tally;

    match outcome {
        Outcome::Skipped(why) if !may_skip => Outcome::Failed(format!("CI may not skip it: {why}")),
        Outcome::Passed if failed > 0 => Outcome::Failed(format!("{failed} tests failed")),
        Outcome::Passed if passed < least => {
            Outcome::Failed(format!("only {passed} tests ran; at least {least} were expected"))
        }
        Outcome::Passed if skipped > 0 && !may_skip => {
            Outcome::Failed(format!("{skipped} tests were skipped; in CI nothing may be"))
        }
        other => other,
    }
}

#[test]
fn too_few_tests_are_a_failure() {
    let passes = |passed, failed| {
        let tally = Tally { passed, failed, skipped: 0 };
        matches!(judge(tally, Outcome::Passed, 5, true), Outcome::Passed)
    };
    assert_eq!([passes(5, 0), passes(4, 0), passes(9, 1)], [true, false, false]);
}

#[test]
fn skipped_step_or_test_fails_in_ci() {
    let step = |may_skip| judge(Tally::default(), Outcome::Skipped("no go".into()), 5, may_skip);
    assert!(matches!([step(true), step(false)], [Outcome::Skipped(_), Outcome::Failed(_)]));

    let tally = Tally { passed: 5, failed: 0, skipped: 1 };
    let test = |may_skip| judge(tally, Outcome::Passed, 5, may_skip);
    assert!(matches!([test(true), test(false)], [Outcome::Passed, Outcome::Failed(_)]));
}

#[test]
fn command_line_gets_the_server_of_the_profile() {
    let command = command_of("python3 run --binary SERVER", Profile::Packaging);
    let last = command.get_args().last().unwrap().to_string_lossy();

    assert!(last.ends_with("/packaging/quipu"), "{last}");
}
