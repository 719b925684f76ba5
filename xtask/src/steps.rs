//! The steps of `cargo xtask test`: what each runs, its time limit, and how many tests it must run.

use std::process::Command;

use crate::builds::{self, tested_server};
use crate::changes::{END_TO_END, Packages};
use crate::dependencies;
use crate::documents;
use crate::fuzz;
use crate::instructions;
use crate::linters;
use crate::process::{cargo, command, exists, in_ci, output, root};
use crate::programs::{self, Targets};
use crate::scripts;
use crate::simulators::{self, drawn};
use crate::step::{Phase, Step, Work, step};
use crate::tiering;
use crate::tools;
use crate::upgrade;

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

/// The targets for which the server is only type-checked.
const OTHER_TARGETS: [&str; 2] = ["aarch64-apple-darwin", "aarch64-unknown-linux-gnu"];

/// The steps, in the order in which they run.
pub(crate) const STEPS: &[Step] = &[
    step(Phase::Build, "fmt", "rustfmt would change nothing", Work::Command(fmt)),
    step(
        Phase::Build,
        "dependencies",
        "licences, sources, banned crates, features",
        Work::Check(dependencies::check),
    ),
    step(
        Phase::Build,
        "advisories",
        "no dependency has a known vulnerability",
        Work::Possible(advisories),
    ),
    step(
        Phase::Build,
        "documents",
        "links and commands in documents exist",
        Work::Check(check_documents),
    ),
    step(Phase::Build, "scripts", "scripts have no syntax error", Work::Check(scripts::check)),
    step(Phase::Build, "workspace", "a build of every test", Work::Command(builds::tests)),
    step(
        Phase::Build,
        "simulator",
        "an optimized build of the simulator",
        Work::Command(builds::simulator),
    ),
    step(Phase::Build, "server", "an optimized build of the server", Work::Command(builds::server)),
    step(
        Phase::Build,
        "nodes",
        "a build of the shell on madsim",
        Work::Command(simulators::madsim_build),
    ),
    step(Phase::Test, "clippy", "no warning in any target", Work::Command(clippy)),
    step(Phase::Test, "ruff", "no warning in new Python files", Work::Lint(&linters::RUFF)),
    step(Phase::Test, "mypy", "types of new Python files", Work::Lint(&linters::MYPY)),
    step(Phase::Test, "vet", "no warning in new Go files", Work::Lint(&linters::GO_VET)),
    step(Phase::Test, "eslint", "no warning in new JavaScript", Work::Lint(&linters::ESLINT)),
    step(Phase::Test, "tsc", "types of new JavaScript files", Work::Lint(&linters::TSC)),
    step(Phase::Named, "warnings", "no warning outside of tests", Work::Command(warnings)),
    step(Phase::Named, "core", "core's unit tests", Work::Command(core)).counts(1),
    step(Phase::Named, "tidy", "the rules for the source code", Work::Command(tidy)).counts(10),
    step(Phase::Test, "tests", "plain `cargo test`", Work::WithoutIgnored(tests)).counts(1_000),
    step(Phase::Test, "ignored", "tests that need OpenSSL, git or clippy", Work::Command(ignored))
        .counts(2),
    step(Phase::Test, "end-to-end", "librdkafka against real brokers", Work::Commands(end_to_end))
        .counts(50),
    step(Phase::Test, "clients", "real clients against the server", Work::Command(clients))
        .counts(20),
    step(
        Phase::Test,
        "logins",
        "certificates, keystores, mapping rules and JAAS",
        Work::Command(logins),
    )
    .counts(160),
    step(
        Phase::Named,
        "kafka-logins",
        "the same cases against Apache Kafka",
        Work::Command(kafka_logins),
    )
    .counts(90),
    step(
        Phase::Test,
        "protections",
        "each security config takes effect or is refused",
        Work::Command(protections),
    )
    .counts(3_000),
    step(Phase::Test, "console", "the web console in Chromium", Work::Possible(console)).counts(30),
    step(
        Phase::Named,
        "kafka-console",
        "its topics, records and groups against Apache Kafka",
        Work::Command(kafka_console),
    )
    .counts(20),
    step(
        Phase::Test,
        "test-cluster",
        "ephemeral clusters, their faults and packages",
        Work::Command(test_cluster),
    )
    .counts(50),
    step(
        Phase::Named,
        "test-packages",
        "the wheel and the crate from a git URL, and 500 starts",
        Work::Command(test_packages),
    )
    .counts(4),
    step(Phase::Test, "tiering", "tiers and restores, with MinIO", Work::Possible(tiering::tests))
        .counts(12),
    step(
        Phase::Named,
        "tiering-large",
        "5 GB through 500 MB of local retention, under faults",
        Work::Possible(tiering::large),
    )
    .counts(1),
    step(Phase::Test, "kill9", "kill -9 under load", Work::Command(kill9)).counts(1),
    step(
        Phase::Test,
        "packages",
        "each package is installed, and a compose file runs",
        Work::Possible(packages),
    )
    .counts(7),
    step(Phase::Named, "install", "`cargo install` from the last commit", Work::Command(install))
        .counts(1),
    step(Phase::Named, "fuzzers", "a build of the fuzz targets", Work::Command(fuzz::build)),
    step(Phase::Test, "wire", "our wire tables against Kafka's definitions", Work::Possible(wire)),
    step(
        Phase::Beside,
        "seeds",
        "one, three and five simulated brokers, a few seeds",
        Work::Simulation(seeds),
    )
    .counts(FEW_SEEDS as usize / 2),
    step(
        Phase::Beside,
        "buckets",
        "a simulated bucket, 20 seeds",
        Work::Simulation(tiering::seeds),
    )
    .counts(10),
    step(Phase::Beside, "shell", "whole nodes on madsim, a few seeds", Work::Command(shell))
        .counts(1),
    step(
        Phase::Beside,
        "attacks",
        "each field of each request at every boundary",
        Work::Simulation(attacks),
    )
    .counts(80_000),
    step(
        Phase::Beside,
        "pinned",
        "plans that once broke a simulated cluster",
        Work::Simulation(pinned),
    )
    .counts(5),
    step(
        Phase::Beside,
        "perf",
        "simulated throughput and latency are as recorded",
        Work::Simulation(perf),
    )
    .counts(10),
    step(
        Phase::Beside,
        "determinism",
        "a seed has one history, in two processes",
        Work::Simulation(determinism),
    )
    .counts(40),
    step(
        Phase::Beside,
        "lints",
        "no warning in what only madsim builds",
        Work::Command(simulators::madsim_clippy),
    ),
    step(
        Phase::Beside,
        "planted",
        "the sources compile with each planted bug",
        Work::Simulation(planted),
    )
    .counts(90),
    step(
        Phase::Beside,
        "instructions",
        "a request takes no more instructions than recorded",
        Work::Possible(instructions::step),
    ),
    step(Phase::Beside, "docs", "documentation builds without a warning", Work::Command(docs)),
    step(
        Phase::Beside,
        "platforms",
        "the system calls compile for macOS and for Linux on aarch64",
        Work::Possible(platforms),
    )
    .counts(2),
    step(
        Phase::Named,
        "targets",
        "the whole server compiles for macOS and for Linux on aarch64",
        Work::Command(targets),
    )
    .counts(2),
    step(Phase::Named, "acls", "responses under ACLs, next to Apache Kafka's", Work::Command(acls))
        .counts(20_000),
    step(Phase::Named, "sim", "one simulated broker, 600 seeds", Work::Simulation(sim)).counts(400),
    step(Phase::Named, "sim3", "three simulated brokers, 300 seeds", Work::Simulation(sim3))
        .counts(200),
    step(Phase::Named, "sim5", "five simulated brokers, 120 seeds", Work::Simulation(sim5))
        .counts(70),
    step(Phase::Named, "tiered", "a simulated bucket, 300 seeds", Work::Simulation(tiering::sweep))
        .counts(150),
    step(Phase::Named, "racks", "20 to 50 simulated brokers, 20 seeds", Work::Simulation(racks))
        .counts(15),
    step(
        Phase::Named,
        "scale",
        "1,000 simulated brokers, and 200,000 partitions",
        Work::Simulation(scale),
    )
    .counts(3),
    step(Phase::Named, "mutants", "three planted bugs are detected", Work::Simulation(mutants))
        .counts(PLANTED_BUGS),
    step(Phase::Named, "madsim", "whole nodes on madsim, 100 seeds", Work::Command(madsim))
        .counts(1),
    step(
        Phase::Named,
        "chaos",
        "three brokers with real clients, one fault of each kind",
        Work::Command(chaos),
    )
    .counts(1),
    step(
        Phase::Named,
        "upgrade",
        "a rolling upgrade from the last release",
        Work::Check(upgrade::step),
    ),
];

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
    let mut command = cargo(&["clippy", "--workspace", "--all-targets", "--locked"]);
    command.args(["--features=quipu-fuzz/libfuzzer", "--", "-D", "warnings"]);
    command
}

