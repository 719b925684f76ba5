//! The command line: runs one plan or many, reports what they covered, and shrinks plans that fail.

mod attacks;
mod claim_coverage;
mod coverage;
mod determinism;
mod failure;
mod mutants;
mod plan_file;
mod regressions;
mod run;
#[cfg(madsim)]
mod shell;
mod shrink;
mod sweep;

use std::path::PathBuf;
use std::str::FromStr;

use clap::Subcommand;

use crate::plan::brokers::Brokers;

/// What to do.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run one seed, or one plan.
    Run {
        /// The seed that the plan is drawn from.
        #[arg(long, required_unless_present = "plan")]
        seed: Option<u64>,
        /// How many brokers the plan has: 1, 3, 5, mixed, loaded for three under heavy load, 6 to 50
        /// with a balancer, racks for 20 to 50, or tiered for a remote storage.
        #[arg(long, value_name = "N", default_value = "1")]
        brokers: Brokers,
        /// A plan in a file, as `shrink` writes it.
        #[arg(long, value_name = "FILE")]
        plan: Option<PathBuf>,
        /// Print what happens while it happens.
        #[arg(long)]
        trace: bool,
        /// Print the plan, and do not run it.
        #[arg(long)]
        show_plan: bool,
        /// Write a page that shows the replicas over simulated time, with the faults and the broken claim.
        #[arg(long, value_name = "FILE", conflicts_with = "show_plan")]
        html: Option<PathBuf>,
    },
    /// Run many seeds.
    Sweep {
        /// The seeds: from A up to, but not including, B.
        #[arg(long, value_name = "A..B")]
        seeds: Seeds,
        /// How many brokers the plans have: 1, 3, 5, mixed, loaded for three under heavy load, 6 to 50
        /// with a balancer, racks for 20 to 50, or tiered for a remote storage.
        #[arg(long, value_name = "N", default_value = "1")]
        brokers: Brokers,
        /// How many seeds to run at once [default: as many as there are processors].
        #[arg(long)]
        jobs: Option<usize>,
        /// Run every Nth seed a second time, and compare.
        #[arg(long, value_name = "N", default_value_t = 100)]
        twice_every: u64,
        /// Continue after a claim broke.
        #[arg(long)]
        keep_going: bool,
        /// Fail if a claim applies in too few seeds, too many seeds prove nothing, or a probe is
        /// never hit.
        #[arg(long)]
        floors: bool,
    },
    /// Make the plan of a failing seed as small as possible while the same claim still breaks.
    Shrink {
        /// The failing seed.
        #[arg(long, required_unless_present = "plan")]
        seed: Option<u64>,
        /// How many brokers the plan has: 1, 3, 5, mixed, loaded for three under heavy load, 6 to 50
        /// with a balancer, racks for 20 to 50, or tiered for a remote storage.
        #[arg(long, value_name = "N", default_value = "1")]
        brokers: Brokers,
        /// A plan in a file, instead of a seed.
        #[arg(long, value_name = "FILE")]
        plan: Option<PathBuf>,
        /// The file to write the smaller plan to [default: standard output].
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
    },
    /// Run seeds in two processes, and compare the hash of each seed's story.
    Determinism {
        /// The seeds: from A up to, but not including, B.
        #[arg(long, value_name = "A..B")]
        seeds: Seeds,
        /// How many brokers the plans have: 1, 3, 5, mixed, loaded for three under heavy load, 6 to 50
        /// with a balancer, racks for 20 to 50, or tiered for a remote storage.
        #[arg(long, value_name = "N", default_value = "1")]
        brokers: Brokers,
    },
    /// Print the hash of each seed's story.
    #[command(hide = true)]
    Hashes {
        /// The seeds: from A up to, but not including, B.
        #[arg(long, value_name = "A..B")]
        seeds: Seeds,
        /// How many brokers the plans have: 1, 3, 5, mixed, loaded for three under heavy load, 6 to 50
        /// with a balancer, racks for 20 to 50, or tiered for a remote storage.
        #[arg(long, value_name = "N", default_value = "1")]
        brokers: Brokers,
    },
    /// Send a broker every boundary value of each field of each request, and a client those of each
    /// response, and check all claims.
    Attacks {
        /// Run only the attacks on one API, by its name in Kafka.
        #[arg(value_name = "API")]
        api: Option<String>,
    },
    /// Run whole nodes and clients on madsim, each seed in its own process.
    #[cfg(madsim)]
    Shell {
        /// Run one seed, in this process.
        #[arg(long, required_unless_present = "seeds")]
        seed: Option<u64>,
        /// Print what happens while it happens.
        #[arg(long)]
        trace: bool,
        /// Print the plan of the seed, and do not run it.
        #[arg(long)]
        show_plan: bool,
        /// Run many seeds: from A up to, but not including, B.
        #[arg(long, value_name = "A..B")]
        seeds: Option<Seeds>,
        /// How many seeds to run at once [default: as many as there are processors].
        #[arg(long)]
        jobs: Option<usize>,
        /// Run every Nth seed a second time, and compare.
        #[arg(long, value_name = "N", default_value_t = 10)]
        twice_every: u64,
    },
    /// Run the plans again that once found bugs.
    Regressions,
    /// Print the simulated throughput and latency of fixed worlds with slow links and disks, and
    /// fail if they are worse than recorded.
    Perf {
        /// The worlds to run [default: all].
        #[arg(value_name = "WORLD")]
        worlds: Vec<String>,
        /// Write the figures of all worlds to this file, usually sim/perf.txt, instead of comparing
        /// them.
        #[arg(long, value_name = "FILE", conflicts_with = "worlds")]
        record: Option<PathBuf>,
    },
    /// Print what a large cluster costs at rest and when it loses brokers, and fail if a cost per
    /// broker grows with the cluster.
    Scale {
        /// The worlds to run: 100-brokers, 1000-brokers or 200000-partitions [default: all].
        #[arg(value_name = "WORLD")]
        worlds: Vec<String>,
    },
    /// Print how many of 10,000 mixed plans have each pair of features.
    Pairs,
    /// Run many seeds, and print what happened in them and what never did.
    Coverage {
        /// The seeds: from A up to, but not including, B.
        #[arg(long, value_name = "A..B")]
        seeds: Seeds,
        /// How many brokers the plans have: 1, 3, 5, mixed, loaded for three under heavy load, 6 to 50
        /// with a balancer, racks for 20 to 50, or tiered for a remote storage.
        #[arg(long, value_name = "N", default_value = "1")]
        brokers: Brokers,
        /// How many seeds to run at once [default: as many as there are processors].
        #[arg(long)]
        jobs: Option<usize>,
    },
    /// Plant historical bugs in a copy of the sources, and run the plan that detects each.
    ///
    /// Each patch in sim/mutants plants one bug, and names the claims that should detect it. The
    /// result is a table. A bug that none of them detects is a failure.
    Mutants(mutants::Mutants),
}

