//! What a step of `cargo xtask test` or `cargo xtask release` consists of.

use std::path::Path;
use std::process::Command;

use crate::builds::Profile;
use crate::linters::Linter;
use crate::process::Tally;
use crate::report::Outcome;
use crate::seeds::Taker;

/// One step.
pub(crate) struct Step {
    pub(crate) name: &'static str,
    /// What it proves, or what it builds.
    pub(crate) says: &'static str,
    pub(crate) work: Work,
    pub(crate) load: Load,
    /// The steps that must have passed before it begins.
    pub(crate) needs: &'static [&'static str],
    pub(crate) holds: &'static [Resource],
    /// Checks that the machine has the step's tools. The error says why the step is skipped.
    pub(crate) requires: fn() -> Result<(), String>,
    /// Whether even CI may skip it.
    pub(crate) is_optional: bool,
    /// The fewest tests that must pass. A step that succeeds with fewer has tested nothing, and
    /// fails.
    pub(crate) least_tests: usize,
}

/// What a step does.
pub(crate) enum Work {
    /// Runs a command line. The words `SERVER`, `SIMULATOR` and `LAST_RELEASE` stand for the built
    /// programs, and `CHECKED` for the simulator of the step `checked`.
    Run(&'static str),
    /// Runs a command.
    Command(fn() -> Command),
    /// Builds something in the profile of the server under test.
    Build(fn(Profile) -> Command),
    /// Runs a command of tests. Its ignored tests are not skipped: another step runs them.
    WithoutIgnored(fn() -> Command),
    /// Runs test programs against a server, and goes on after a failure.
    Programs(fn(&Path) -> Result<Vec<Command>, String>),
    /// Runs this number of new seeds.
    NewSeeds(Taker, u64),
    /// Checks the new files in another language.
    Lint(&'static Linter),
    /// Calls a function that returns a summary, or what is wrong.
    Check(fn() -> Result<String, String>),
    /// Calls a function that counts its own tests.
    Counted(fn() -> (Tally, Outcome)),
}

/// How a step uses the processors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Load {
    /// It mostly waits for real processes, whose timeouts need a processor at once.
    Waits,
    /// It uses all the processor time that it gets, and passes however little that is.
    Computes,
}

/// Something that only one step at a time may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Resource {
    /// Cargo's lock on `target/debug`.
    DebugLock,
    /// Cargo's lock on the optimized builds.
    ReleaseLock,
    /// The right to keep the processors busy at normal priority, as many brokers at once do.
    Processors,
    /// Maven's local repository, which has no lock for downloads.
    Maven,
    /// The virtual environment in `target/test-cluster`.
    Pytest,
    /// The machine's network interfaces. Containers add some, and Chromium then fails every
    /// connection that it is opening, even on loopback. A compose file also needs the ports that
    /// `quipu dev` takes for its console and its registry.
    Interfaces,
    /// The installed linters and their samples.
    Linters,
}

/// Returns a step that needs only processor time.
pub(crate) const fn computes(name: &'static str, says: &'static str, work: Work) -> Step {
    Step {
        name,
        says,
        work,
        load: Load::Computes,
        needs: &[],
        holds: &[],
        requires: || Ok(()),
        is_optional: false,
        least_tests: 0,
    }
}

/// Returns a step that runs a program of the copy with overflow checks and planted bugs.
pub(crate) const fn checks(name: &'static str, says: &'static str, work: Work) -> Step {
    computes(name, says, work).needs(&["checked"])
}

/// Returns a step that runs the optimized simulator.
pub(crate) const fn simulates(name: &'static str, says: &'static str, work: Work) -> Step {
    computes(name, says, work).needs(&["simulator"])
}

/// Returns a step with real processes. It needs the server, unless it names other needs.
pub(crate) const fn waits(name: &'static str, says: &'static str, work: Work) -> Step {
    Step { load: Load::Waits, ..computes(name, says, work).needs(&["server"]) }
}

/// Returns a step that runs a linter for another language.
pub(crate) const fn lints(name: &'static str, says: &'static str, linter: &'static Linter) -> Step {
    computes(name, says, Work::Lint(linter)).holds(&[Resource::Linters])
}

impl Step {
    pub(crate) const fn needs(self, needs: &'static [&'static str]) -> Step {
        Step { needs, ..self }
    }

    pub(crate) const fn holds(self, holds: &'static [Resource]) -> Step {
        Step { holds, ..self }
    }

    pub(crate) const fn requires(self, requires: fn() -> Result<(), String>) -> Step {
        Step { requires, ..self }
    }

    pub(crate) const fn optional(self) -> Step {
        Step { is_optional: true, ..self }
    }

    pub(crate) const fn counts(self, least_tests: usize) -> Step {
        Step { least_tests, ..self }
    }
}
