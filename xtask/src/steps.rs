//! The steps of `cargo xtask test`: what each runs, its time limit, and how many tests it must run.

use std::process::Command;

use crate::builds::{self, tested_server};
use crate::dependencies;
use crate::documents;
use crate::instructions;
use crate::process::{cargo, command, exists, output, root};
use crate::programs;
use crate::scripts;
use crate::simulators::{self, drawn};
use crate::tools;
use crate::upgrade;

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
    pub(crate) turn: Turn,
}

/// What a step does.
pub(crate) enum Work {
    /// Runs a command.
    Command(fn() -> Command),
    /// Checks something in this process. Returns a summary, or what is wrong.
    Check(fn() -> Result<String, String>),
    /// Runs a command that may be impossible on this machine; the error says why.
    Possible(fn() -> Result<Command, String>),
}

/// When a step runs, if the whole suite runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Turn {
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

/// The number of seeds for one, three and five simulated brokers in every run of the suite.
/// `cargo xtask prove` runs as many as fit into its time.
const FEW_SEEDS: u64 = 40;

/// The number of seeds for whole nodes on madsim in every run of the suite.
const FEW_SHELL_SEEDS: u64 = 20;

/// The number of seeds that two processes run and compare.
const COMPARED_SEEDS: u64 = 60;

/// The numbers of seeds for one, three and five simulated brokers in the steps that run only when
/// named.
const SWEPT_SEEDS: [u64; 3] = [600, 300, 120];

/// The number of seeds on madsim in the step that runs only when named.
const SHELL_SEEDS: u64 = 100;

/// The number of planted bugs in the step that runs only when named.
const PLANTED_BUGS: usize = 3;

/// The steps, in the order in which they run.
pub(crate) const STEPS: &[Step] = &[
    step(Turn::Build, "fmt", "rustfmt would change nothing", Work::Command(fmt)),
    step(
        Turn::Build,
        "dependencies",
        "licences, sources, banned crates",
        Work::Check(dependencies::check),
    ),
    step(
        Turn::Build,
        "advisories",
        "no dependency has a known vulnerability",
        Work::Possible(advisories),
    ),
    step(
        Turn::Build,
        "documents",
        "links and commands in documents exist",
        Work::Check(documents::check),
    ),
    step(Turn::Build, "scripts", "scripts have no syntax error", Work::Check(scripts::check)),
    step(Turn::Build, "workspace", "a build of every test", Work::Command(builds::tests)),
    step(
        Turn::Build,
        "simulator",
        "an optimized build of the simulator",
        Work::Command(builds::simulator),
    ),
    step(Turn::Build, "server", "an optimized build of the server", Work::Command(builds::server)),
    step(
        Turn::Build,
        "nodes",
        "a build of the shell on madsim",
        Work::Command(simulators::madsim_build),
    ),
    step(Turn::Test, "clippy", "no warning in any target", Work::Command(clippy)),
    step(Turn::Test, "ruff", "no warning in Python files", Work::Command(ruff)),
    step(Turn::Named, "warnings", "no warning outside of tests", Work::Command(warnings)),
    step(Turn::Named, "core", "core's unit tests", Work::Command(core)).counts(1),
    step(Turn::Named, "tidy", "the house rules", Work::Command(tidy)).counts(10),
    step(Turn::Test, "tests", "every test of the workspace", Work::Command(tests)).counts(50),
    step(Turn::Test, "clients", "real clients against the server", Work::Command(clients))
        .counts(20),
    step(
        Turn::Test,
        "logins",
        "certificates, keystores, mapping rules and JAAS",
        Work::Command(logins),
    )
    .counts(160),
    step(
        Turn::Named,
        "kafka-logins",
        "the same cases against Apache Kafka",
        Work::Command(kafka_logins),
    )
    .counts(90),
    step(
        Turn::Test,
        "protections",
        "each security config takes effect or is refused",
        Work::Command(protections),
    )
    .counts(3_000),
    step(Turn::Test, "kill9", "kill -9 under load", Work::Command(kill9)).counts(1),
    step(
        Turn::Test,
        "packages",
        "each package is installed, and a compose file runs",
        Work::Possible(packages),
    )
    .counts(6),
    step(Turn::Test, "wire", "our wire tables against Kafka's definitions", Work::Possible(wire)),
    step(
        Turn::Beside,
        "seeds",
        "one, three and five simulated brokers, a few seeds",
        Work::Command(seeds),
    )
    .counts(FEW_SEEDS as usize / 2),
    step(Turn::Beside, "shell", "whole nodes on madsim, a few seeds", Work::Command(shell))
        .counts(1),
    step(
        Turn::Beside,
        "attacks",
        "each field of each request at every boundary",
        Work::Command(attacks),
    )
    .counts(80_000),
    step(
        Turn::Beside,
        "pinned",
        "plans that once broke a simulated cluster",
        Work::Command(pinned),
    )
    .counts(5),
    step(
        Turn::Beside,
        "perf",
        "simulated throughput and latency are as recorded",
        Work::Command(perf),
    )
    .counts(10),
    step(
        Turn::Beside,
        "determinism",
        "a seed has one history, in two processes",
        Work::Command(determinism),
    )
    .counts(40),
    step(Turn::Beside, "lints", "no warning in what only madsim builds", Work::Command(lints)),
    step(
        Turn::Beside,
        "planted",
        "the sources compile with each known bug",
        Work::Command(planted),
    )
    .counts(90),
    step(
        Turn::Beside,
        "instructions",
        "a request takes no more instructions than recorded",
        Work::Possible(instructions::step),
    ),
    step(Turn::Beside, "docs", "documentation builds without a warning", Work::Command(docs)),
    step(Turn::Named, "acls", "responses under ACLs, next to Apache Kafka's", Work::Command(acls))
        .counts(20_000),
    step(Turn::Named, "sim", "one simulated broker, 600 seeds", Work::Command(sim)).counts(400),
    step(Turn::Named, "sim3", "three simulated brokers, 300 seeds", Work::Command(sim3))
        .counts(200),
    step(Turn::Named, "sim5", "five simulated brokers, 120 seeds", Work::Command(sim5)).counts(70),
    step(Turn::Named, "mutants", "three known bugs are detected", Work::Command(mutants))
        .counts(PLANTED_BUGS),
    step(Turn::Named, "madsim", "whole nodes on madsim, 100 seeds", Work::Command(madsim))
        .counts(1),
    step(
        Turn::Named,
        "chaos",
        "three brokers with real clients, one fault of each kind",
        Work::Command(chaos),
    )
    .counts(1),
    step(
        Turn::Named,
        "upgrade",
        "a rolling upgrade from the last release",
        Work::Check(upgrade::step),
    ),
];

