//! Shows the progress of several steps: a heading when a step begins, and the running steps every
//! 30 s.

use std::sync::{Mutex, MutexGuard, mpsc};
use std::time::{Duration, Instant};

use crate::report::{Line, Outcome};

const INTERVAL: Duration = Duration::from_secs(30);

/// The steps of one run.
pub(crate) struct Progress {
    steps: usize,
    started: Instant,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    begun: usize,
    running: Vec<(String, Instant)>,
}

impl Progress {
    /// Starts a run with this number of steps.
    pub(crate) fn of(steps: usize) -> Progress {
        Progress { steps, started: Instant::now(), state: Mutex::default() }
    }

    /// Returns the time since the start.
    pub(crate) fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }

    /// Prints the heading of a step and counts it as running.
    pub(crate) fn begin(&self, name: &str, says: &str) {
        let mut state = self.state();
        state.begun += 1;
        state.running.push((name.into(), Instant::now()));
        println!("\n=== {} of {}, {name}: {says} ===", state.begun, self.steps);
    }

    /// Prints how a step has ended.
    pub(crate) fn end(&self, line: &Line) {
        let name = &line.name;
        self.state().running.retain(|(running, _)| running != name);

        match &line.outcome {
            Outcome::Passed => {}
            Outcome::Failed(why) => println!("*** {name} FAILED: {why}"),
            Outcome::Skipped(why) => println!("*** {name} is SKIPPED: {why}"),
        }
        println!("--- {name} took {}, and {} of CPU time", words(line.took), words(line.cpu));
    }

    /// Runs `work`, and prints the running steps every 30 s until it is done.
    pub(crate) fn shown<T>(&self, work: impl FnOnce() -> T) -> T {
        let (done, ended) = mpsc::channel::<()>();
        std::thread::scope(|scope| {
            scope.spawn(move || {
                while ended.recv_timeout(INTERVAL) == Err(mpsc::RecvTimeoutError::Timeout) {
                    println!("... {}", self.line());
                }
            });
            let result = work();
            drop(done);
            result
        })
    }

    fn line(&self) -> String {
        let state = self.state();
        let running: Vec<String> = state
            .running
            .iter()
            .map(|(name, since)| format!("{name} for {}", words(since.elapsed())))
            .collect();
        let done = state.begun - running.len();
        let after = words(self.elapsed());
        format!(
            "{done} of {} steps done after {after}; running: {}",
            self.steps,
            running.join(", ")
        )
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic under this lock")
    }
}

/// Formats a duration for people: `45 s`, `3 min 5 s`.
pub(crate) fn words(time: Duration) -> String {
    match (time.as_secs() / 60, time.as_secs() % 60) {
        (0, seconds) => format!("{seconds} s"),
        (minutes, seconds) => format!("{minutes} min {seconds} s"),
    }
}

#[test]
fn running_steps_are_named_until_they_end() {
    let progress = Progress::of(3);
    progress.begin("clippy", "no warning");
    progress.begin("tests", "every test");
    progress.end(&Line::not_run("clippy", Outcome::Passed));
    assert_eq!(progress.line(), "1 of 3 steps done after 0 s; running: tests for 0 s");
}

#[test]
fn durations_are_in_minutes_and_seconds() {
    assert_eq!([45, 185].map(|seconds| words(Duration::from_secs(seconds))), ["45 s", "3 min 5 s"]);
}
