//! `cargo xtask upgrade`: replaces a running cluster of another version by the current one, one
//! broker after the other.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::builds::{Profile, keep_apart, server, target};
use crate::process::{cargo, command, output, root, run, run_tests};
use crate::programs::{self, LONG};

/// The commit of the last release. A release changes it.
const LAST_RELEASE: &str = "9edfdb1cc38e50bf53447e8da7d4807d02f34d72";

/// The arguments of the test program.
const TEST: [&str; 2] = ["upgrade::", "--nocapture"];

/// The time limit of a build or of the test, on a slow machine.
const LIMIT: Duration = Duration::from_secs(2 * 3600);

/// Runs `cargo xtask upgrade [COMMIT]`, or `upgrade --binary PATH` with a server that is already
/// built.
pub(crate) fn upgrade(args: &[&str]) -> Result<(), String> {
    let old = match args {
        [] => built(LAST_RELEASE)?,
        ["--binary", path] => fs::canonicalize(path).map_err(|error| format!("{path}: {error}"))?,
        [commit] if !commit.starts_with('-') => built(commit)?,
        other => {
            return Err(format!(
                "upgrade takes a commit or `--binary PATH`, not `{}`",
                other.join(" ")
            ));
        }
    };

    let new = Profile::Release.server();
    run(server(Profile::Release), LIMIT).1?;
    println!("upgrade: from {} to {}", old.display(), new.display());

    let mut test = cargo(&["test", "--workspace", "--test", LONG, "--locked", "--"]);
    test.args(TEST).env("UPGRADE_FROM", old).env("TESTS_SERVER", new);
    run_tests(test, LIMIT)
}

/// Builds the server of the last release, unless an earlier run has kept it.
pub(crate) fn build_last() -> Result<String, String> {
    built(LAST_RELEASE).map(|server| format!("the last release is {}", server.display()))
}

/// Returns the place of that server.
pub(crate) fn last_release() -> PathBuf {
    kept_server(LAST_RELEASE)
}

fn kept_server(hash: &str) -> PathBuf {
    target().join(format!("upgrade/quipu-{hash}"))
}

/// Returns the test that upgrades a cluster from the last release to `server`.
pub(crate) fn from_last(server: &Path) -> Result<Vec<Command>, String> {
    let mut test = programs::named(LONG)?.command(server, &TEST);
    test.env("UPGRADE_FROM", built(LAST_RELEASE)?);
    Ok(vec![test])
}

/// Returns the server of a commit. It is built once and kept.
fn built(commit: &str) -> Result<PathBuf, String> {
    let asked =
        command("git", &["rev-parse", "--verify", "--quiet", &format!("{commit}^{{commit}}")]);
    let hash = output(asked).map_err(|_| {
        format!(
            "this clone has no commit `{commit}`: fetch the history (`git fetch --unshallow`), or \
             name a build of it with `cargo xtask upgrade --binary PATH`"
        )
    })?;
    let hash = hash.trim();

    let home = target().join("upgrade");
    let kept = kept_server(hash);
    if kept.exists() {
        return Ok(kept);
    }

    let tree = home.join("tree");
    run(unpack(hash, &tree), LIMIT).1?;
    run(build(&tree), LIMIT).1?;

    fs::rename(home.join("debug/quipu"), &kept)
        .and_then(|()| fs::remove_dir_all(&tree))
        .map_err(|error| format!("{}: {error}", home.display()))?;
    Ok(kept)
}

/// Writes the files of a commit to `tree`. They get the current time, so that cargo reuses nothing
/// from another commit that was built there.
fn unpack(hash: &str, tree: &Path) -> Command {
    let script = r#"rm -rf "$1" && mkdir -p "$1" && git archive "$0" | tar -xm -C "$1""#;
    command("bash", &["-o", "pipefail", "-c", script, hash, &tree.to_string_lossy()])
}

/// Builds the server in `tree` without optimizations, on the dependencies that the tests have
/// compiled. The example gives them the same features, and the config the same flags.
fn build(tree: &Path) -> Command {
    let mut build =
        cargo(&["build", "--locked", "--workspace", "--bin=quipu", "--example=wire_schema"]);
    build.arg("--config").arg(root().join(".cargo/config.toml"));
    build.current_dir(tree);
    keep_apart(&mut build, "upgrade");

    // Cargo keeps a workspace's packages apart by their wrapper, and not by their directory.
    // Without one, it would take the old packages for the current ones.
    build.env("RUSTC_WORKSPACE_WRAPPER", "/usr/bin/env");
    build
}

#[test]
fn upgrade_takes_a_commit_or_a_binary() {
    for wrong in [&["--binary"][..], &["a", "b"], &["--binary", "no-such-file"]] {
        assert!(upgrade(wrong).is_err(), "{wrong:?}");
    }
}

#[test]
fn missing_commit_is_a_failure_with_a_remedy() {
    let missing = "0123456789012345678901234567890123456789";
    assert!(
        upgrade(&[missing]).is_err_and(|why| why.contains(missing) && why.contains("--unshallow"))
    );
}
