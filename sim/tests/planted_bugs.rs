//! Checks that every planted bug can still be planted, so that a change of the code that it patches
//! does not go unnoticed. Also checks that the workshop plants the bug that it is given, removes it
//! again, refuses a patch that changes nothing, and leaves the builds of the checkout alone.
//!
//! These tests need git.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use quipu_sim::plan::Plan;
use quipu_sim::planted_bugs::{self, PlantedBug, Workshop};
use tempfile::TempDir;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the workspace")
}

#[test]
#[ignore = "needs git; run `cargo test -- --ignored`"]
fn every_planted_bug_applies() {
    // Reading the bugs is the first half of the test: a head that lacks something or names an
    // unknown claim is an error.
    if let Err(why) = planted_bugs::check_apply(root()) {
        panic!("planted bugs are to be brought up to date:\n{why}");
    }

    let target = TempDir::new().expect("a temporary directory");
    let all = planted_bugs::named(root(), &[]).expect("the list of planted bugs");
    Workshop::with_switches(root(), target.path(), &all).expect("each bug fits behind a switch");
}

#[test]
fn every_planted_bug_has_a_plan() {
    for bug in planted_bugs::named(root(), &[]).expect("the list of planted bugs") {
        let text = std::fs::read_to_string(bug.plan_path()).unwrap_or_default();

        if let Err(why) = serde_json::from_str::<Plan>(&text) {
            panic!("{why}: run `quipu-sim mutants --search --record {}`", bug.id);
        }
    }
}

#[test]
fn planted_bugs_are_found_by_id() {
    let named = |ids: &[&str]| {
        let ids: Vec<String> = ids.iter().map(ToString::to_string).collect();
        planted_bugs::named(root(), &ids)
            .map(|all| all.into_iter().map(|bug| bug.id).collect::<Vec<_>>())
    };
    assert_eq!(named(&["F02", "C05"]).expect("both are there"), ["C05", "F02"]);
    assert!(named(&[]).expect("the list of planted bugs").len() >= 22);
    assert!(
        named(&["C05", "X99"]).is_err_and(|why| why.contains("no planted bug X99; there are A01"))
    );
}

#[test]
fn commit_draws_the_same_bugs_every_time() {
    let draw = |by: &str| planted_bugs::drawn(root(), 3, by).expect("the list of planted bugs");
    let ids = |all: Vec<PlantedBug>| all.into_iter().map(|bug| bug.id).collect::<BTreeSet<_>>();
    assert_eq!(draw("0123abc"), draw("0123abc"));
    assert_eq!(ids(draw("0123abc")).len(), 3);
    let over_time: BTreeSet<String> =
        (0..300).flat_map(|n| ids(draw(&format!("commit {n}")))).collect();
    let all = planted_bugs::named(root(), &[]).expect("all");
    assert_eq!(over_time, ids(all), "each bug has its turn");
    assert_eq!(planted_bugs::drawn(root(), 1_000, "x").expect("all").len(), over_time.len());
}

/// Sources with one file, and a directory for a workshop beside them.
struct Bench {
    sources: PathBuf,
    target: PathBuf,
    /// Holds both, and removes them at the end of the test.
    _directory: TempDir,
}

impl Bench {
    fn new() -> Bench {
        let directory = TempDir::new().expect("a temporary directory");
        let sources = directory.path().join("sources");
        let target = directory.path().join("target");

        let bench = Bench { sources, target, _directory: directory };
        bench.write("src/a.rs", "one\ntwo\nthree\n");

        let git =
            Command::new("git").args(["init", "--quiet"]).current_dir(&bench.sources).status();
        assert!(git.expect("git is there").success());
        bench
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.sources.join(name);

        std::fs::create_dir_all(path.parent().expect("a directory")).expect("it can be made");
        std::fs::write(path, text).expect("it can be written");
    }

    /// Runs cargo in the sources, and returns whether it succeeds.
    fn cargo(&self, args: &[&str]) -> bool {
        let mut cargo = Command::new(env!("CARGO"));
        cargo.args(args).arg("--offline").current_dir(&self.sources);
        cargo.env("CARGO_TARGET_DIR", &self.target).env("CARGO_INCREMENTAL", "1");

        cargo.output().expect("cargo is there").status.success()
    }

    fn open(&self) -> Workshop {
        Workshop::open(&self.sources, &self.target).expect("the sources can be copied")
    }

    fn planted(&self, name: &str) -> Option<String> {
        std::fs::read_to_string(self.target.join("mutants/tree").join(name)).ok()
    }

    /// Returns a patch that replaces a line of `src/a.rs`.
    fn patch(&self, from: &str, to: &str) -> PlantedBug {
        self.patch_file("src/a.rs", &format!("@@ -1,3 +1,3 @@\n one\n-{from}\n+{to}\n three\n"))
    }

    fn patch_file(&self, name: &str, hunk: &str) -> PlantedBug {
        let head = "# source: x\n# cause: x\n# symptom: x\n# checkers: S1\n";
        let files = format!("diff --git a/{name} b/{name}\n--- a/{name}\n+++ b/{name}\n");

        let path = self.target.join("X01-a-bug.patch");
        std::fs::write(&path, format!("{head}{files}{hunk}")).expect("a patch");
        PlantedBug::read(&path).expect("a planted bug")
    }
}

