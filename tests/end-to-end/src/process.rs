//! The server binary under test.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

/// Returns the command of the binary under test, without arguments.
pub fn quipu() -> Command {
    Command::new(binary())
}

/// Returns the binary under test: `TESTS_SERVER`, or the one that [`build`] makes.
fn binary() -> &'static Path {
    static BINARY: OnceLock<PathBuf> = OnceLock::new();
    BINARY.get_or_init(|| match std::env::var_os("TESTS_SERVER") {
        Some(path) => PathBuf::from(path),
        None => build(),
    })
}

/// Builds the server, because `cargo test` does not build the binaries of other packages.
fn build() -> PathBuf {
    let cargo = std::env::var("CARGO").unwrap_or_else(|_| "cargo".into());
    let status = Command::new(cargo)
        .args(["build", "--quiet", "-p", "quipu"])
        .status()
        .expect("cargo starts");
    assert!(status.success(), "the server does not build");
    let test = std::env::current_exe().expect("a test knows where it lies");
    // target/debug/deps/test-0123 -> target/debug/quipu
    let profile = test.parent().and_then(Path::parent).expect("tests lie in target/PROFILE/deps");
    profile.join("quipu")
}