/// Runs half of the work of `clippy`, for changes that touch no test.
fn warnings() -> Command {
    cargo(&["clippy", "--workspace", "--locked", "--", "-D", "warnings"])
}

fn core() -> Command {
    cargo(&[
        "test",
        "-p",
        "quipu-protocol",
        "-p",
        "quipu-client",
        "-p",
        "quipu-storage",
        "-p",
        "quipu-core",
        "--lib",
        "--locked",
    ])
}

fn tidy() -> Command {
    cargo(&["test", "-p", "quipu-tidy", "--locked"])
}

/// Runs the README's test command.
fn tests() -> Command {
    let mut command = cargo(&["test", "--no-fail-fast", "--locked"]);
    programs::set_threads(&mut command);
    command
}

/// Runs the tests that plain `cargo test` ignores, because they need other programs.
fn ignored() -> Command {
    let mut command = tests();
    command.args(["--tests", "--", "--ignored"]);
    command
}

/// Runs the test programs of the package with librdkafka against the server that the step `server`
/// has built. `cargo test -p` would select other features, and build core once more.
fn end_to_end() -> Result<Vec<Command>, String> {
    let packages = Packages::read()?;
    let mut programs = programs::build(Targets::WithUnitTests, packages.tests_of(END_TO_END))?;
    programs.retain(|program| packages.at(&program.directory) == END_TO_END);

    Ok(programs.iter().map(|program| program.command(&tested_server())).collect())
}