/// A range of seeds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seeds(pub std::ops::Range<u64>);

impl FromStr for Seeds {
    type Err = String;

    fn from_str(text: &str) -> Result<Seeds, String> {
        let wrong = || format!("'{text}' is no range of seeds: write it as 0..1000");
        let (from, to) = text.split_once("..").ok_or_else(wrong)?;
        let (from, to) = (from.parse().map_err(|_| wrong())?, to.parse().map_err(|_| wrong())?);
        if from < to { Ok(Seeds(from..to)) } else { Err(wrong()) }
    }
}

impl Command {
    /// Runs the command. Returns `Ok(false)` if a claim broke. An error means that the command made
    /// no sense, and is written for people.
    pub fn run(self) -> Result<bool, String> {
        crate::panics::keep_quiet();
        match self {
            Command::Run { seed, brokers, plan, trace, show_plan, html } => run::run(
                plan_file::plan_of(seed.map(|seed| (seed, brokers)), plan.as_deref())?,
                trace,
                show_plan,
                html.as_deref(),
            ),
            Command::Sweep { seeds, brokers, jobs, twice_every, keep_going, floors } => {
                let options = sweep::Options { brokers, jobs, twice_every, keep_going };
                let swept = sweep::sweep(&seeds.0, &options);

                let missed = if floors { swept.below_floors() } else { Vec::new() };
                missed.iter().for_each(|line| println!("BELOW THE FLOOR: {line}"));
                Ok(swept.is_good() && missed.is_empty())
            }
            Command::Shrink { seed, brokers, plan, out } => shrink::command(
                plan_file::plan_of(seed.map(|seed| (seed, brokers)), plan.as_deref())?,
                out.as_deref(),
            ),
            Command::Determinism { seeds, brokers } => determinism::compare(&seeds.0, brokers),
            Command::Hashes { seeds, brokers } => {
                determinism::print_hashes(&seeds.0, brokers);
                Ok(true)
            }
            Command::Attacks { api } => attacks::run(api.as_deref()),
            #[cfg(madsim)]
            Command::Shell { seed: Some(seed), trace, show_plan, .. } => {
                Ok(shell::one(seed, trace, show_plan))
            }
            #[cfg(madsim)]
            Command::Shell { seeds, jobs, twice_every, .. } => {
                shell::many(&seeds.ok_or("name a seed, or some")?.0, jobs, twice_every)
            }
            Command::Regressions => regressions::run_all(),
            Command::Perf { worlds, record } => crate::perf::run(&worlds, record.as_deref()),
            Command::Scale { worlds } => crate::scale::run(&worlds),
            Command::Coverage { seeds, brokers, jobs } => {
                let options =
                    sweep::Options { brokers, jobs, twice_every: u64::MAX, keep_going: true };
                let swept = sweep::sweep(&seeds.0, &options);
                print!("{}", swept.coverage());
                Ok(swept.is_good())
            }
            Command::Pairs => {
                println!("{}", crate::plan::features::table_of_pairs());

                Ok(true)
            }
            Command::Mutants(mutants) => mutants.run(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_a_range() {
        assert_eq!("3..7".parse(), Ok(Seeds(3..7)));
        for wrong in ["3", "7..3", "3..3", "a..b", "3..", "-1..4"] {
            assert!(wrong.parse::<Seeds>().unwrap_err().contains("0..1000"), "{wrong}");
        }
    }
}
