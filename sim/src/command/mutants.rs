//! `quipu-sim mutants`: plants historical bugs, and requires that a claim detects each.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::mpsc;

use clap::Args;

use crate::planted_bugs::{self, Detection, Options, Plans, PlantedBug, Row, Table, Workshop};

/// Which bugs to plant, and how long to look for them.
#[derive(Debug, Args)]
pub struct Mutants {
    /// The ids of the bugs, such as C05 [default: all].
    #[arg(value_name = "ID")]
    ids: Vec<String>,
    /// How many seeds to run before a bug counts as undetected.
    #[arg(long, value_name = "N", default_value_t = 1_000)]
    limit: u64,
    /// Search drawn seeds instead of running the stored plans.
    #[arg(long, alias = "sweep")]
    search: bool,
    /// Search drawn seeds from this one on [default: 0].
    #[arg(long, value_name = "SEED")]
    from: Option<u64>,
    /// Search drawn seeds, and begin with those whose plans resemble the bug's stored plan.
    #[arg(long, conflicts_with_all = ["build", "check"])]
    similar_first: bool,
    /// Shrink the plan that detects each bug, and store it in sim/mutants.
    #[arg(long)]
    record: bool,
    /// How many thousands of events to simulate for shrinking a plan.
    #[arg(long, value_name = "N", default_value_t = 1_000, requires = "record")]
    effort: u64,
    /// How many seeds to run at once [default: as many as there are processors].
    #[arg(long)]
    jobs: Option<usize>,
    /// Draw N bugs instead of naming them.
    #[arg(long, value_name = "N", conflicts_with = "ids", requires = "by")]
    drawn: Option<usize>,
    /// The text that decides which bugs are drawn, such as the name of a commit: the same text
    /// draws the same bugs.
    #[arg(long, value_name = "TEXT", requires = "drawn")]
    by: Option<String>,
    /// Only build the copy: its simulator, and the fuzz targets too.
    #[arg(long, conflicts_with_all = ["limit", "from", "search", "record", "check"])]
    build: bool,
    /// Use the copy as it was last built.
    #[arg(long, conflicts_with_all = ["build", "check"])]
    no_build: bool,
    /// Only check whether the sources compile with each bug.
    #[arg(long, conflicts_with_all = ["limit", "from", "search", "record"])]
    check: bool,
    /// Only run the tests of the shell on madsim, in the copy as it was last built.
    #[arg(long, conflicts_with_all = ["ids", "limit", "from", "search", "record", "build", "check"])]
    test_shell: bool,
    /// The root of the sources [default: the one this is run in].
    #[arg(long, value_name = "DIR")]
    sources: Option<PathBuf>,
}

impl Mutants {
    /// Runs the command. Returns true if every bug was detected.
    pub(super) fn run(self) -> Result<bool, String> {
        let root = root_of(self.sources.as_deref())?;
        let chosen = match (self.drawn, &self.by) {
            (Some(count), Some(by)) => planted_bugs::drawn(&root, count, by)?,
            _ => planted_bugs::named(&root, &self.ids)?,
        };

        let jobs = self.jobs.or_else(|| std::thread::available_parallelism().ok().map(usize::from));
        let jobs = jobs.unwrap_or(1).max(1);

        let target = std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into());
        let target = root.join(target);
        let workshop = Workshop::as_it_is(&root, &target)?;
        if self.check {
            return Ok(check_all(&chosen, &workshop, jobs));
        }

        if self.test_shell {
            return workshop.test_shell();
        }

