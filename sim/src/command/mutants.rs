//! `quipu-sim mutants`: plants historical bugs, and requires that a claim detects each.

use std::io::Write;
use std::path::{Path, PathBuf};

use clap::Args;

use crate::planted_bugs::{self, PlantedBug, Row, Table, Workshop};

/// Which bugs to plant, and how long to look for them.
#[derive(Debug, Args)]
pub struct Mutants {
    /// The ids of the bugs, such as C01 [default: all].
    #[arg(value_name = "ID")]
    ids: Vec<String>,
    /// How many seeds to run before a bug counts as undetected.
    #[arg(long, value_name = "N", default_value_t = 1_000)]
    limit: u64,
    /// The first seed.
    #[arg(long, value_name = "SEED", default_value_t = 0)]
    from: u64,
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
    /// Accepted for older scripts: seeds are swept for every bug.
    #[arg(long, hide = true)]
    sweep: bool,
    /// Only check whether the sources compile with each bug.
    #[arg(long, conflicts_with_all = ["limit", "from", "sweep"])]
    check: bool,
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
        let options = planted_bugs::Options { from: self.from, limit: self.limit, jobs };

        let target = std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into());
        let workshop = Workshop::open(&root, &root.join(target))?;
        if self.check {
            return Ok(check_all(&chosen, &workshop, jobs));
        }
        Ok(judge_all(chosen, &workshop, &options))
    }
}

fn judge_all(
    chosen: Vec<PlantedBug>,
    workshop: &Workshop,
    options: &planted_bugs::Options,
) -> bool {
    let mut table = Table::of(&chosen);
    let mut good = true;
    let mut remarks = Vec::new();

    println!("{}", table.head());
    for bug in chosen {
        let row = planted_bugs::judge(bug, workshop, options);
        println!("{}", table.row(&row));
        // Each bug takes a minute, so a pipe should get the row at once. If the pipe is closed, the
        // last line says so.
        let _ = std::io::stdout().flush();
        good &= row.is_seen();
        if let Some(remark) = remark_on(&row) {
            // Remarks are also printed at once, for people who wait for the rest.
            eprintln!("{remark}");
            remarks.push(remark);
        }
    }
    remarks.iter().for_each(|remark| println!("{remark}"));
    println!("{}", table.foot());
    good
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
    println!("checks: {} passed, {} failed, 0 skipped", chosen.len() - wrong.len(), wrong.len());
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
