//! Checks that plain `cargo test` and the builds with `--workspace` share their compiled packages.
//!
//! Cargo joins the features that the selected packages ask for. If a package that is no default
//! member adds a feature to a common dependency, everything above that dependency is built twice.

use std::collections::BTreeSet;

use crate::process::{cargo, output};

/// Returns a violation for each dependency that has other features with `--workspace`.
pub(crate) fn violations() -> Result<Vec<String>, String> {
    Ok(differences(&tree(&[])?, &tree(&["--workspace"])?))
}

/// Returns a line `NAME VERSION: FEATURES` for each use of a package.
fn tree(selection: &[&str]) -> Result<String, String> {
    let mut tree = cargo(&["tree", "--locked", "--prefix=none", "--format={p}: {f}"]);
    tree.args(selection);
    output(tree)
}

fn differences(default: &str, workspace: &str) -> Vec<String> {
    let describe = |package| {
        format!(
            "{package}: `--workspace` selects other features; select them in tests/Cargo.toml too"
        )
    };

    packages(default).difference(&packages(workspace)).map(describe).collect()
}

fn packages(tree: &str) -> BTreeSet<&str> {
    // Cargo marks a package that it has listed before.
    tree.lines().map(|line| line.trim_end_matches("(*)").trim_end()).collect()
}

#[test]
fn added_feature_is_found_and_added_package_is_not() {
    let default = "a v1: std\nb v1: \nb v1:  (*)";

    assert_eq!(differences(default, "a v1: std\nb v1: \nc v1: std").len(), 0);
    assert_eq!(differences(default, "a v1: legacy,std\nb v1: ").len(), 1);
}
