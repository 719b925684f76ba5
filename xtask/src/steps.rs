//! The steps: what each runs, what it needs, and how many tests it must run.
//!
//! Of the steps that can begin, the first does. So builds come before checks, and long tests before
//! short ones.

use std::process::Command;

use crate::process::{cargo, command};
use crate::seeds::Taker::{Madsim, Sweep};
use crate::simulators::first_drawn;
use crate::step::Resource::{DebugLock, Interfaces, Maven, Processors, Pytest, ReleaseLock};
use crate::step::Work::{self, Build, Check, Counted, NewSeeds, Programs, Run, WithoutIgnored};
use crate::step::{Step, checks, computes, lints, simulates, waits};
use crate::tools::{CHAOS, KILL9, chaos_rounds};
use crate::{
    builds, clippy, dependencies, documents, fuzz, instructions, linters, planted_bugs, programs,
    requirements, scripts, simulators, upgrade,
};

/// The steps of `cargo xtask test` and of CI. Their seeds are fixed.
pub(crate) const EVERY_RUN: &[Step] = &[
    // Builds. All of them share the debug build's external packages.
    computes("workspace", "a build of every test", Check(programs::build_all)).holds(&[DebugLock]),
    computes("server", "a build of the server", Build(builds::server))
        .holds(&[DebugLock, ReleaseLock]),
    computes("planter", "a debug build of the simulator", Work::Command(planted_bugs::planter))
        .holds(&[DebugLock]),
    computes(
        "checked",
        "an optimized copy with overflow checks, planted bugs and fuzz targets",
        Work::Command(planted_bugs::build),
    )
    .needs(&["planter"])
    .holds(&[DebugLock]),
    // Real processes.
    waits("tests", "plain `cargo test`", WithoutIgnored(programs::cargo_test))
        .needs(&["workspace"])
        .holds(&[DebugLock, Interfaces, Processors])
        .counts(1_000),
    waits("ignored", "tests that need OpenSSL, git or clippy", Programs(programs::ignored))
        .needs(&["workspace"])
        .holds(&[Processors])
        .counts(2),
    waits("end-to-end", "librdkafka against real brokers", Programs(programs::end_to_end))
        .needs(&["server", "workspace"])
        .holds(&[Processors])
        .counts(50),
    waits(
        "clients",
        "real clients against the server",
        Run("python3 tests/clients/run --server SERVER"),
    )
    .holds(&[Maven])
    .counts(20),
    waits(
        "protections",
        "each security config takes effect or is refused",
        Run("python3 tests/logins/protections.py --binary SERVER"),
    )
    .holds(&[Processors])
    .counts(3_000),
    waits(
        "test-cluster",
        "ephemeral clusters, their faults and packages",
        Run("python3 tests/test-cluster/run.py --binary SERVER"),
    )
    .holds(&[Maven, Pytest])
    .counts(80),
    waits(
        "console",
        "the web console in Chromium",
        Run("python3 tests/console/run.py --binary SERVER --simulator CHECKED"),
    )
    .needs(&["server", "checked"])
    .holds(&[Interfaces, Processors])
    .requires(requirements::chromium)
    .counts(50),
    waits(
        "tiering",
        "tiers and restores, with MinIO",
        Run("python3 tests/tiering/run.py --binary SERVER"),
    )
    .holds(&[Pytest])
    .requires(requirements::minio)
    .counts(69),
    waits(
        "manual",
        "the commands of the README and the guides",
        Run("python3 tests/manual/run.py --binary SERVER"),
    )
    .holds(&[Pytest])
    .requires(requirements::root_user)
    .counts(200),
    waits(
        "helm",
        "the Helm chart, with its containers as processes",
        Run("python3 tests/helm/run.py --binary SERVER"),
    )
    .requires(requirements::helm)
    .counts(70),
    waits(
        "chaos",
        "three brokers with real clients, one fault of each kind",
        Programs(|server| Ok(vec![CHAOS.built(0, server)?])),
    )
    .needs(&["server", "workspace"])
    .holds(&[Maven])
    .counts(1),
    waits(
        "logins",
        "certificates, keystores, mapping rules and JAAS",
        Run("python3 tests/logins/run.py --binary SERVER"),
    )
    .counts(160),
    waits("kill9", "kill -9 under load", Programs(|server| Ok(vec![KILL9.built(20, server)?])))
        .needs(&["server", "workspace"])
        .counts(1),
    // Checks of the sources.
    computes("fmt", "rustfmt would change nothing", Run("cargo fmt --all --check")),
    computes(
        "dependencies",
        "banned crates, second versions, features",
        Check(dependencies::check),
    ),
    computes(
        "licences",
        "each dependency has an accepted licence and source",
        Work::Command(|| dependencies::cargo_deny(&["check", "licenses", "sources"])),
    )
    .requires(requirements::cargo_deny),
    computes(
        "advisories",
        "no dependency has a known vulnerability",
        Work::Command(|| dependencies::cargo_deny(&["check", "--disable-fetch", "advisories"])),
    )
    .requires(requirements::advisories)
    .optional(),
    computes("documents", "links and commands in documents exist", Check(check_documents)),
    computes("scripts", "scripts have no syntax error", Check(scripts::check)),
    computes("clippy", "no warning in any target", Work::Command(clippy::all_targets))
        .holds(&[DebugLock]),
    computes(
        "lints",
        "no warning in what only madsim builds",
        Work::Command(clippy::madsim_targets),
    )
    .holds(&[DebugLock]),
    computes("wire", "our wire tables against Kafka's definitions", Work::Command(wire))
        .holds(&[DebugLock])
        .requires(requirements::message_definitions)
        .optional(),
    lints("ruff", "no warning in new Python files", &linters::RUFF),
    lints("mypy", "types of new Python files", &linters::MYPY),
    lints("vet", "no warning in new Go files", &linters::GO_VET),
    lints("eslint", "no warning in new JavaScript", &linters::ESLINT),
    lints("tsc", "types of new JavaScript files", &linters::TSC),
    // Simulations. Each has one thread, because threads would contend for libFuzzer's counters.
    checks(
        "seeds",
        "1,500 seeds keep the claims and the floors",
        Run("CHECKED sweep --brokers mixed --seeds 0..1500 --floors --jobs 1"),
    )
    .counts(500),
    checks("pinned", "plans that once broke a simulated cluster", Run("CHECKED regressions"))
        .counts(5),
    checks("planted", "each planted bug breaks a claim", Run("CHECKED mutants --no-build"))
        .counts(80),
    checks("fuzz", "each fuzz target, from its corpus", Counted(fuzz::from_seeds)).counts(13),
    checks("attacks", "each field of each request at every boundary", Run("CHECKED attacks"))
        .counts(80_000),
    checks(
        "shell",
        "whole nodes on madsim, 20 seeds",
        Work::Command(|| planted_bugs::shell_tests(&(1..21))),
    )
    .holds(&[DebugLock])
    .counts(1),
    checks("perf", "simulated throughput and latency are as recorded", Run("CHECKED perf"))
        .counts(10),
    checks(
        "determinism",
        "a seed has one history, in two processes",
        Run("CHECKED determinism --brokers mixed --seeds 0..20"),
    )
    .counts(20),
    checks(
        "buckets",
        "a simulated bucket, 40 seeds",
        Run("CHECKED sweep --brokers tiered --seeds 0..40 --jobs 1"),
    )
    .counts(20),
];

