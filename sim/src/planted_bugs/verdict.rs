//! Judges the results of a planted bug: what detected it, and what proves nothing.

use std::ops::Range;
use std::time::Duration;

use super::patch::PlantedBug;
use super::search::Found;

/// How many claims a failure shows that broke, but should not detect the bug.
const OTHERS_TOLD: usize = 3;

/// The claim and the seed that detected a bug.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Detection {
    /// The claim that broke.
    pub claim: String,
    /// The seed in which it broke.
    pub seed: u64,
    /// How many seeds it took.
    pub seeds: u64,
    /// Claims that broke in earlier seeds, but should not detect the bug.
    pub others: Vec<String>,
    /// The CPU time of the seeds.
    pub cpu: Duration,
}

/// The result for one bug.
#[derive(Clone, Debug)]
pub struct Row {
    /// The bug.
    pub bug: PlantedBug,
    /// What detected it, or why nothing did.
    pub outcome: Result<Detection, String>,
}

impl Row {
    /// Returns true if a claim detected the bug.
    pub fn is_seen(&self) -> bool {
        self.outcome.is_ok()
    }
}

/// Judges a search through `seeds`. `without` returns what breaks in a seed without the bug.
pub(super) fn of_seeds(
    bug: &PlantedBug,
    seeds: &Range<u64>,
    found: Found,
    without: impl Fn(u64) -> Option<String>,
) -> Result<Detection, String> {
    let Some((seed, broken)) = found.seen else {
        let meant = bug.checkers.join(" ");
        let limit = seeds.end - seeds.start;
        let others: Vec<String> = found
            .others
            .iter()
            .take(OTHERS_TOLD)
            .map(|(seed, b)| format!("; seed {seed} broke {}: {}", b.claim, b.story))
            .collect();
        return Err(format!("none of {meant} broke in {limit} seeds{}", others.concat()));
    };
    if let Some(broken) = without(seed) {
        return Err(format!("seed {seed} breaks without the bug, too: {broken}"));
    }

    let ran_before = |other| found.turns.is_some() || other < seed;
    let mut others: Vec<String> =
        found.others.into_iter().filter(|(at, _)| ran_before(*at)).map(|(_, b)| b.claim).collect();
    others.sort();
    others.dedup();
    Ok(Detection {
        claim: broken.claim,
        seed,
        seeds: found.turns.unwrap_or(seed - seeds.start + 1),
        others,
        cpu: found.cpu,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::planted_bugs::patch::for_tests::meant;
    use crate::planted_bugs::search::Claimed;

    fn judged(found: Found, without: Option<&str>) -> Result<Detection, String> {
        of_seeds(&meant("C01", &["S1", "H1"]), &(100..150), found, |_| without.map(str::to_string))
    }

    fn broke(seed: u64, claim: &str) -> (u64, Claimed) {
        (seed, Claimed { claim: claim.to_string(), story: "so it went".to_string() })
    }

    #[test]
    fn bug_is_detected_if_only_its_seed_breaks() {
        let found = || Found {
            seen: Some(broke(106, "H1")),
            others: vec![broke(107, "P1"), broke(101, "P1")],
            ..Found::default()
        };
        let others = vec!["P1".to_string()];
        let detection =
            Detection { claim: "H1".into(), seed: 106, seeds: 7, others, cpu: Duration::ZERO };
        assert_eq!(judged(found(), None), Ok(detection));
        assert!(
            judged(found(), Some("S2")).is_err_and(|why| why.contains("without the bug, too: S2"))
        );
    }

    #[test]
    fn unexpected_claim_does_not_detect_a_bug() {
        let why =
            judged(Found { seen: None, others: vec![broke(101, "P1")], ..Found::default() }, None)
                .expect_err("no proof");
        assert!(
            why.contains("none of S1 H1 broke in 50 seeds; seed 101 broke P1: so it went"),
            "{why}"
        );
    }
}
