//! The results of `cargo xtask release`, so that a run can be continued, and spread over machines.
//!
//! The file has a line for each step, and for each piece of a search. Lines name their commit, and a
//! result counts while the sources of its step are those of that commit. The file is committed, so it
//! outlasts a machine, and git merges the lines of several.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, OpenOptions};
use std::io::Write;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::LazyLock;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::process::{command, output, root};
use crate::report::{Line, Outcome};
use crate::step::{Step, Work};
use crate::step_sources::{are_unchanged, sources};
use crate::steps;

/// The variable in which the process of a step gets [`commit_of_run`].
pub(crate) const COMMIT_OF_RUN: &str = "XTASK_COMMIT";

/// The results that count.
pub(crate) struct ReleaseLog {
    /// The commit that is tested, if git knows one.
    commit: Option<String>,
    entries: Vec<Entry>,
}

/// The result of a step, or of some of its seeds.
#[derive(Serialize, Deserialize)]
struct Entry {
    commit: String,
    seeds: Option<Range<u64>>,
    line: Line,
}

impl ReleaseLog {
    /// Reads the file. A line that an interruption has torn is ignored, so its work is done again.
    pub(crate) fn read() -> ReleaseLog {
        let mut compared = BTreeMap::new();
        let counts = |entry: &Entry| {
            steps::named(&entry.line.name).is_ok_and(|step| {
                let known = compared.entry((entry.commit.clone(), sources(step)));
                *known.or_insert_with(|| are_unchanged(step, &entry.commit))
            })
        };

        let text = fs::read_to_string(path()).unwrap_or_default();
        let entries = text.lines().filter_map(|line| serde_json::from_str(line).ok());
        let entries = entries.filter(counts).collect();
        ReleaseLog { commit: commit_of_run().map(Into::into), entries }
    }

    /// Returns whether the results of a step are kept: its sources are those of the commit.
    pub(crate) fn keeps(&self, step: &Step) -> bool {
        self.commit.as_ref().is_some_and(|commit| are_unchanged(step, commit))
    }

    /// Appends a result, unless the sources of its step have changed since the log was read.
    pub(crate) fn add(
        &self,
        step: &Step,
        line: &Line,
        seeds: Option<Range<u64>>,
    ) -> Result<(), String> {
        let Some(commit) = self.commit.clone().filter(|_| self.keeps(step)) else { return Ok(()) };

        let entry = Entry { commit, seeds, line: line.clone() };
        let json = serde_json::to_string(&entry).expect("an entry is plain data");
        let json = json.replace(&format!("{}/", root().display()), "");

        let is_torn =
            fs::read(path()).is_ok_and(|old| old.last().is_some_and(|last| *last != b'\n'));
        let text = if is_torn { format!("\n{json}\n") } else { format!("{json}\n") };
        let file = OpenOptions::new().create(true).append(true).open(path());

        file.and_then(|mut file| file.write_all(text.as_bytes()))
            .map_err(|error| format!("{}: {error}", path().display()))
    }

    /// Returns whether a step has passed whole.
    pub(crate) fn has_passed(&self, step: &Step) -> bool {
        match step.work {
            Work::NewSeeds(_, count) => self.passed_seeds(step.name).len() as u64 >= count,
            _ => self.current(step.name).any(Entry::has_passed),
        }
    }

    /// Returns the seeds of a search that have passed.
    pub(crate) fn passed_seeds(&self, step: &str) -> BTreeSet<u64> {
        passed_seeds(self.current(step))
    }

    /// Returns the results as a Markdown table. A failure stays in it even if a later run has passed.
    pub(crate) fn table(&self, steps: &[&Step]) -> String {
        let mut table = String::from(
            "| step | what it checks | result | tests or seeds | processor time |\n|---|---|---|--:|--:|\n",
        );

        table.extend(steps.iter().map(|step| self.row(step)));
        table
    }

    fn row(&self, step: &Step) -> String {
        let passed = self.current(step.name).filter(|entry| entry.has_passed());
        let (count, cpu) = match step.work {
            Work::NewSeeds(..) => {
                (self.passed_seeds(step.name).len(), passed.map(|entry| entry.line.cpu).sum())
            }
            _ => passed.last().map(|it| (it.line.tally.passed, it.line.cpu)).unwrap_or_default(),
        };

        let result = self.result(step);
        let count = if count == 0 { String::new() } else { count.to_string() };
        let minutes = Duration::as_secs_f64(&cpu) / 60.0;

        format!("| `{}` | {} | {result} | {count} | {minutes:.1} min |\n", step.name, step.says)
    }

