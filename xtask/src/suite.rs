//! `cargo xtask test` and `cargo xtask release`: chooses steps, and runs them as the schedule
//! allows.

use std::sync::mpsc;

use crate::builds::Profile;
use crate::progress::Progress;
use crate::release_log::ReleaseLog;
use crate::report::{self, Line, Outcome};
use crate::schedule::Schedule;
use crate::simulators::first_drawn;
use crate::step::Step;
use crate::step_process::{self, Output};
use crate::steps::{self, BEFORE_A_RELEASE, EVERY_RUN, PARTS};

/// Prints the steps.
pub(crate) fn list() -> Result<(), String> {
    let groups =
        [(EVERY_RUN, ""), (BEFORE_A_RELEASE, " (in `release`)"), (PARTS, " (only when named)")];

    for (steps, when) in groups {
        for step in steps {
            println!("{:<14} {}{when}", step.name, step.says);
        }
    }
    Ok(())
}

/// Runs `cargo xtask test [[--except] STEP..]`. The server is optimized only for a run that names
/// a step of the release.
pub(crate) fn test(args: &[&str]) -> Result<(), String> {
    let steps = chosen(args, &[EVERY_RUN])?;
    let is_of_ci = |step: &&Step| EVERY_RUN.iter().any(|it| it.name == step.name);

    run(args, &steps, if steps.iter().all(is_of_ci) { Profile::Debug } else { Profile::Release })
}

/// Runs `cargo xtask release [[--except] STEP..]`. A step that has passed with these sources runs
/// again only if it is named, or builds something for another one. A search repeats no seed.
pub(crate) fn release(args: &[&str]) -> Result<(), String> {
    let log = ReleaseLog::read();
    let mut steps = chosen(args, &[EVERY_RUN, BEFORE_A_RELEASE])?;

    let is_open = |step: &&&Step| args.contains(&step.name) || !log.has_passed(step);
    let open = with_needs(&Vec::from_iter(steps.iter().filter(is_open).map(|step| step.name)))?;
    steps.retain(|step| open.iter().any(|it| it.name == step.name));

    println!("FIRST_SEED={} repeats the searches of this run", first_drawn());
    for step in steps.iter().filter(|step| !log.keeps(step)) {
        println!("`{}` has sources that are not committed, so its result is not kept", step.name);
    }

    let result = run(args, &steps, Profile::Packaging);
    print_release_table().and(result)
}

/// Runs `cargo xtask release --table`.
pub(crate) fn print_release_table() -> Result<(), String> {
    let steps = Vec::from_iter(EVERY_RUN.iter().chain(BEFORE_A_RELEASE));

    print!("\n{}", ReleaseLog::read().table(&steps));
    Ok(())
}

fn run(args: &[&str], steps: &[&Step], profile: Profile) -> Result<(), String> {
    let output = if args.len() == 1 { Output::Live } else { Output::Collected };

    let progress = Progress::of(steps.len());
    let lines = progress.shown(|| perform_all(steps, profile, output, &progress));
    report::finish(&lines, progress.elapsed())
}

/// Returns the named steps with all that they need, or the whole suite without some steps.
fn chosen(args: &[&str], whole: &[&'static [Step]]) -> Result<Vec<&'static Step>, String> {
    let left_out = match args {
        [] => args,
        ["--except", names @ ..] => names,
        names => return with_needs(names),
    };

    // A misspelt name is an error here too.
    with_needs(left_out)?;
    Ok(whole.iter().copied().flatten().filter(|step| !left_out.contains(&step.name)).collect())
}

/// Returns the named steps and all that they need.
pub(crate) fn with_needs(names: &[&str]) -> Result<Vec<&'static Step>, String> {
    let mut open = names.to_vec();
    let mut wanted = Vec::new();

    while let Some(name) = open.pop() {
        open.extend(steps::named(name)?.needs);
        wanted.push(name);
    }
    Ok(steps::all().filter(|step| wanted.contains(&step.name)).collect())
}

/// Runs the steps, several at a time. Returns their lines in the order in which they ended.
pub(crate) fn perform_all(
    steps: &[&Step],
    profile: Profile,
    output: Output,
    progress: &Progress,
) -> Vec<Line> {
    let mut schedule = Schedule::of(steps);
    let mut lines = Vec::new();
    let (sender, ended) = mpsc::channel();

    std::thread::scope(|scope| {
        for _ in steps {
            while let Some(turn) = schedule.begin() {
                let sender = sender.clone();

                progress.begin(turn.step.name, turn.step.says);
                scope.spawn(move || {
                    let line = step_process::run(turn, profile, output);
                    sender.send((turn.step.name, line)).expect("the run waits for each step");
                });
            }

            let (name, line) = ended.recv().expect("a step is running");
            progress.end(&line);
            schedule.end(name, matches!(line.outcome, Outcome::Passed));
            lines.push(line);
        }
    });
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(args: &[&str]) -> Vec<&'static str> {
        let steps = chosen(args, &[EVERY_RUN]).expect("all of them are steps");
        steps.iter().map(|step| step.name).collect()
    }

    #[test]
    fn unknown_steps_are_refused() {
        assert_eq!(named(&["docs", "fmt"]), ["fmt", "docs"]);
        assert!(with_needs(&["fmt", "format"]).is_err_and(|why| why.contains("`format`")));
    }

    #[test]
    fn simulator_is_built_before_it_runs() {
        assert_eq!(named(&["sim", "fmt"]), ["fmt", "simulator", "sim"]);
    }

    #[test]
    fn except_leaves_out_only_the_named_steps() {
        let rest = named(&["--except", "tests"]);

        assert_eq!(rest.len(), named(&[]).len() - 1);
        assert!(!rest.contains(&"tests"));
        assert!(chosen(&["--except", "tsets"], &[EVERY_RUN]).is_err());
    }
}
