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

/// Builds the event simulator.
pub(crate) fn simulator() -> Command {
    cargo(&[
        "build",
        "--profile",
        "sim",
        "-p",
        "quipu-sim",
        "--bins",
        "--example",
        "request_cost",
        "--locked",
    ])
}

/// Builds the server in the simulator's profile, so that core and its dependencies are compiled
/// once for both. A release build takes minutes longer: it optimizes every package as much as this
/// profile optimizes core, and also across packages.
pub(crate) fn server() -> Command {
    cargo(&["build", "--profile", "sim", "-p", "quipu", "--locked"])
}

/// Builds the server for release.
pub(crate) fn release() -> Command {
    cargo(&["build", "--release", "-p", "quipu", "--locked"])
}

/// Builds every test of the workspace and does not run them.
pub(crate) fn tests() -> Command {
    cargo(&["test", "--workspace", "--locked", "--no-run"])
}
