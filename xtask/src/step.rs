//! What a step of `cargo xtask test` consists of.

use std::process::Command;

use crate::linters::Linter;

/// One step.
pub(crate) struct Step {
    pub(crate) name: &'static str,
    /// What it proves, or what it builds.
    pub(crate) says: &'static str,
    pub(crate) limit_minutes: u64,
    /// The fewest tests that must pass. A step that succeeds with fewer has tested nothing, and
    /// fails.
    pub(crate) least_tests: usize,
    pub(crate) work: Work,
    pub(crate) phase: Phase,
}

/// What a step does.
pub(crate) enum Work {
    /// Runs a command.
    Command(fn() -> Command),
    /// Runs a command of tests. Its ignored tests are not skipped: another step runs them.
    WithoutIgnored(fn() -> Command),
    /// Runs `quipu-sim`, after the step `simulator` has built it.
    Simulation(fn() -> Command),
    /// Runs several commands, and goes on after a failure. The error says why there are none.
    Commands(fn() -> Result<Vec<Command>, String>),
    /// Checks the new files in another language.
    Lint(&'static Linter),
    /// Checks something in this process. Returns a summary, or what is wrong.
    Check(fn() -> Result<String, String>),
    /// Runs a command that may be impossible on this machine; the error says why.
    Possible(fn() -> Result<Command, String>),
}

/// When a step runs, if the whole suite runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// First: a quick check, or a build that later steps use.
    Build,
    /// After the builds, one at a time: these steps run servers, or wait for one build directory.
    Test,
    /// At the same time as the steps of `Test`, at the lowest priority: these steps need only
    /// processors.
    Beside,
    /// Never: the step runs only when it is named. It is too slow for every run, or other steps
    /// cover it.
    Named,
}

/// Returns a step that needs no minimum number of tests.
pub(crate) const fn step(phase: Phase, name: &'static str, says: &'static str, work: Work) -> Step {
    Step { name, says, limit_minutes: 60, least_tests: 0, work, phase }
}

impl Step {
    /// Returns the same step with a minimum number of tests.
    pub(crate) const fn counts(mut self, least: usize) -> Step {
        self.least_tests = least;
        self
    }
}
