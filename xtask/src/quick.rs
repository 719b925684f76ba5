//! `cargo xtask test quick`: checks the changed files, and builds and tests the affected packages,
//! in about a minute.

use std::time::Duration;

use crate::builds::Profile;
use crate::changes::{Changes, Packages, Selection};
use crate::process::run as run_command;
use crate::programs::{self, Program, Targets};
use crate::progress::Progress;
use crate::report::{self, Line};
use crate::step_process::Output;
use crate::suite::{perform_all, with_needs};

/// The searches among the unit tests of core's packages, with the sources that each tests.
/// They take three quarters of the time of these unit tests.
const SEARCHES: [(&str, &str); 6] = [
    ("tests::storm", "core/client/"),
    ("cluster::tests::random", "core/metadata/src/cluster/"),
    ("quorum::tests::nemesis", "core/metadata/src/quorum/"),
    ("quorum::tests::exhaustive", "core/metadata/src/quorum/"),
    ("log_comparison::exhaustive_tests", "core/metadata/src/cluster/"),
    ("replica::tests::nemesis", "core/log/src/replica/"),
];

/// The time limit of a build or a test program. What takes longer hangs.
const LIMIT: Duration = Duration::from_secs(1800);

/// Runs the quick checks, clippy and the tests that the changed files require.
pub(crate) fn run() -> Result<(), String> {
    let Changes { since, files } = Changes::read()?;
    let packages = Packages::read()?;
    let affected = packages.affected(&packages.changed(&files));
    let names = affected.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
    println!("{} files differ from {since}; affected packages: {}", files.len(), or_none(&names));

    let mut checks = vec!["fmt", "documents", "scripts"];
    checks.extend(files.iter().any(|file| is_manifest(file)).then_some("dependencies"));
    let lints = if files.iter().any(|file| is_test(file)) { "clippy" } else { "warnings" };
    checks.extend((!affected.is_empty()).then_some(lints));

    let targets = if affected.is_empty() { Targets::Named } else { Targets::WithUnitTests };
    let selected = packages.tests(&files);
    let integration: Vec<&str> = selected.iter().map(|tests| tests.program.as_str()).collect();
    let mut tests = programs::build(targets, &integration)?;
    tests.retain(|program| {
        program.name == "tidy" || affected.contains(packages.at(&program.directory))
    });

    let checks = with_needs(&checks)?;
    let progress = Progress::of(checks.len() + tests.len());
    let lines = progress.shown(|| {
        let mut lines = perform_all(&checks, Profile::Debug, Output::Collected, &progress);
        lines.extend(tests.iter().map(|program| test(program, &selected, &files, &progress)));
        lines
    });
    report::finish(&lines, progress.elapsed())
}

fn or_none(names: &str) -> &str {
    if names.is_empty() { "none" } else { names }
}

fn is_manifest(file: &str) -> bool {
    file.ends_with("Cargo.toml") || file == "Cargo.lock"
}

fn is_test(file: &str) -> bool {
    file.ends_with("tests.rs") || file.split('/').any(|part| part == "tests")
}

fn test(program: &Program, selected: &[Selection], files: &[String], progress: &Progress) -> Line {
    progress.begin(&program.name, &format!("tests in {}", program.directory.display()));

    let own = selected.iter().filter(|tests| tests.program == program.name);
    let mut tests = program.command(&Profile::Debug.server(), &["--include-ignored", "--quiet"]);
    tests.args(own.map(|tests| &tests.filter));
    tests.args(skipped(files).flat_map(|name| ["--skip", name]));

    let line = Line::measure(&program.name, || {
        let (tally, result) = run_command(tests, LIMIT);
        (tally, result.into())
    });
    progress.end(&line);
    line
}

/// Returns the searches whose sources have not changed.
fn skipped(files: &[String]) -> impl Iterator<Item = &'static str> {
    let changed = |sources: &str| files.iter().any(|file| file.starts_with(sources));
    SEARCHES.into_iter().filter(move |(_, sources)| !changed(sources)).map(|(name, _)| name)
}

#[test]
fn searches_run_when_their_sources_change() {
    let skipped = |file: &str| skipped(&[file.to_string()]).count();
    assert_eq!(
        [skipped("core/metadata/src/quorum/vote.rs"), skipped("core/protocol/src/ids.rs")],
        [4, 6]
    );
}
