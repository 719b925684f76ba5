//! The builds that tests need, and where cargo puts them.

use std::path::PathBuf;
use std::process::Command;

use crate::process::{cargo, root};

/// Returns the directory in which cargo builds.
pub(crate) fn target() -> PathBuf {
    std::env::var_os("CARGO_TARGET_DIR")
        .map_or_else(|| root().join("target"), |dir| root().join(dir))
}

/// Returns the path of the server that the suite tests, as [`server`] builds it.
pub(crate) fn tested_server() -> PathBuf {
    target().join("sim").join("quipu")
}

/// Returns the path of the release build of the server.
pub(crate) fn released_server() -> PathBuf {
    target().join("release").join("quipu")
}

/// Returns the path of the server without optimizations. Cargo builds it for the server's own
/// integration tests.
pub(crate) fn debug_server() -> PathBuf {
    target().join("debug").join("quipu")
}

/// Returns the path of the event simulator, as [`simulator`] builds it.
pub(crate) fn built_simulator() -> PathBuf {
    target().join("sim").join("quipu-sim")
}

/// Builds the event simulator, and the program whose instructions are counted.
pub(crate) fn simulator() -> Command {
    optimized(&["quipu-sim", "quipu-request-cost"], &["quipu-sim", "request_cost"])
}

/// Builds the server in the simulator's profile, so that core and its dependencies are compiled
/// once for both. A release build takes minutes longer: it optimizes every package as much as this
/// profile optimizes core, and also across packages.
pub(crate) fn server() -> Command {
    optimized(&[], &["quipu"])
}

/// Builds programs of these packages in the profile `sim`.
///
/// The server's package is always selected, too. Cargo then gives the dependencies the server's
/// features. With other features, it would compile core once more, which takes minutes.
pub(crate) fn optimized(packages: &[&str], programs: &[&str]) -> Command {
    let mut build = cargo(&["build", "--profile", "sim", "--locked", "-p", "quipu"]);
    build.args(packages.iter().flat_map(|package| ["-p", package]));
    build.args(programs.iter().flat_map(|program| ["--bin", program]));
    build
}

/// Builds the server for release.
pub(crate) fn release() -> Command {
    cargo(&["build", "--release", "-p", "quipu", "--locked"])
}

/// Builds every test of the workspace and does not run them.
pub(crate) fn tests() -> Command {
    cargo(&["test", "--workspace", "--locked", "--no-run"])
}