const fn step(turn: Turn, name: &'static str, says: &'static str, work: Work) -> Step {
    Step { name, says, limit_minutes: 60, least_tests: 0, work, turn }
}

impl Step {
    /// Returns the same step with a minimum number of tests.
    const fn counts(mut self, least: usize) -> Step {
        self.least_tests = least;
        self
    }
}

fn fmt() -> Command {
    cargo(&["fmt", "--all", "--check"])
}

/// Checks the dependencies against RustSec's database, where that can be reached.
fn advisories() -> Result<Command, String> {
    if !exists("cargo-deny", &["--version"]) {
        return Err("it needs cargo-deny: `cargo install --locked cargo-deny`".into());
    }
    if output(cargo(&["deny", "fetch", "db"])).is_err() {
        return Err("the database of advisories cannot be reached".into());
    }

    Ok(cargo(&["deny", "--workspace", "--locked", "check", "--disable-fetch", "advisories"]))
}

fn clippy() -> Command {
    cargo(&["clippy", "--workspace", "--all-targets", "--locked", "--", "-D", "warnings"])
}

/// Installs the linter for Python beside the builds, and runs it as `ruff.toml` says.
fn ruff() -> Command {
    let script = "python3 -m venv --clear target/ruff && target/ruff/bin/python -m pip install \
                  --quiet --disable-pip-version-check ruff==0.14.0 && target/ruff/bin/python -m \
                  ruff check --no-cache";

    command("bash", &["-c", script])
}

/// Runs half of the work of `clippy`, for changes that touch no test.
fn warnings() -> Command {
    cargo(&["clippy", "--workspace", "--locked", "--", "-D", "warnings"])
}

