//! The commands that run clippy.
//!
//! `cargo clippy` compiles every package once more, only to check it. So CI lets clippy be the
//! compiler of the debug build (`.ci/clippy`), and these commands then build what no test needs.

use std::process::Command;

use crate::builds::like_the_tests;
use crate::process::cargo;
use crate::simulators::on_madsim;

const WITH_FUZZ_TARGETS: &str = "--features=quipu-fuzz/libfuzzer";

/// Checks every target. Where clippy is the compiler, the step `workspace` has checked the tests.
pub(crate) fn all_targets() -> Command {
    if is_the_compiler() {
        return like_the_tests(&["--bins", WITH_FUZZ_TARGETS]);
    }

    let mut clippy = cargo(&["clippy", "--workspace", "--all-targets", "--locked"]);
    clippy.args([WITH_FUZZ_TARGETS, "--", "-D", "warnings"]);
    clippy
}

/// Checks the code that `cfg(madsim)` hides from other builds.
pub(crate) fn madsim_targets() -> Command {
    let verb = if is_the_compiler() { "build" } else { "clippy" };

    // With the workspace's features, core is the one that `all_targets` has checked.
    let mut check = on_madsim(cargo(&[verb, "--workspace", "--locked", "--example=until_broken"]));
    check.args(["--config=.cargo/madsim.toml", "--target-dir=target/madsim"]);
    if !is_the_compiler() {
        check.args(["--", "-D", "warnings"]);
    }
    check
}

fn is_the_compiler() -> bool {
    std::env::var("RUSTC_WORKSPACE_WRAPPER").is_ok_and(|path| path.ends_with("/.ci/clippy"))
}
