//! The number of brokers in the plan of a seed, and the kind of that plan.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use super::Plan;
use super::draw::default_configs::with_drawn_defaults;
use super::draw::lag_watchers::with_drawn_lag_watcher;
use super::draw::narrow::draw_narrow;
use super::draw::omissions::with_drawn_omissions;
use super::draw::procedures::with_drawn_procedures;
use super::draw::schema_registry::with_drawn_registry;
use super::draw::small_balancer::with_drawn_balancer;
use super::draw::steady_troubles::draw_steady_trouble;
use crate::rng::Rng;

/// The size from which a plan is about growing, shrinking and healing.
pub(crate) const BALANCED_FROM: usize = 6;

/// The sizes of such clusters.
const BALANCED: RangeInclusive<usize> = BALANCED_FROM..=50;
/// The smallest of them that `Racks` draws.
const FEWEST_IN_RACKS: usize = 20;

/// How many of a thousand plans for clusters are large. One costs as much as thirty narrow ones.
const LARGE_PER_MILLE: u64 = 12;
/// The same for a single broker. Only these last for hours.
const LARGE_ALONE_PER_MILLE: u64 = 30;
/// The same for the plans with a heavy load or with racks, if only those are drawn.
const LARGE_SPECIAL_PER_MILLE: u64 = 30;
/// How many of a thousand plans for three brokers have a heavy load. They count as large.
const LOADED_PER_MILLE: u64 = 3;
/// How many of them have one lasting trouble, and no other fault.
const STEADY_PER_MILLE: u64 = 33;
/// How many of a thousand plans are dense or large. The others are narrow.
const DENSE_PER_MILLE: u64 = 180;

/// The percentage of plans with damage whose operator salvages what has no intact replica.
const SALVAGE_PERCENT: u64 = 75;

/// The percentage of single brokers whose disk is spared the damage of their plan. No replica can
/// repair it, so H1 does not cover such a run, and too many of them take it below its floor.
const SPARED_ALONE_PERCENT: u64 = 40;

/// The percentage of plans with a bucket.
const BUCKET_PERCENT: u64 = 12;

/// The number of brokers in plans.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Brokers {
    /// One.
    #[default]
    One,
    /// Three.
    Three,
    /// Five.
    Five,
    /// One, three or five, depending on the seed; three most often.
    Mixed,
    /// Three under heavy load, as in a few plans of `Three`.
    Loaded,
    /// So many, from 6 to 50, in racks and with a balancer.
    Balanced(usize),
    /// The same with 20 to 50, depending on the seed.
    Racks,
    /// One, three or five as in `Mixed`, always with a remote storage.
    Tiered,
}

impl Brokers {
    /// Returns the plan of a seed.
    pub fn plan(self, seed: u64) -> Plan {
        let count = self.count(seed);
        let draw = Rng::new(seed ^ 0x7369_7a65).below(1_000);
        let is_large = draw < self.large_per_mille(count);

        let mut plan = match count {
            _ if BALANCED.contains(&count) && is_large => return Plan::draw_balanced(seed, count),
            _ if BALANCED.contains(&count) => return Plan::draw_small_balanced(seed, count),
            _ if self == Brokers::Loaded && is_large => return Plan::draw_heavy_load(seed),
            _ if self == Brokers::Loaded => return Plan::draw_small_heavy_load(seed),
            3 if self != Brokers::Tiered && !has_bucket(seed) && draw < LOADED_PER_MILLE => {
                return Plan::draw_small_heavy_load(seed);
            }
            3 if self != Brokers::Tiered
                && !has_bucket(seed)
                && draw >= 1_000 - STEADY_PER_MILLE =>
            {
                return draw_steady_trouble(seed);
            }
            1 if is_large => Plan::draw(seed),
            _ if is_large => Plan::draw_cluster(seed, count),
            _ if draw < DENSE_PER_MILLE => Plan::draw_dense(seed, count),
            _ => draw_narrow(seed, count),
        };

        let is_spared = Rng::new(seed ^ 0x0073_7061_7265).percent(SPARED_ALONE_PERCENT);
        if count == 1 && is_spared {
            plan.faults.retain(|fault| !fault.what.damages());
        }

        let salvages = plan.damages() && Rng::new(seed ^ 0x7361_6c76).percent(SALVAGE_PERCENT);
        let plan = with_drawn_registry(with_drawn_balancer(plan));
        let plan = Plan { salvages, ..with_drawn_defaults(plan) };
        let plan = with_drawn_lag_watcher(plan);
        let is_tiered = self == Brokers::Tiered || has_bucket(seed);

        let plan = with_drawn_procedures(if is_tiered { plan.with_tiering() } else { plan });

        with_drawn_omissions(plan)
    }

