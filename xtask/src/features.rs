//! Checks that the builds of the suite share their compiled packages.
//!
//! Cargo joins the features that the selected packages ask for. If a package that only some builds
//! select adds a feature to a common dependency, everything above that dependency is built twice.
//! And CI builds the server only with the tests, so it must not rely on a feature that they select.

use std::collections::BTreeSet;

use crate::process::{cargo, output};

/// The server's packages, without those of its tests.
const SERVER: [&str; 2] = ["--edges=no-dev", "--package=quipu"];

/// The packages that the suite builds with the server's compiled core.
const SIMULATOR: [&str; 2] = ["--package=quipu-sim", "--package=quipu-request-cost"];

/// Returns a violation for each dependency that has other features with `--workspace` than without,
/// or with the simulator or the tests than in the server alone.
pub(crate) fn violations() -> Result<Vec<String>, String> {
    let workspace = tree(&["--workspace"])?;
    let server = tree(&SERVER)?;
    let mut violations = differences(
        &tree(&[])?,
        &workspace,
        "`--workspace` selects other features; select them in tests/Cargo.toml too",
    );

    violations.extend(differences(
        &server,
        &tree(&[SERVER, SIMULATOR].concat())?,
        "the simulator selects features that the server does not; do without them",
    ));

    let direct = tree(&["--workspace", "--edges=no-dev", "--depth=1"])?;
    violations.extend(differences(
        &among(&server, &direct),
        &workspace,
        "the tests select features that the server does not; select them for the server too",
    ));
    Ok(violations)
}

/// Returns a line `NAME VERSION: FEATURES` for each use of a package.
pub(crate) fn tree(selection: &[&str]) -> Result<String, String> {
    let mut tree = cargo(&["tree", "--locked", "--prefix=none", "--format={p}: {f}"]);
    tree.args(selection);
    output(tree)
}

/// Returns the packages of `few` that have other features in `more`, each with the advice.
fn differences(few: &str, more: &str, advice: &str) -> Vec<String> {
    let describe = |package| format!("{package}: {advice}");

    packages(few).difference(&packages(more)).map(describe).collect()
}

/// Returns the lines of `tree` whose packages are also in `others`, with any features.
fn among(tree: &str, others: &str) -> String {
    let others: BTreeSet<_> = others.lines().map(|line| line.split(':').next()).collect();
    let common = tree.lines().filter(|line| others.contains(&line.split(':').next()));

    common.collect::<Vec<_>>().join("\n")
}

fn packages(tree: &str) -> BTreeSet<&str> {
    // Cargo marks a package that it has listed before.
    tree.lines().map(|line| line.trim_end_matches("(*)").trim_end()).collect()
}

#[test]
fn added_feature_is_found_and_added_package_is_not() {
    let default = "a v1: std\nb v1: \nb v1:  (*)";

    assert_eq!(differences(default, "a v1: std\nb v1: \nc v1: std", "").len(), 0);
    assert_eq!(differences(default, "a v1: legacy,std\nb v1: ", "").len(), 1);
}

#[test]
fn packages_are_selected_whatever_their_features() {
    assert_eq!(among("a v1: std\nb v1: \na v2: ", "a v1: legacy"), "a v1: std");
}