        if !self.no_build {
            // The copy has all bugs, so that another choice needs no other build.
            let all = planted_bugs::named(&root, &[])?;
            eprintln!("building a copy of the sources with {} planted bugs", all.len());

            let workshop = Workshop::with_switches(&root, &target, &all)?;
            if self.build {
                workshop.build_fuzz_targets(jobs)?;
            }
            workshop.build(&chosen, jobs)?;
        }
        if self.build {
            return Ok(true);
        }
        Ok(self.judge_all(&chosen, &workshop, jobs))
    }

    /// Judges several bugs at once, each in its own process. Threads would contend for the counters
    /// of the fuzzer, so they only use the jobs that are left over.
    fn judge_all(&self, chosen: &[PlantedBug], workshop: &Workshop, jobs: usize) -> bool {
        let threads = (jobs / chosen.len().max(1)).max(1);
        let options = &Options { from: self.from.unwrap_or(0), limit: self.limit, jobs: threads };
        let next = &AtomicUsize::new(0);
        let (sender, rows) = mpsc::channel();

        std::thread::scope(|scope| {
            for sender in vec![sender; jobs] {
                scope.spawn(move || {
                    while let Some(bug) = chosen.get(next.fetch_add(1, Relaxed)) {
                        let outcome = self.judge(bug, workshop, options);
                        sender.send(Row { bug: bug.clone(), outcome }).expect("rows are printed");
                    }
                });
            }
            self.print_table(Table::of(chosen), rows)
        })
    }

    fn judge(
        &self,
        bug: &PlantedBug,
        workshop: &Workshop,
        options: &Options,
    ) -> Result<Detection, String> {
        let (detection, plan) = planted_bugs::detect(bug, workshop, self.plans(), options)?;
        if self.record {
            planted_bugs::record(bug, workshop, plan, self.effort.saturating_mul(1_000))?;
        }
        Ok(detection)
    }

    fn plans(&self) -> Plans {
        if self.similar_first {
            Plans::SimilarFirst
        } else if self.search || self.from.is_some() {
            Plans::Drawn
        } else {
            Plans::Stored
        }
    }

    /// Prints each row as it arrives. Returns true if every bug was detected.
    fn print_table(&self, mut table: Table, rows: mpsc::Receiver<Row>) -> bool {
        let mut good = true;
        let mut remarks = Vec::new();

        println!("{}", table.head());
        for row in rows {
            println!("{}", table.row(&row));
            good &= row.is_seen();
            remarks.extend(remark_on(&row));
        }

        remarks.iter().for_each(|remark| println!("{remark}"));
        if !good && self.plans() == Plans::Stored {
            println!("to store another plan: quipu-sim mutants --search --record ID");
        }
        println!("{}", table.foot());
        good
    }
}

fn remark_on(row: &Row) -> Option<String> {
    let id = &row.bug.id;
    match &row.outcome {
        Ok(detection) if detection.others.is_empty() => None,
        Ok(detection) => Some(format!("{id}: before, {} broke", detection.others.join(" "))),
        Err(why) => Some(format!("{id}: {why}")),
    }
}

fn check_all(chosen: &[PlantedBug], workshop: &Workshop, jobs: usize) -> bool {
    let wrong = planted_bugs::check_types(chosen, workshop, jobs);
    wrong.iter().for_each(|why| println!("{why}"));

    let passed = if wrong.is_empty() { chosen.len() } else { 0 };
    println!("checks: {passed} passed, {} failed, 0 skipped", wrong.len());
    wrong.is_empty()
}

/// Returns the named directory, or else the nearest one from the current directory upwards that has
/// planted bugs.
fn root_of(named: Option<&Path>) -> Result<PathBuf, String> {
    let here = std::env::current_dir().map_err(|e| format!("the current directory: {e}"))?;
    let is_root = |dir: &&Path| dir.join("sim/mutants").is_dir();
    match named {
        Some(dir) if is_root(&dir) => Ok(dir.to_path_buf()),
        Some(dir) => {
            Err(format!("{} has no sim/mutants: name the root of the sources", dir.display()))
        }
        None => here.ancestors().find(is_root).map(Path::to_path_buf).ok_or_else(|| {
            "no sim/mutants here or above: run this in the sources, or name their root with \
             --sources DIR"
                .into()
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn source_root_is_found_from_below() {
        let package = Path::new(env!("CARGO_MANIFEST_DIR"));
        assert!(root_of(package.parent()).is_ok());
        assert!(root_of(Some(package)).is_err_and(|why| why.contains("has no sim/mutants")));
        // Tests run in the directory of their package.
        assert_eq!(root_of(None).ok().as_deref(), package.parent());
    }
}