/// The steps that `cargo xtask release` adds: optimized builds, the packages, slow tests, and
/// searches with new seeds.
pub(crate) const BEFORE_A_RELEASE: &[Step] = &[
    computes("simulator", "an optimized build of the simulator", Work::Command(builds::simulator))
        .holds(&[ReleaseLock]),
    computes("package-files", "a build of the packages", Build(builds::packages))
        .holds(&[ReleaseLock])
        .requires(requirements::containers),
    computes("nodes", "a build of the shell on madsim", Work::Command(simulators::madsim_build))
        .holds(&[ReleaseLock]),
    computes("last-release", "a debug build of the last release", Check(upgrade::build_last))
        .holds(&[DebugLock]),
    waits(
        "packages",
        "each package is installed, and a compose file runs",
        Run("python3 tests/packages/run image compose tarball deb"),
    )
    .needs(&["package-files"])
    .holds(&[Interfaces])
    .counts(7),
    waits("upgrade", "a rolling upgrade from the last release", Programs(upgrade::from_last))
        .needs(&["server", "workspace", "last-release"])
        .holds(&[Processors])
        .counts(1),
    waits(
        "acls",
        "responses under ACLs, next to Apache Kafka's",
        Run("python3 tests/authorization/run --binary SERVER"),
    )
    .holds(&[Maven, Processors])
    .counts(20_000),
    waits(
        "kafka-suites",
        "Apache Kafka's own integration tests",
        Run("python3 tests/kafka-suites/run.py --binary SERVER --jobs 4"),
    )
    .holds(&[Maven, Processors])
    .counts(1_500),
    waits(
        "kafka-logins",
        "the cases of `logins` against Apache Kafka",
        Run("python3 tests/logins/run.py --kafka"),
    )
    .needs(&[])
    .holds(&[Maven, Processors])
    .counts(90),
    waits(
        "kafka-console",
        "the console against Apache Kafka",
        Run("python3 tests/console/run.py --binary SERVER --kafka"),
    )
    .holds(&[Interfaces, Maven, Processors])
    .requires(requirements::chromium)
    .counts(36),
    waits(
        "kafka-migration",
        "the guide for coming from Apache Kafka, with MirrorMaker",
        Run("python3 tests/manual/run.py --binary SERVER --kafka"),
    )
    .holds(&[Maven, Processors, Pytest])
    .requires(requirements::root_user)
    .counts(13),
    waits(
        "tiering-large",
        "5 GB through 500 MB of local retention, under faults",
        Run("python3 tests/tiering/run.py --binary SERVER --large"),
    )
    .holds(&[Maven, Processors, Pytest])
    .requires(requirements::minio)
    .counts(1),
    waits(
        "tiering-disasters",
        "a deleted topic and lost disks with 1,000 partitions, with MinIO and SeaweedFS",
        Run("python3 tests/tiering/run.py --binary SERVER --disasters"),
    )
    .holds(&[Processors, Pytest])
    .requires(requirements::object_stores)
    .counts(4),
    waits(
        "soak",
        "an hour of five brokers with every feature, under faults",
        Run("python3 tests/soak/run.py --binary SERVER --old-binary LAST_RELEASE"),
    )
    .needs(&["server", "last-release"])
    .holds(&[Maven, Processors])
    .requires(requirements::soak)
    .counts(42),
    waits(
        "test-packages",
        "the wheel and the crate from a git URL, and 500 starts",
        Run("python3 tests/test-cluster/run.py --binary SERVER --from-git"),
    )
    .holds(&[DebugLock, Processors, Pytest])
    .counts(4),
    waits(
        "install",
        "`cargo install` from the last commit",
        Run("python3 tests/packages/run cargo"),
    )
    .needs(&[])
    .holds(&[DebugLock, Processors])
    .counts(1),
    waits(
        "chaos-search",
        "5 rounds of chaos, with new seeds",
        Programs(|server| chaos_rounds(simulators::drawn(5), server)),
    )
    .needs(&["server", "workspace"])
    .holds(&[Maven])
    .counts(5),
    computes(
        "platforms",
        "the system calls compile for macOS and for Linux on aarch64",
        Run("python3 tests/platforms/check.py"),
    )
    .requires(requirements::other_targets)
    .counts(2),
    computes(
        "targets",
        "the whole server compiles for macOS and for Linux on aarch64",
        Run("python3 tests/platforms/check.py --whole"),
    )
    .needs(&["platforms"])
    .counts(2),
    computes("docs", "documentation builds without a warning", Work::Command(docs))
        .holds(&[DebugLock]),
    simulates(
        "instructions",
        "a request takes no more instructions than recorded",
        Check(instructions::check),
    )
    .requires(requirements::valgrind),
    simulates("scale", "1,000 simulated brokers, and 200,000 partitions", Run("SIMULATOR scale"))
        .counts(3),
    checks(
        "fuzz-search",
        "each fuzz target, with a new seed",
        Counted(|| fuzz::counted(first_drawn() as u32, 10)),
    )
    .counts(1),
    checks(
        "mutants",
        "new seeds find planted bugs",
        Work::Command(|| planted_bugs::search(first_drawn())),
    )
    .counts(3),
    computes("madsim", "whole nodes on madsim, 1,500 new seeds", NewSeeds(Madsim, 1_500))
        .needs(&["nodes"])
        .holds(&[Processors, ReleaseLock])
        .counts(1),
    simulates("racks", "20 to 50 brokers, 60 new seeds", NewSeeds(Sweep("racks"), 60)).counts(45),
    simulates("loaded", "heavy loads, 300 new seeds", NewSeeds(Sweep("loaded"), 300)).counts(225),
    simulates("tiered", "a bucket, 300 new seeds", NewSeeds(Sweep("tiered"), 300)).counts(150),
    simulates("sim", "one broker, 600 new seeds", NewSeeds(Sweep("1"), 600)).counts(400),
    simulates("sim3", "three brokers, 1,500 new seeds", NewSeeds(Sweep("3"), 1_500)).counts(1_000),
    simulates("sim5", "five brokers, 600 new seeds", NewSeeds(Sweep("5"), 600)).counts(350),
    simulates(
        "mixed",
        "all features and the floors, 20,000 new seeds",
        NewSeeds(Sweep("mixed"), 20_000),
    )
    .counts(6_400),
];

