//! Checks that every planted bug can still be planted, so that a change of the code that it patches
//! does not go unnoticed. Also checks that the workshop plants the bug that it is given, removes it
//! again, and refuses a patch that changes nothing.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use quipu_sim::planted_bugs::{self, PlantedBug, Workshop};

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the workspace")
}

#[test]
fn every_planted_bug_applies() {
    // Reading the bugs is the first half of the test: a head that lacks something or names an
    // unknown claim is an error.
    if let Err(why) = planted_bugs::check_apply(root()) {
        panic!("planted bugs are to be brought up to date:\n{why}");
    }
}

#[test]
fn planted_bugs_are_found_by_id() {
    let named = |ids: &[&str]| {
        let ids: Vec<String> = ids.iter().map(ToString::to_string).collect();
        planted_bugs::named(root(), &ids)
            .map(|all| all.into_iter().map(|bug| bug.id).collect::<Vec<_>>())
    };
    assert_eq!(named(&["F02", "C01"]).expect("both are there"), ["C01", "F02"]);
    assert!(named(&[]).expect("the list of planted bugs").len() >= 22);
    assert!(
        named(&["C01", "X99"]).is_err_and(|why| why.contains("no planted bug X99; there are A01"))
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
}

impl Bench {
    fn new(name: &str) -> Bench {
        let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
        let _ = std::fs::remove_dir_all(&dir);
        let (sources, target) = (dir.join("sources"), dir.join("target"));
        std::fs::create_dir_all(sources.join("src")).expect("a directory of its own");
        let made = Command::new("git").args(["init", "--quiet"]).current_dir(&sources).status();
        assert!(made.expect("git is there").success());
        let bench = Bench { sources, target };
        bench.write("src/a.rs", "one\ntwo\nthree\n");
        bench
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.sources.join(name), text).expect("it can be written");
    }

    fn open(&self) -> Workshop {
        Workshop::open(&self.sources, &self.target).expect("the sources can be copied")
    }

    fn planted(&self, name: &str) -> Option<String> {
        std::fs::read_to_string(self.target.join("mutants/tree").join(name)).ok()
    }

    /// Returns a patch that replaces a line of `src/a.rs`.
    fn patch(&self, from: &str, to: &str) -> PlantedBug {
        let head = "# source: x\n# cause: x\n# symptom: x\n# checkers: S1\n";
        let change = format!(
            "--- a/src/a.rs\n+++ b/src/a.rs\n@@ -1,3 +1,3 @@\n one\n-{from}\n+{to}\n three\n"
        );
        let path = self.target.join("X01-a-bug.patch");
        std::fs::write(&path, format!("{head}diff --git a/src/a.rs b/src/a.rs\n{change}"))
            .expect("a patch");
        PlantedBug::read(&path).expect("a planted bug")
    }
}

#[test]
fn bug_is_planted_only_in_the_copy() {
    let bench = Bench::new("mutants-planted");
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
fn patch_without_effect_is_refused() {
    let bench = Bench::new("mutants-refused");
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
fn copy_updates_only_changed_files() {
    let bench = Bench::new("mutants-again");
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