#[test]
#[ignore = "needs git; run `cargo test -- --ignored`"]
fn bug_is_planted_only_in_the_copy() {
    let bench = Bench::new();
    let workshop = bench.open();
    let bug = bench.patch("two", "2");
    workshop.plant(&bug).expect("it applies");
    assert_eq!(bench.planted("src/a.rs").as_deref(), Some("one\n2\nthree\n"));
    assert_eq!(
        std::fs::read_to_string(bench.sources.join("src/a.rs")).expect("it is there"),
        "one\ntwo\nthree\n"
    );
    workshop.uproot(&bug).expect("it is taken out");
    assert_eq!(bench.planted("src/a.rs").as_deref(), Some("one\ntwo\nthree\n"));
}

#[test]
#[ignore = "needs git; run `cargo test -- --ignored`"]
fn patch_without_effect_is_refused() {
    let bench = Bench::new();
    let workshop = bench.open();
    assert!(
        workshop
            .plant(&bench.patch("two", "two"))
            .is_err_and(|why| why.contains("src/a.rs has not changed"))
    );
    assert!(
        workshop
            .plant(&bench.patch("four", "4"))
            .is_err_and(|why| why.contains("cannot be applied"))
    );
}

#[test]
#[ignore = "needs git; run `cargo test -- --ignored`"]
fn copy_updates_only_changed_files() {
    let bench = Bench::new();
    bench.write("src/b.rs", "old\n");
    bench.write("src/c.rs", "gone\n");
    // A run that had planted this bug was interrupted.
    bench.open().plant(&bench.patch("two", "2")).expect("it applies");
    bench.write("src/b.rs", "new\n");
    std::fs::remove_file(bench.sources.join("src/c.rs")).expect("it was there");
    bench.open();
    assert_eq!(bench.planted("src/a.rs").as_deref(), Some("one\ntwo\nthree\n"));
    assert_eq!(bench.planted("src/b.rs").as_deref(), Some("new\n"));
    assert_eq!(bench.planted("src/c.rs"), None);
    let changed = || {
        std::fs::metadata(bench.target.join("mutants/tree/src/b.rs"))
            .and_then(|bug| bug.modified())
            .ok()
    };
    let before = changed();
    bench.open();
    assert_eq!(changed(), before);
}

#[test]
#[ignore = "needs git; run `cargo test -- --ignored`"]
fn bugs_are_planted_in_nested_packages() {
    let bench = Bench::new();

    for name in ["core/storage/src/lib.rs", "server/admin/src/lib.rs"] {
        bench.write(name, "right\n");
        let workshop = bench.open();

        workshop
            .plant(&bench.patch_file(name, "@@ -1 +1 @@\n-right\n+wrong\n"))
            .expect("it applies");
        assert_eq!(bench.planted(name).as_deref(), Some("wrong\n"));
    }
}

#[test]
#[ignore = "needs git; run `cargo test -- --ignored`"]
fn checkout_sees_its_changes_after_a_check_of_the_copy() {
    let bench = Bench::new();
    bench.write("Cargo.toml", "[package]\nname = \"toy\"\nedition = \"2024\"\n[workspace]\n");
    bench.write("src/lib.rs", "pub const A: u8 = 1;\n");
    bench.write("examples/until_broken.rs", "fn main() {}\n");
    assert!(bench.cargo(&["generate-lockfile"]));

    bench.write("src/a.rs", "fn a() {\n    two();\n}\n");
    let workshop = bench.open();
    let bug = bench.patch_file("src/a.rs", "@@ -1,3 +1,2 @@\n fn a() {\n-    two();\n }\n");
    assert_eq!(planted_bugs::check_types(&[bug], &workshop, 1), Vec::<String>::new());

    bench.write("src/lib.rs", "this is no Rust\n");
    assert!(!bench.cargo(&["check"]), "cargo has taken the changed library for fresh");

    bench.write("src/lib.rs", "pub const A: u8 = 2;\n");
    assert!(bench.cargo(&["check"]));
}

#[test]
#[ignore = "needs git; run `cargo test -- --ignored`"]
fn bug_acts_only_while_its_switch_is_on() {
    let bench = Bench::new();
    bench.write("src/a.rs", "fn main() {\n    print!(\"right\");\n}\n");
    bench.open();

    let hunk = "@@ -2,2 +2,2 @@\n-    print!(\"right\");\n+    print!(\"wrong\");\n }\n";
    let bugs = [bench.patch_file("src/a.rs", hunk)];
    Workshop::with_switches(&bench.sources, &bench.target, &bugs).expect("it can be planted");

    let mut rustc = Command::new("rustc");
    rustc.arg("mutants/tree/src/a.rs").current_dir(&bench.target);
    assert!(rustc.status().expect("rustc is there").success());

    for (switch, expected) in [("X01", b"wrong"), ("X02", b"right"), ("", b"right")] {
        let ran = Command::new(bench.target.join("a")).env("QUIPU_PLANTED_BUG", switch).output();
        assert_eq!(ran.expect("the program runs").stdout, expected);
    }
}
