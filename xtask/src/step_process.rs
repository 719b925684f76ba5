//! Runs a step in a process of its own, so that it has its own priority, output and CPU time.

use std::fs::{self, File};
use std::io;
use std::path::PathBuf;

use crate::builds::{Profile, target};
use crate::process::command;
use crate::release_log::{COMMIT_OF_RUN, ReleaseLog, commit_of_run};
use crate::report::{Line, Outcome};
use crate::schedule::Turn;
use crate::step::Work;
use crate::{steps, work};

/// When the output of a step is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Output {
    /// While the step runs.
    Live,
    /// In one piece, when the step has ended. It also stays in `target/steps/NAME.log`.
    Collected,
}

/// Starts the process of a step, and waits for its line in the table.
pub(crate) fn run(turn: Turn<'_>, profile: Profile, output: Output) -> Line {
    // The line of the needed step decides whether the run fails.
    if let Some(need) = turn.lacks {
        let why = format!("it needs `{need}`, which has not passed");
        return Line::not_run(turn.step.name, Outcome::Skipped(why));
    }

    spawn(turn, profile, output)
        .unwrap_or_else(|error| Line::not_run(turn.step.name, Outcome::Failed(error.to_string())))
}

fn spawn(turn: Turn<'_>, profile: Profile, output: Output) -> io::Result<Line> {
    let name = turn.step.name;
    fs::create_dir_all(target().join("steps"))?;

    // Cargo may replace the file of this program during the run. The step stays in this session,
    // because Linux compares the niceness of processes only within a session.
    let xtask = format!("/proc/{}/exe", std::process::id());
    let mut child = command("nice", &["-n", &turn.niceness.to_string()]);
    child.args([&xtask, "step", name, profile.name()]);
    child.envs(commit_of_run().map(|commit| (COMMIT_OF_RUN, commit)));

    if output == Output::Collected {
        let log = File::create(file(name, "log"))?;
        child.stdout(log.try_clone()?).stderr(log);
    }
    let status = child.status()?;

    if output == Output::Collected {
        let log = fs::read(file(name, "log"))?;
        print!("\n=== output of {name} ===\n{}", String::from_utf8_lossy(&log));
    }
    if !status.success() {
        return Err(io::Error::other(format!("its process ended with {status}")));
    }
    Ok(serde_json::from_slice(&fs::read(file(name, "json"))?)?)
}

/// Runs `xtask step NAME PROFILE`, the process that [`run`] starts.
pub(crate) fn perform(name: &str, profile: &str) -> Result<(), String> {
    let step = steps::named(name)?;
    let profile = Profile::named(profile)?;
    let log = (profile == Profile::Packaging).then(ReleaseLog::read);
    let line = Line::measure(name, || work::perform(step, profile));

    // A search has logged its pieces.
    if let Some(log) = log.filter(|_| !matches!(step.work, Work::NewSeeds(..))) {
        log.add(step, &line, None)?;
    }

    let path = file(name, "json");
    let json = serde_json::to_vec(&line).expect("a line is plain data");
    fs::write(&path, json).map_err(|error| format!("{}: {error}", path.display()))
}

fn file(step: &str, extension: &str) -> PathBuf {
    target().join(format!("steps/{step}.{extension}"))
}
