//! The table of a sweep: the share of seeds in which each claim has applied, and the floors for
//! these shares.

use std::collections::BTreeSet;
use std::fmt::Write;

use crate::claims::{self, applied};
use crate::coverage::Counts;

/// The claims that must apply in a share of all seeds, each with that share in percent.
const FLOORS: [(&str, u64); 2] = [(applied::DURABILITY, 95), (applied::DELETED_KEYS, 20)];

/// The largest share of seeds that may prove nothing, in percent.
const MAX_DISCARDED: u64 = 2;

/// The probes that are too rare for a few hundred seeds of three brokers. All others must be hit.
pub(super) const RARE_PROBES: [&str; 2] =
    ["disk: a log found damaged at work", "start: from a snapshot beyond the log"];

/// The number of claims in a line of the table.
const COLUMNS: usize = 2;

/// The most seeds that the table names.
const NAMED_SEEDS: usize = 20;

/// How often each claim has applied.
#[derive(Default)]
pub(super) struct Shares {
    seeds: u64,
    discarded: u64,
    applied: Counts<&'static str>,
    /// The first seeds that prove nothing, or in which durability has not applied.
    weak: BTreeSet<u64>,
}

impl Shares {
    /// Adds a run. No claim counts for a run that proves nothing.
    pub(super) fn add(&mut self, seed: u64, applied: &BTreeSet<&'static str>, is_discarded: bool) {
        self.seeds += 1;
        self.discarded += u64::from(is_discarded);

        if is_discarded || !applied.contains(applied::DURABILITY) {
            self.weak.insert(seed);
        }
        if self.weak.len() > NAMED_SEEDS {
            self.weak.pop_last();
        }

        for claim in applied.iter().filter(|_| !is_discarded) {
            *self.applied.entry(claim).or_insert(0) += 1;
        }
    }

    /// Returns the table, with a cell for every claim.
    pub(super) fn table(&self) -> String {
        let mut claims: Vec<&str> = claims::names().into_iter().collect();
        claims.sort_by_key(|id| (id.chars().next(), id[1..].parse::<u32>().ok()));

        let mut table = String::from("share of the seeds in which each claim has applied:\n");
        for line in claims.chunks(COLUMNS) {
            for claim in line {
                write!(
                    table,
                    "  {:5.1} % {:<42}",
                    self.percent(self.count(claim)),
                    claims::label(claim)
                )
                .expect("a string takes it");
            }
            table.push('\n');
        }
        writeln!(table, "  {:.1} % of the seeds prove nothing", self.percent(self.discarded))
            .expect("a string takes it");
        writeln!(table, "  the first seeds without {}: {:?}", applied::DURABILITY, self.weak)
            .expect("a string takes it");

        table
    }

    /// Returns a line for each floor that is not reached.
    pub(super) fn below_floors(&self) -> Vec<String> {
        let mut missed = Vec::new();

        for (claim, floor) in FLOORS {
            if self.count(claim) * 100 < floor * self.seeds {
                let share = self.percent(self.count(claim));
                missed.push(format!(
                    "{claim} has applied in {share:.1} % of the seeds, the floor is {floor} %"
                ));
            }
        }
        if self.discarded * 100 > MAX_DISCARDED * self.seeds {
            let share = self.percent(self.discarded);
            missed.push(format!(
                "{share:.1} % of the seeds prove nothing, at most {MAX_DISCARDED} % may"
            ));
        }

        missed
    }

    fn count(&self, claim: &str) -> u64 {
        self.applied.get(claim).copied().unwrap_or(0)
    }

    fn percent(&self, seeds: u64) -> f64 {
        seeds as f64 * 100.0 / self.seeds.max(1) as f64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the shares of 100 seeds, of which so many are durable, and the first ones prove
    /// nothing.
    fn shares(durable: u64, discarded: u64) -> Shares {
        let mut all = Shares::default();
        for seed in 0..100 {
            let durability = (seed < durable).then_some(applied::DURABILITY);
            all.add(
                seed,
                &durability.into_iter().chain([applied::DELETED_KEYS]).collect(),
                seed < discarded,
            );
        }
        all
    }

    #[test]
    fn each_missed_floor_is_named() {
        assert_eq!(shares(97, 2).below_floors(), Vec::<String>::new());
        assert_eq!(
            shares(96, 2).below_floors(),
            ["H1 has applied in 94.0 % of the seeds, the floor is 95 %"]
        );
        assert_eq!(
            shares(100, 3).below_floors(),
            ["3.0 % of the seeds prove nothing, at most 2 % may"]
        );
    }

    #[test]
    fn table_shows_claims_that_never_applied() {
        let table = shares(50, 0).table();

        assert!(
            table.contains(" 50.0 % H1 (acknowledged-records-stay)")
                && table.contains(" 0.0 % S27 ("),
            "{table}"
        );
    }
}
