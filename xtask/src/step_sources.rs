//! The files on which the result of a step depends. So a release that takes hours survives a change
//! of the manual, or of another step's test.

use crate::process::{command, output};
use crate::seeds::Taker;
use crate::step::{Step, Work};
use crate::steps::EVERY_RUN;

/// What every program is built from.
const CORE: [&str; 5] = [".cargo", "Cargo.lock", "Cargo.toml", "core", ":!*.md"];
/// What drawn seeds run on besides. They need no stored plan and no planted bug.
const SIMULATOR: [&str; 3] = ["sim/Cargo.toml", "sim/src", ":!sim/src/planted_bugs*"];
/// Leaves out the large clusters, which only `quipu-sim scale` runs.
const NO_SCALE: &str = ":!sim/src/scale";
/// What the server and the other test programs have besides.
const PROGRAMS: [&str; 4] = ["docs/prometheus-alerts.yaml", "fuzz", "net", "server"];
/// What scripts use from outside their own directories.
const HELPERS: [&str; 12] = [
    "tests/bench/*.c",
    "tests/bench/brokers.py",
    "tests/bench/cloud.py",
    "tests/clients/java/pom.xml",
    "tests/clients/python/requirements.txt",
    "tests/clients/run",
    "tests/clients/server.py",
    "tests/clients/tokens.py",
    "tests/launcher",
    "tests/test-cluster/requirements.txt",
    "tests/test-cluster/run.py",
    "tests/tiering/s3_server.py",
];
/// All files, except the one that holds the results.
const EVERYTHING: [&str; 2] = [".", ":!xtask/release-results.jsonl"];

/// The steps that test or ship pages of the manual.
const READ_THE_MANUAL: [&str; 8] = [
    "clients",
    "documents",
    "helm",
    "kafka-migration",
    "manual",
    "package-files",
    "packages",
    "tests",
];

/// Returns the sources of a step, as git's pathspecs. Those of CI and `docs` are quick, and depend on
/// all code.
pub(crate) fn sources(step: &Step) -> Vec<&'static str> {
    if READ_THE_MANUAL.contains(&step.name) {
        return EVERYTHING.to_vec();
    }
    if step.name == "docs" || EVERY_RUN.iter().any(|it| it.name == step.name) {
        return EVERYTHING.into_iter().chain([":!*.md"]).collect();
    }

    let more = match step.work {
        _ if step.name == "scale" => SIMULATOR.to_vec(),
        Work::NewSeeds(Taker::Sweep(_), _) => SIMULATOR.into_iter().chain([NO_SCALE]).collect(),
        Work::NewSeeds(Taker::Madsim, _) => {
            let shell = ["net", "sim/madsim-rustc", "sim/tests", NO_SCALE];
            SIMULATOR.into_iter().chain(shell).collect()
        }
        Work::Run(line) => {
            PROGRAMS.into_iter().chain(HELPERS).chain(test_directory(line)).collect()
        }
        _ if step.name == "mutants" => vec!["fuzz/instrument", "net", "sim", NO_SCALE],
        _ => PROGRAMS.into_iter().chain(["sim", "tests"]).collect(),
    };
    CORE.into_iter().chain(more).collect()
}

/// Returns whether the work tree has the sources of a step as a commit has them.
pub(crate) fn are_unchanged(step: &Step, commit: &str) -> bool {
    let lists_nothing = |arguments: &[&str]| {
        let mut git = command("git", arguments);
        git.arg("--").args(sources(step));
        output(git).is_ok_and(|files| files.is_empty())
    };

    lists_nothing(&["diff", "--name-only", commit])
        && lists_nothing(&["ls-files", "--others", "--exclude-standard"])
}

/// Returns the directory of the script in a command line.
fn test_directory(line: &str) -> Option<&str> {
    let script = line.split_whitespace().find(|word| word.starts_with("tests/"))?;

    Some(script.rsplit_once('/')?.0)
}

#[test]
fn result_of_an_unknown_commit_does_not_count() {
    assert!(!are_unchanged(crate::steps::named("mixed").unwrap(), &"0".repeat(40)));
}

#[test]
fn step_depends_on_what_it_runs() {
    let depends = |step, path| sources(crate::steps::named(step).unwrap()).contains(&path);

    assert!(depends("mixed", "core") && !depends("mixed", "net"));
    assert!(depends("madsim", "net") && !depends("madsim", "server"));
    assert!(depends("acls", "tests/authorization") && !depends("acls", "tests"));
    assert!(depends("acls", "tests/bench/brokers.py") && depends("soak", "tests/launcher"));
    assert!(depends("scale", "sim/src") && !depends("soak", "sim/src"));
    assert!(depends("mixed", NO_SCALE) && !depends("scale", NO_SCALE));
    assert!(depends("mutants", "sim") && !depends("mixed", "sim"));
    assert!(depends("mutants", "net") && !depends("mutants", "tests"));
    assert!(depends("manual", ".") && depends("docs", "."));
}

#[test]
fn pages_count_only_for_steps_that_read_them() {
    let has_pages = |step| !sources(crate::steps::named(step).unwrap()).contains(&":!*.md");

    assert!(READ_THE_MANUAL.into_iter().all(has_pages));
    assert!(!has_pages("clippy") && !has_pages("soak"));
}
