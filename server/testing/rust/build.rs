//! Builds the `quipu` binary from the checkout that this crate is in, unless `QUIPU_BINARY` names one.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

/// What the server is built from. `server` as a whole would include this package's build directory.
const SOURCES: &[&str] = &[
    "Cargo.lock",
    "core",
    "net",
    "server/admin",
    "server/cli",
    "server/console",
    "server/credentials",
    "server/disk",
    "server/picture",
    "server/security",
    "server/src",
];

fn main() {
    println!("cargo::rerun-if-env-changed=QUIPU_BINARY");

    let binary = env::var_os("QUIPU_BINARY").map_or_else(build, PathBuf::from);
    println!("cargo::rustc-env=BUILT_QUIPU={}", binary.display());
}

fn build() -> PathBuf {
    let variable = |name: &str| env::var(name).expect("cargo sets it");
    let checkout = Path::new(&variable("CARGO_MANIFEST_DIR")).join("../../..");
    for sources in SOURCES {
        println!("cargo::rerun-if-changed={}", checkout.join(sources).display());
    }

    let target = Path::new(&variable("OUT_DIR")).join("target");
    let profile = variable("PROFILE");
    let mut cargo = Command::new(variable("CARGO"));
    cargo
        .args(["build", "--locked", "--package=quipu", "--manifest-path"])
        .arg(checkout.join("Cargo.toml"));
    cargo.arg("--target-dir").arg(&target).args((profile == "release").then_some("--release"));

    // The user's own build holds the lock of a directory that their configuration may name.
    cargo.env("CARGO_BUILD_BUILD_DIR", &target);

    // The lints, the flags and the target of the user's build are not meant for the server.
    for name in
        ["RUSTC_WORKSPACE_WRAPPER", "CARGO_ENCODED_RUSTFLAGS", "RUSTFLAGS", "CARGO_BUILD_TARGET"]
    {
        cargo.env_remove(name);
    }

    assert!(
        cargo.status().is_ok_and(|it| it.success()),
        "cannot build quipu; QUIPU_BINARY may name a binary instead"
    );
    target.join(profile).join("quipu")
}