    fn result(&self, step: &Step) -> String {
        let outcomes = || self.current(step.name).map(|entry| &entry.line.outcome);
        let has_failed = outcomes().any(|outcome| matches!(outcome, Outcome::Failed(_)));

        match (self.has_passed(step), has_failed, outcomes().last()) {
            (true, false, _) => "passed".into(),
            (true, true, _) => "**failed, and passed when it was repeated**".into(),
            (false, true, _) => "**failed**".into(),
            (false, false, Some(Outcome::Skipped(why))) => format!("**not run**: {why}"),
            (false, false, _) => "not complete".into(),
        }
    }

    fn current<'a>(&'a self, step: &'a str) -> impl Iterator<Item = &'a Entry> {
        self.entries.iter().filter(move |entry| entry.line.name == step)
    }
}

impl Entry {
    fn has_passed(&self) -> bool {
        matches!(self.line.outcome, Outcome::Passed)
    }
}

fn passed_seeds<'a>(entries: impl Iterator<Item = &'a Entry>) -> BTreeSet<u64> {
    entries
        .filter(|entry| entry.has_passed())
        .filter_map(|entry| entry.seeds.clone())
        .flatten()
        .collect()
}

/// Returns the commit at which the run has begun. Its programs are built from that one, so a result
/// must not name a later one.
pub(crate) fn commit_of_run() -> Option<&'static str> {
    static COMMIT: LazyLock<Option<String>> = LazyLock::new(|| {
        let head = || output(command("git", &["rev-parse", "HEAD"])).ok();
        std::env::var(COMMIT_OF_RUN).ok().or_else(head)
    });

    COMMIT.as_deref().map(str::trim)
}

fn path() -> PathBuf {
    root().join("xtask/release-results.jsonl")
}

/// Returns the first `count` seeds of a range that are not `done`, in pieces of at most `size`.
pub(crate) fn pieces(
    range: Range<u64>,
    done: &BTreeSet<u64>,
    count: usize,
    size: usize,
) -> impl Iterator<Item = Range<u64>> {
    let mut seeds = range.filter(|seed| !done.contains(seed)).take(count).peekable();

    std::iter::from_fn(move || {
        let first = seeds.next()?;
        let mut end = first + 1;
        while end - first < size as u64 && seeds.next_if_eq(&end).is_some() {
            end += 1;
        }
        Some(first..end)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::steps::named;

    const COMMIT: &str = "0123456789";

    fn entry(commit: &str, step: &str, seeds: Option<Range<u64>>, outcome: Outcome) -> Entry {
        Entry { commit: commit.into(), seeds, line: Line::not_run(step, outcome) }
    }

    fn log(entries: Vec<Entry>) -> ReleaseLog {
        ReleaseLog { commit: Some(COMMIT.into()), entries }
    }

    #[test]
    fn only_passes_count() {
        let has_passed = |entry| log(vec![entry]).has_passed(named("fmt").unwrap());

        assert!(has_passed(entry(COMMIT, "fmt", None, Outcome::Passed)));
        assert!(!has_passed(entry(COMMIT, "fmt", None, Outcome::Skipped("no tool".into()))));
    }

    #[test]
    fn seeds_of_several_machines_count_once() {
        let piece = |seeds| entry(COMMIT, "racks", Some(seeds), Outcome::Passed);
        let racks = named("racks").unwrap();

        assert!(!log(vec![piece(0..40), piece(20..50)]).has_passed(racks));
        assert!(log(vec![piece(0..40), piece(900..920)]).has_passed(racks));
    }

    #[test]
    fn repetition_does_not_hide_a_failure() {
        let outcomes = [Outcome::Failed("why".into()), Outcome::Passed];
        let log = log(outcomes.map(|outcome| entry(COMMIT, "fmt", None, outcome)).into());

        assert!(log.table(&[named("fmt").unwrap()]).contains("**failed, and passed"));
    }

    #[test]
    fn table_says_why_a_step_has_not_run() {
        let log = log(vec![entry(COMMIT, "fmt", None, Outcome::Skipped("it needs a tool".into()))]);

        assert!(log.table(&[named("fmt").unwrap()]).contains("**not run**: it needs a tool"));
    }

    #[test]
    fn search_goes_on_with_the_seeds_that_are_left() {
        let done = (3..5).collect();

        assert_eq!(Vec::from_iter(pieces(0..20, &done, 8, 4)), [0..3, 5..9, 9..10]);
    }
}