/// Runs clippy for the code that `cfg(madsim)` hides from the other step.
fn lints() -> Command {
    let madsim = "target.'cfg(all())'.rustflags=['--cfg=madsim']";
    let packages = ["-p", "quipu-net", "-p", "quipu-sim", "--all-targets", "--locked"];
    let mut command = cargo(&[
        "clippy",
        "--config",
        madsim,
        "--target-dir",
        "target/madsim",
        "--profile",
        "madsim",
    ]);
    command.args(packages).args(["--", "-D", "warnings"]).env_remove("RUSTFLAGS");
    command
}

fn core() -> Command {
    cargo(&[
        "test",
        "-p",
        "quipu-protocol",
        "-p",
        "quipu-client",
        "-p",
        "quipu-core",
        "--lib",
        "--locked",
    ])
}

fn tidy() -> Command {
    cargo(&["test", "--workspace", "--test", "tidy", "--locked"])
}

/// The end-to-end tests run the server that the step `server` has built.
fn tests() -> Command {
    let mut command = cargo(&["test", "--workspace", "--no-fail-fast", "--locked"]);
    command.env("TESTS_SERVER", tested_server());
    programs::set_threads(&mut command);
    command
}

fn docs() -> Command {
    let mut command = cargo(&["doc", "--workspace", "--no-deps", "--locked"]);
    command.env("RUSTDOCFLAGS", "-D warnings");
    command
}

fn seeds() -> Command {
    simulators::sweep(&drawn(FEW_SEEDS), "mixed")
}

fn shell() -> Command {
    simulators::madsim(&drawn(FEW_SHELL_SEEDS))
}

fn sim() -> Command {
    simulators::sweep(&drawn(SWEPT_SEEDS[0]), "1")
}

fn sim3() -> Command {
    simulators::sweep(&drawn(SWEPT_SEEDS[1]), "3")
}

fn sim5() -> Command {
    simulators::sweep(&drawn(SWEPT_SEEDS[2]), "5")
}

fn attacks() -> Command {
    simulators::simulator(&["attacks"])
}

fn planted() -> Command {
    simulators::simulator(&["mutants", "--check"])
}

fn mutants() -> Command {
    simulators::mutants(PLANTED_BUGS)
}

fn determinism() -> Command {
    simulators::determinism(&drawn(COMPARED_SEEDS))
}

fn pinned() -> Command {
    simulators::simulator(&["regressions"])
}

fn perf() -> Command {
    simulators::simulator(&["perf"])
}

fn madsim() -> Command {
    simulators::madsim(&drawn(SHELL_SEEDS))
}

/// Compares our wire tables with Kafka's message definitions. Those are beside the repository on
/// its authors' machines. The project does not need them.
fn wire() -> Result<Command, String> {
    let check = root().join("../shared/check-wire");
    if !check.exists() {
        return Err("Kafka's message definitions are not beside this repository".into());
    }
    let script = "set -o pipefail; cargo xtask wire-schema | python3 ../shared/check-wire";
    Ok(command("bash", &["-c", script]))
}

fn clients() -> Command {
    command("python3", &["tests/clients/run", "--server", &tested_server().to_string_lossy()])
}

fn logins() -> Command {
    command("python3", &["tests/logins/run.py", "--binary", &tested_server().to_string_lossy()])
}

fn protections() -> Command {
    command(
        "python3",
        &["tests/logins/protections.py", "--binary", &tested_server().to_string_lossy()],
    )
}

fn kafka_logins() -> Command {
    command("python3", &["tests/logins/run.py", "--kafka"])
}

fn acls() -> Command {
    command("python3", &["tests/authorization/run", "--binary", &tested_server().to_string_lossy()])
}

/// Builds and tests the packages. Only a developer's machine may lack what that needs.
fn packages() -> Result<Command, String> {
    let is_root = output(command("id", &["-u"])).is_ok_and(|id| id.trim() == "0");
    let has_tools =
        ["podman-compose", "buildah", "debootstrap"].iter().all(|tool| exists(tool, &["--help"]));
    if !(is_root && has_tools) && std::env::var_os("CI").is_none() {
        return Err("it needs root, podman-compose, buildah and debootstrap".into());
    }
    Ok(command("python3", &["tests/packages/run", "--profile", "sim"]))
}

fn kill9() -> Command {
    tools::KILL9.command(20, &tested_server())
}

fn chaos() -> Command {
    tools::CHAOS.command(0, &tested_server())
}