/// Quick parts of other steps. They run only when they are named.
pub(crate) const PARTS: &[Step] = &[
    waits(
        "kafka-suites-quick",
        "a part of Apache Kafka's own integration tests",
        Run("python3 tests/kafka-suites/run.py --binary SERVER --quick"),
    )
    .holds(&[Maven, Processors])
    .counts(45),
    computes(
        "warnings",
        "no warning outside of tests",
        Run("cargo clippy --workspace --locked -- -D warnings"),
    )
    .holds(&[DebugLock]),
    computes("core", "core's unit tests", Work::Command(core)).holds(&[DebugLock]).counts(1),
    computes("tidy", "the rules for the source code", Run("cargo test -p quipu-tidy --locked"))
        .holds(&[DebugLock])
        .counts(10),
];

/// Returns all steps.
pub(crate) fn all() -> impl Iterator<Item = &'static Step> {
    [EVERY_RUN, BEFORE_A_RELEASE, PARTS].into_iter().flatten()
}

/// Returns the step with this name.
pub(crate) fn named(name: &str) -> Result<&'static Step, String> {
    let found = all().find(|step| step.name == name);
    found.ok_or_else(|| format!("no step is called `{name}`; `cargo xtask steps` lists them"))
}

fn core() -> Command {
    let packages = [
        "protocol",
        "client",
        "storage",
        "base",
        "log",
        "metadata",
        "step",
        "replicas",
        "controller",
        "coordinators",
        "remote",
        "membership",
        "core",
    ];

    let mut command = cargo(&["test", "--lib", "--locked"]);
    command.args(packages.map(|name| format!("--package=quipu-{name}")));
    command
}

fn check_documents() -> Result<String, String> {
    documents::check(&all().map(|step| step.name).collect::<Vec<_>>())
}

fn docs() -> Command {
    let mut command =
        cargo(&["doc", "--workspace", "--no-deps", "--document-private-items", "--locked"]);
    // With the examples, the dependencies have the features with which clippy has checked them.
    command.args(["--lib", "--bins", "--examples"]);
    command.env("RUSTDOCFLAGS", "-D warnings");
    command
}

fn wire() -> Command {
    let script = "set -o pipefail; cargo xtask wire-schema | python3 ../shared/check-wire";
    command("bash", &["-c", script])
}

#[test]
fn names_are_unique_and_needs_come_first() {
    let mut earlier = Vec::new();

    for step in all() {
        assert!(!earlier.contains(&step.name), "{}", step.name);
        assert!(step.needs.iter().all(|need| earlier.contains(need)), "{}", step.name);
        earlier.push(step.name);
    }
}

#[test]
fn every_run_leaves_new_seeds_to_the_release() {
    assert!(EVERY_RUN.iter().all(|step| !matches!(step.work, NewSeeds(..))));
}
