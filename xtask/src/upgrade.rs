//! `cargo xtask upgrade`: replaces a running cluster of another version by the current one, one
//! broker after the other.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::builds::{server, target, tested_server};
use crate::process::{cargo, command, output, run};

/// The commit of the last release. A release changes it, and nothing else names it.
const LAST_RELEASE: &str = "bcc2965fe4163a6115def83d744664fd727d61ba";

/// The time limit for two optimized builds and the test, on a slow machine.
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

    run(server(), LIMIT).1?;
    println!("upgrade: from {} to {}", old.display(), tested_server().display());

    let mut test =
        cargo(&["test", "--workspace", "--test", "upgrade", "--locked", "--", "--nocapture"]);
    test.env("UPGRADE_FROM", old).env("TESTS_SERVER", tested_server());
    let (tally, result) = run(test, LIMIT);
    result?;

    if tally.passed == 0 { Err("the upgrade test did not run".into()) } else { Ok(()) }
}

/// Runs the step `upgrade` of the suite.
pub(crate) fn step() -> Result<String, String> {
    upgrade(&[])?;
    Ok(format!("a cluster of {LAST_RELEASE} was upgraded under load"))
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
    let kept = home.join(format!("quipu-{hash}"));
    if kept.exists() {
        return Ok(kept);
    }
    fs::create_dir_all(&home).map_err(|error| format!("{}: {error}", home.display()))?;
    let tree = home.join("tree");
    // An interrupted run leaves its tree behind.
    remove(&tree);
    let path = tree.to_string_lossy();
    let result =
        run(command("git", &["worktree", "add", "--detach", "--force", &path, hash]), LIMIT).1;
    let result = result.and_then(|()| build(&tree, &home.join("target"), &kept));
    remove(&tree);
    result.map(|()| kept)
}

/// Builds the server of a work tree as the suite builds the current one, but in `directory`. In a
/// shared directory, cargo would take the old packages for the current ones, because their files
/// are newer.
fn build(tree: &Path, directory: &Path, kept: &Path) -> Result<(), String> {
    let mut build = server();
    build.current_dir(tree).env("CARGO_TARGET_DIR", directory);
    run(build, LIMIT).1?;

    fs::rename(directory.join("sim/quipu"), kept)
        .map_err(|error| format!("{}: {error}", kept.display()))
}

fn remove(tree: &Path) {
    if tree.exists() {
        // If this fails, the next `git worktree add` names what is left.
        let _ =
            run(command("git", &["worktree", "remove", "--force", &tree.to_string_lossy()]), LIMIT);
    }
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