fn check_documents() -> Result<String, String> {
    documents::check(&STEPS.iter().map(|step| step.name).collect::<Vec<_>>())
}

fn docs() -> Command {
    let mut command =
        cargo(&["doc", "--workspace", "--no-deps", "--document-private-items", "--locked"]);
    // With the examples, the dependencies have the features with which clippy has checked them.
    command.args(["--lib", "--bins", "--examples"]);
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

fn racks() -> Command {
    simulators::sweep(&drawn(20), "racks")
}

fn scale() -> Command {
    simulators::simulator(&["scale"])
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
        return Err("the wire tables were not compared with Kafka's message definitions: \
                    ../shared/check-wire is not part of the repository, and is missing here"
            .into());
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

/// Tests the console. Only a developer's machine may lack the browser.
fn console() -> Result<Command, String> {
    if !exists("chromium", &["--version"]) && !in_ci() {
        return Err("it needs chromium".into());
    }
    Ok(console_tests(&[]))
}

fn kafka_console() -> Command {
    console_tests(&["--kafka"])
}

fn console_tests(flags: &[&str]) -> Command {
    let mut tests = command(
        "python3",
        &["tests/console/run.py", "--binary", &tested_server().to_string_lossy()],
    );
    tests.args(flags);
    tests
}

fn test_cluster() -> Command {
    command(
        "python3",
        &["tests/test-cluster/run.py", "--binary", &tested_server().to_string_lossy()],
    )
}

fn test_packages() -> Command {
    let mut tests = test_cluster();
    tests.arg("--from-git");
    tests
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
    Ok(command(
        "python3",
        &["tests/packages/run", "--profile=sim", "image", "compose", "tarball", "deb"],
    ))
}

fn install() -> Command {
    command("python3", &["tests/packages/run", "cargo"])
}

/// Checks what depends on the platform. Only a developer's machine may lack the other targets.
fn platforms() -> Result<Command, String> {
    let installed = output(command("rustup", &["target", "list", "--installed"]));
    let has_targets = installed.is_ok_and(|all| OTHER_TARGETS.iter().all(|one| all.contains(one)));

    if !has_targets && !exists("micromamba", &["--version"]) && !in_ci() {
        return Err(format!("it needs `rustup target add {}`", OTHER_TARGETS.join(" ")));
    }
    Ok(command("python3", &["tests/platforms/check.py"]))
}

fn targets() -> Command {
    command("python3", &["tests/platforms/check.py", "--whole"])
}

fn kill9() -> Command {
    tools::KILL9.command(20, &tested_server())
}

fn chaos() -> Command {
    tools::CHAOS.command(0, &tested_server())
}
