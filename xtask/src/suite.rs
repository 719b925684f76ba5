//! `cargo xtask test`: runs the steps, builds first, and checks how each ends and how many tests it
//! ran.

use std::process::Command;
use std::time::Duration;

use crate::process::{self, Tally, gently};
use crate::progress::{Progress, words};
use crate::quick;
use crate::report::{self, Line, Outcome};
use crate::steps::{STEPS, Step, Turn, Work};

/// Prints the steps.
pub(crate) fn list() -> Result<(), String> {
    for step in STEPS {
        let named = if step.turn == Turn::Named { " (only when named)" } else { "" };
        println!("{:<14} {}{named}", step.name, step.says);
    }
    Ok(())
}

/// Runs the named steps. Without names, runs the whole suite. With `quick`, runs what the changed
/// files affect.
pub(crate) fn run(names: &[&str]) -> Result<(), String> {
    if names == ["quick"] {
        return quick::run();
    }
    let steps = chosen(names)?;
    let progress = Progress::of(steps.len());
    let lines = progress.shown(|| perform_all(&steps, &progress));
    report::finish(&lines, progress.elapsed())
}

fn chosen(names: &[&str]) -> Result<Vec<&'static Step>, String> {
    if let Some(name) = names.iter().find(|name| !STEPS.iter().any(|step| step.name == **name)) {
        return Err(format!("no step is called `{name}`; `cargo xtask steps` lists them"));
    }
    let wanted = |step: &&Step| {
        if names.is_empty() { step.turn != Turn::Named } else { names.contains(&step.name) }
    };
    Ok(STEPS.iter().filter(wanted).collect())
}

/// Runs the builds, then the tests one at a time. Steps that need only processors run at the same
/// time as the tests.
fn perform_all(steps: &[&Step], progress: &Progress) -> Vec<Line> {
    let perform_those = |wanted: fn(Turn) -> bool| {
        let those = steps.iter().filter(|step| wanted(step.turn));
        those.map(|step| perform(step, progress)).collect::<Vec<Line>>()
    };
    let mut lines = perform_those(|turn| turn == Turn::Build);
    if !lines.is_empty() && lines.len() < steps.len() {
        println!("\nThe builds took {}. The tests begin.", words(progress.elapsed()));
    }
    std::thread::scope(|scope| {
        let beside = scope.spawn(|| perform_those(|turn| turn == Turn::Beside));
        lines.extend(perform_those(|turn| matches!(turn, Turn::Test | Turn::Named)));
        lines.extend(beside.join().expect("a step does not panic"));
    });
    lines
}

/// Runs one step and returns its line in the table.
pub(crate) fn perform(step: &Step, progress: &Progress) -> Line {
    progress.begin(step.name, step.says);
    let limit = Duration::from_secs(step.limit_minutes * 60);
    let run = |command: Command| {
        let command = if step.turn == Turn::Beside { gently(&command) } else { command };
        judged(process::run(command, limit), step.least_tests)
    };
    let (tally, outcome) = match &step.work {
        Work::Command(make) => run(make()),
        Work::Possible(make) => match make() {
            Ok(command) => run(command),
            Err(why) => (Tally::default(), Outcome::Skipped(why)),
        },
        Work::Check(check) => match check() {
            Ok(summary) => {
                println!("{summary}");
                (Tally::default(), Outcome::Passed)
            }
            Err(why) => (Tally::default(), Outcome::Failed(why)),
        },
    };
    if let Outcome::Failed(why) | Outcome::Skipped(why) = &outcome {
        println!("*** {}: {why}", step.name);
    }
    Line { name: step.name.into(), outcome, tally, took: progress.end(step.name) }
}

/// Turns a success into a failure if fewer than `least` tests passed, if a test failed, or if a
/// test was skipped in CI.
pub(crate) fn judged(
    (tally, result): (Tally, Result<(), String>),
    least: usize,
) -> (Tally, Outcome) {
    let Tally { passed, failed, skipped } = tally;
    let outcome = match result {
        Err(why) => Outcome::Failed(why),
        Ok(()) if failed > 0 => Outcome::Failed(format!("{failed} tests failed")),
        Ok(()) if passed < least => {
            Outcome::Failed(format!("only {passed} tests ran; at least {least} were expected"))
        }
        Ok(()) if process::in_ci() && skipped > 0 => {
            Outcome::Failed(format!("{skipped} tests were skipped; in CI nothing may be"))
        }
        Ok(()) => Outcome::Passed,
    };
    (tally, outcome)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(names: &[&str]) -> Vec<&'static str> {
        chosen(names).expect("all of them are steps").iter().map(|step| step.name).collect()
    }

    #[test]
    fn unknown_steps_are_refused() {
        assert_eq!(named(&["sim", "fmt"]), ["fmt", "sim"]);
        assert!(chosen(&["fmt", "format"]).is_err_and(|why| why.contains("`format`")));
        for step in STEPS {
            assert_eq!(named(&[step.name]), [step.name], "each name stands for one step");
        }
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
    fn too_few_tests_are_a_failure() {
        let judge = |passed, failed| {
            let tally = Tally { passed, failed, skipped: 0 };
            matches!(judged((tally, Ok(())), 5).1, Outcome::Passed)
        };
        assert_eq!([judge(5, 0), judge(4, 0), judge(9, 1)], [true, false, false]);
    }
}
