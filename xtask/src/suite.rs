//! `cargo xtask test`: runs the steps, builds first, and checks how each ends and how many tests it
//! ran.

use std::process::Command;
use std::time::Duration;

use crate::process::{self, Tally, gently};
use crate::progress::{Progress, words};
use crate::report::{self, Line, Outcome};
use crate::step::{Phase, Step, Work};
use crate::steps::STEPS;

/// Prints the steps.
pub(crate) fn list() -> Result<(), String> {
    for step in STEPS {
        let named = if step.phase == Phase::Named { " (only when named)" } else { "" };
        println!("{:<14} {}{named}", step.name, step.says);
    }
    Ok(())
}

/// Runs the named steps. Without names, runs the whole suite.
pub(crate) fn run(names: &[&str]) -> Result<(), String> {
    run_steps(&chosen(names)?)
}

/// Runs the whole suite but for the named steps.
pub(crate) fn run_except(names: &[&str]) -> Result<(), String> {
    run_steps(&all_except(names)?)
}

fn run_steps(steps: &[&Step]) -> Result<(), String> {
    let progress = Progress::of(steps.len());
    let lines = progress.shown(|| perform_all(steps, &progress));
    report::finish(&lines, progress.elapsed())
}

fn all_except(names: &[&str]) -> Result<Vec<&'static Step>, String> {
    // A misspelt name is an error here too.
    chosen(names)?;

    let mut steps = chosen(&[])?;
    steps.retain(|step| !names.contains(&step.name));
    Ok(steps)
}

fn chosen(names: &[&str]) -> Result<Vec<&'static Step>, String> {
    if let Some(name) = names.iter().find(|name| !STEPS.iter().any(|step| step.name == **name)) {
        return Err(format!("no step is called `{name}`; `cargo xtask steps` lists them"));
    }

    let is_wanted = |step: &Step| {
        if names.is_empty() { step.phase != Phase::Named } else { names.contains(&step.name) }
    };
    let simulates =
        STEPS.iter().any(|step| is_wanted(step) && matches!(step.work, Work::Simulation(_)));

    Ok(STEPS
        .iter()
        .filter(|step| is_wanted(step) || simulates && step.name == "simulator")
        .collect())
}

/// Runs the builds, then the tests one at a time. Steps that need only processors run at the same
/// time as the tests.
fn perform_all(steps: &[&Step], progress: &Progress) -> Vec<Line> {
    let perform_those = |wanted: fn(Phase) -> bool| {
        let those = steps.iter().filter(|step| wanted(step.phase));
        those.map(|step| perform(step, progress)).collect::<Vec<Line>>()
    };
    let mut lines = perform_those(|phase| phase == Phase::Build);
    if !lines.is_empty() && lines.len() < steps.len() {
        println!("\nThe builds took {}. The tests begin.", words(progress.elapsed()));
    }
    std::thread::scope(|scope| {
        let beside = scope.spawn(|| perform_those(|phase| phase == Phase::Beside));
        lines.extend(perform_those(|phase| matches!(phase, Phase::Test | Phase::Named)));
        lines.extend(beside.join().expect("a step does not panic"));
    });
    lines
}

/// Runs one step and returns its line in the table.
pub(crate) fn perform(step: &Step, progress: &Progress) -> Line {
    progress.begin(step.name, step.says);

    let (tally, outcome) = match &step.work {
        Work::Command(make) | Work::WithoutIgnored(make) | Work::Simulation(make) => {
            run_commands(step, vec![make()])
        }
        Work::Commands(make) => match make() {
            Ok(commands) => run_commands(step, commands),
            Err(why) => (Tally::default(), Outcome::Failed(why)),
        },
        Work::Possible(make) => match make() {
            Ok(command) => run_commands(step, vec![command]),
            Err(why) => (Tally::default(), Outcome::Skipped(why)),
        },
        Work::Lint(linter) => (Tally::default(), linter.run()),
        Work::Check(check) => match check() {
            Ok(summary) => {
                println!("{summary}");
                (Tally::default(), Outcome::Passed)
            }
            Err(why) => (Tally::default(), Outcome::Failed(why)),
        },
    };

    match &outcome {
        Outcome::Passed => {}
        Outcome::Failed(why) => println!("*** {}: {why}", step.name),
        Outcome::Skipped(why) => println!("*** {} is SKIPPED: {why}", step.name),
    }
    Line { name: step.name.into(), outcome, tally, took: progress.end(step.name) }
}

/// Runs the commands of a step, all of them even if one fails, and adds up their tests.
fn run_commands(step: &Step, commands: Vec<Command>) -> (Tally, Outcome) {
    let limit = Duration::from_secs(step.limit_minutes * 60);
    let mut tally = Tally::default();
    let mut result = Ok(());

    for command in commands {
        let command = if step.phase == Phase::Beside { gently(&command) } else { command };
        let (counted, ended) = process::run(command, limit);
        tally.add(counted);
        result = result.and(ended);
    }

    if matches!(step.work, Work::WithoutIgnored(_)) {
        tally.skipped = 0;
    }
    (tally, judge(tally, result, step.least_tests))
}

/// Turns a success into a failure if fewer than `least` tests passed, if a test failed, or if a
/// test was skipped in CI.
pub(crate) fn judge(tally: Tally, result: Result<(), String>, least: usize) -> Outcome {
    let Tally { passed, failed, skipped } = tally;

    match result {
        Err(why) => Outcome::Failed(why),
        Ok(()) if failed > 0 => Outcome::Failed(format!("{failed} tests failed")),
        Ok(()) if passed < least => {
            Outcome::Failed(format!("only {passed} tests ran; at least {least} were expected"))
        }
        Ok(()) if process::in_ci() && skipped > 0 => {
            Outcome::Failed(format!("{skipped} tests were skipped; in CI nothing may be"))
        }
        Ok(()) => Outcome::Passed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(names: &[&str]) -> Vec<&'static str> {
        chosen(names).expect("all of them are steps").iter().map(|step| step.name).collect()
    }

    #[test]
    fn unknown_steps_are_refused() {
        assert_eq!(named(&["docs", "fmt"]), ["fmt", "docs"]);
        assert!(chosen(&["fmt", "format"]).is_err_and(|why| why.contains("`format`")));
        for step in STEPS {
            let namesakes = STEPS.iter().filter(|other| other.name == step.name);
            assert_eq!(namesakes.count(), 1, "each name stands for one step");
        }
    }

    #[test]
    fn simulator_is_built_before_it_runs() {
        assert_eq!(named(&["sim", "fmt"]), ["fmt", "simulator", "sim"]);
    }

    #[test]
    fn whole_suite_leaves_long_searches_to_prove() {
        let suite = named(&[]);
        assert!(["clippy", "tests", "seeds", "planted"].iter().all(|name| suite.contains(name)));
        assert!(
            ["sim", "sim3", "sim5", "mutants", "madsim", "chaos"]
                .iter()
                .all(|name| !suite.contains(name))
        );
    }

    #[test]
    fn except_leaves_out_only_the_named_steps() {
        let rest = all_except(&["tests"]).expect("it is a step");

        assert_eq!(rest.len(), named(&[]).len() - 1);
        assert!(rest.iter().all(|step| step.name != "tests"));
        assert!(all_except(&["tsets"]).is_err());
    }

    #[test]
    fn too_few_tests_are_a_failure() {
        let passes = |passed, failed| {
            let tally = Tally { passed, failed, skipped: 0 };
            matches!(judge(tally, Ok(()), 5), Outcome::Passed)
        };
        assert_eq!([passes(5, 0), passes(4, 0), passes(9, 1)], [true, false, false]);
    }
}
