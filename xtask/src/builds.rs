//! The builds that tests need, and where cargo puts them.

use std::path::PathBuf;
use std::process::Command;

use crate::process::{cargo, command, root};

/// A profile in which the server is built.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Profile {
    /// The build of `cargo test`, with overflow checks.
    Debug,
    /// The build of the README, which shares its compiled packages with the simulator.
    Release,
    /// The build of the packages, with link-time optimization.
    Packaging,
}

impl Profile {
    /// Returns the profile that has this name.
    pub(crate) fn named(name: &str) -> Result<Profile, String> {
        let all = [Profile::Debug, Profile::Release, Profile::Packaging];
        let found = all.into_iter().find(|one| one.name() == name);

        found.ok_or(format!("`{name}` is no profile; write `debug`, `release` or `packaging`"))
    }

    /// Returns the name of its directory in `target`.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Profile::Debug => "debug",
            Profile::Release => "release",
            Profile::Packaging => "packaging",
        }
    }

    /// Returns the path of the server, as [`server`] builds it.
    pub(crate) fn server(self) -> PathBuf {
        target().join(self.name()).join("quipu")
    }
}

/// Returns the directory in which cargo builds.
pub(crate) fn target() -> PathBuf {
    std::env::var_os("CARGO_TARGET_DIR")
        .map_or_else(|| root().join("target"), |dir| root().join(dir))
}

/// Returns the path of the event simulator, as [`simulator`] builds it.
pub(crate) fn built_simulator() -> PathBuf {
    target().join("release").join("quipu-sim")
}

/// Builds the server. With the profile of the packages, it has their allocator, too.
pub(crate) fn server(profile: Profile) -> Command {
    if profile == Profile::Debug {
        return like_the_tests(&["--bin=quipu"]);
    }

    let mut build = cargo(&["build", "--profile", profile.name(), "--locked", "-p", "quipu"]);
    build.args((profile == Profile::Packaging).then_some("--features=jemalloc"));
    build
}

/// Builds these targets on the packages that `cargo test` has compiled. An example is selected
/// too, because cargo then gives the dependencies the features that they have in tests.
pub(crate) fn like_the_tests(targets: &[&str]) -> Command {
    let mut build = cargo(&["build", "--workspace", "--locked", "--example=until_broken"]);
    build.args(targets);
    build
}

/// Builds the event simulator, and the program whose instructions are counted.
///
/// The server's package is selected, too. Cargo then gives the dependencies the server's
/// features. With other features, it would compile core once more, which takes minutes.
pub(crate) fn simulator() -> Command {
    let mut build = server(Profile::Release);
    build.args(["-p", "quipu-sim", "--bin", "quipu-sim"]);
    build.args(["-p", "quipu-request-cost", "--bin", "request_cost"]);
    build
}

/// Builds the tarball, the Debian package and the image.
pub(crate) fn packages(profile: Profile) -> Command {
    let mut build = command("python3", &["server/packaging/build", "--profile", profile.name()]);
    keep_apart(&mut build, "static");
    build
}

/// Lets a build share the compiled packages, but put its programs below `target/DIRECTORY`. There
/// they replace no server that a test is using.
pub(crate) fn keep_apart(build: &mut Command, directory: &str) {
    build.env("CARGO_BUILD_BUILD_DIR", target());
    build.env("CARGO_TARGET_DIR", target().join(directory));
}
