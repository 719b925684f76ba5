//! The types that core may not use. Clippy enforces this rule, because it also sees through
//! imports under another name. This file checks that its configuration has that effect.

use std::fs;
use std::process::Command;

use crate::repository::root;

const LOCKS: [&str; 2] = ["std::sync::Mutex<u8>", "std::sync::RwLock<u8>"];

/// Clocks, and what differs from run to run.
const NOT_DETERMINISTIC: [&str; 5] = [
    "std::time::Instant",
    "std::time::SystemTime",
    "std::collections::HashMap<u8, u8>",
    "std::collections::HashSet<u8>",
    "std::collections::hash_map::RandomState",
];

/// Returns whether clippy refuses a type in a package.
fn is_banned(package: &str, name: &str) -> bool {
    let directory = tempfile::tempdir().expect("a temporary directory can be created");
    let source = format!("pub fn f(_: {name}) {{}}");
    fs::write(directory.path().join("sample.rs"), source).expect("the sample can be written");

    let output = Command::new("clippy-driver")
        .args(["sample.rs", "--crate-type=lib", "--emit=metadata", "-Dclippy::disallowed_types"])
        .env("CLIPPY_CONF_DIR", root().join(package))
        .current_dir(directory.path())
        .output()
        .expect("clippy is installed");

    let errors = String::from_utf8_lossy(&output.stderr);
    let is_banned = errors.contains("use of a disallowed type");
    assert_eq!(output.status.success(), !is_banned, "{errors}");
    is_banned
}

#[test]
#[ignore = "needs clippy; run `cargo test -- --ignored`"]
fn core_has_no_lock_clock_or_hash_map() {
    for package in ["core", "core/base", "core/client", "core/protocol", "core/replicas"] {
        for name in LOCKS.iter().chain(&NOT_DETERMINISTIC) {
            assert!(is_banned(package, name), "{package} may use {name}");
        }
    }
}

#[test]
#[ignore = "needs clippy; run `cargo test -- --ignored`"]
fn storage_may_have_locks_and_keeps_the_other_bans() {
    for name in LOCKS {
        assert!(!is_banned("core/storage", name), "storage may not use {name}");
    }
    for name in NOT_DETERMINISTIC {
        assert!(is_banned("core/storage", name), "storage may use {name}");
    }
}
