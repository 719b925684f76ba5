//! The number of brokers in the plan of a seed.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use super::Plan;
use crate::rng::Rng;

/// The sizes of the clusters that grow, shrink and heal.
const BALANCED: RangeInclusive<usize> = 6..=50;
/// The smallest of them that `Racks` draws.
const FEWEST_IN_RACKS: usize = 20;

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
    /// Three under heavy load, as in every tenth plan of `Three`.
    Loaded,
    /// So many, from 6 to 50, in racks and with a balancer.
    Balanced(usize),
    /// The same with 20 to 50, depending on the seed.
    Racks,
    /// One, three or five as in `Mixed`, with a remote storage.
    Tiered,
}

impl Brokers {
    /// Returns the plan of a seed.
    pub fn plan(self, seed: u64) -> Plan {
        match self.count(seed) {
            1 if self == Brokers::Tiered => Plan::draw(seed).with_tiering(),
            count if self == Brokers::Tiered => Plan::draw_cluster(seed, count).with_tiering(),
            1 => Plan::draw(seed),
            3 if self == Brokers::Loaded || seed % 10 == 9 => Plan::draw_heavy_load(seed),
            count if BALANCED.contains(&count) => Plan::draw_balanced(seed, count),
            count => Plan::draw_cluster(seed, count),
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
        assert_eq!(same(Brokers::default().plan(3)), same(Plan::draw(3)));
    }
}