    fn large_per_mille(self, count: usize) -> u64 {
        match count {
            _ if self == Brokers::Loaded || BALANCED.contains(&count) => LARGE_SPECIAL_PER_MILLE,
            1 => LARGE_ALONE_PER_MILLE,
            _ => LARGE_PER_MILLE,
        }
    }

    fn count(self, seed: u64) -> usize {
        match self {
            Brokers::One => 1,
            Brokers::Three | Brokers::Loaded => 3,
            Brokers::Five => 5,
            Brokers::Mixed | Brokers::Tiered => {
                [1, 3, 3, 5][Rng::new(seed ^ 0x006d_6978_6564).below(4) as usize]
            }
            Brokers::Balanced(count) => count,
            Brokers::Racks => {
                let sizes = BALANCED.end() + 1 - FEWEST_IN_RACKS;
                FEWEST_IN_RACKS + Rng::new(seed ^ 0x7261_636b).below(sizes as u64) as usize
            }
        }
    }

    /// Returns the word for its kind of plans on the command line. `Display` writes the exact one.
    pub fn word(self) -> &'static str {
        match self {
            Brokers::One => "1",
            Brokers::Three => "3",
            Brokers::Five => "5",
            Brokers::Mixed => "mixed",
            Brokers::Loaded => "loaded",
            Brokers::Tiered => "tiered",
            Brokers::Balanced(_) | Brokers::Racks => "racks",
        }
    }
}

/// Returns whether the plans of a seed have a bucket, also without [`Brokers::Tiered`].
pub(crate) fn has_bucket(seed: u64) -> bool {
    Rng::new(seed ^ 0x6275_636b_6574).percent(BUCKET_PERCENT)
}

impl fmt::Display for Brokers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Brokers::Balanced(count) => write!(f, "{count}"),
            _ => f.write_str(self.word()),
        }
    }
}

impl FromStr for Brokers {
    type Err = String;

    fn from_str(text: &str) -> Result<Brokers, String> {
        let named = [
            Brokers::One,
            Brokers::Three,
            Brokers::Five,
            Brokers::Mixed,
            Brokers::Loaded,
            Brokers::Racks,
            Brokers::Tiered,
        ];
        let mut all = named.into_iter().chain(BALANCED.map(Brokers::Balanced));

        all.find(|brokers| brokers.to_string() == text).ok_or_else(|| {
            format!("{text} brokers: there are plans for 1, 3, 5, 6 to 50, mixed, loaded, racks and tiered")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plan_has_the_requested_number_of_brokers() {
        let count =
            |word: &str, seed| word.parse::<Brokers>().expect("a number").plan(seed).servers.len();
        assert_eq!([count("1", 7), count("3", 7), count("5", 7)], [1, 3, 5]);
        let mixed: std::collections::BTreeSet<usize> =
            (0..40).map(|seed| count("mixed", seed)).collect();
        assert_eq!(mixed, [1, 3, 5].into());
        assert!("4".parse::<Brokers>().is_err());
        assert!("51".parse::<Brokers>().is_err());
        assert_eq!(count("12", 7), 12);
        assert!((0..20).all(|seed| (20..=50).contains(&count("racks", seed))));
        let same = |plan: Plan| serde_json::to_string(&plan).expect("a plan can be written");
        assert_eq!(same(Brokers::default().plan(3)), same(Brokers::One.plan(3)));
    }
}
