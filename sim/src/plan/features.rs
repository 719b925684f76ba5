//! The features that a plan may have. Each is drawn from its own random numbers, so every pair occurs.

use std::collections::BTreeMap;

use super::brokers::Brokers;
use super::fault::Fault;
use super::{Deeds, Plan};

/// The name of a feature, and whether a plan has it.
type Feature = (&'static str, fn(&Plan) -> bool);

const FEATURES: [Feature; 16] = [
    ("balancer", Plan::has_balancer),
    ("bucket", |plan| plan.bucket.is_some()),
    ("disks", |plan| sets(plan, "log.dirs")),
    ("logins", |plan| plan.has_user(|it| matches!(it, Deeds::Secure(_)))),
    ("ACLs", |plan| plan.has_user(|it| matches!(it, Deeds::Visit(_)))),
    ("classic group", |plan| plan.has_user(|it| matches!(it, Deeds::Join(_)))),
    ("consumer group", |plan| {
        plan.has_user(|it| matches!(it, Deeds::Beat(it) if it.processes == 0))
    }),
    ("streams group", |plan| plan.has_user(|it| matches!(it, Deeds::Beat(it) if it.processes > 0))),
    ("share group", |plan| plan.has_user(|it| matches!(it, Deeds::Share(_)))),
    ("transactions", |plan| plan.has_user(|it| matches!(it, Deeds::Process(_)))),
    ("damage", Plan::damages),
    ("mistakes", |plan| plan.faults.iter().any(|it| matches!(it.what, Fault::Mistake(_)))),
    ("voters", |plan| {
        plan.has_user(|it| matches!(it, Deeds::Administer(it) if it.votes_percent > 0))
    }),
    ("defaults", |plan| !sets(plan, "offsets.topic.num.partitions") && plan.expectations.is_none()),
    ("upgrade", Plan::has_upgrade),
    ("schema registry", |plan| plan.has_user(|it| matches!(it, Deeds::RegisterSchemas(_)))),
];

/// The seeds of `mixed` in which pairs are counted.
const SEEDS: u64 = 10_000;

fn sets(plan: &Plan, config: &str) -> bool {
    plan.servers[0].configs.iter().any(|(name, _)| name == config)
}

/// Counts the plans that have both features, for each pair.
fn count_pairs() -> BTreeMap<(&'static str, &'static str), u64> {
    let mut counts = BTreeMap::new();

    for plan in (0..SEEDS).map(|seed| Brokers::Mixed.plan(seed)) {
        let present: Vec<_> = FEATURES.iter().map(|(name, is_in)| (*name, is_in(&plan))).collect();

        for (place, (one, has_one)) in present.iter().enumerate() {
            for (other, has_other) in &present[..=place] {
                *counts.entry((*one, *other)).or_default() += u64::from(*has_one && *has_other);
            }
        }
    }

    counts
}

/// Returns how often each pair occurs, as a table in Markdown.
pub(crate) fn table_of_pairs() -> String {
    let counts = count_pairs();
    let numbers: Vec<String> = (1..=FEATURES.len()).map(|number| number.to_string()).collect();
    let mut lines = vec![
        format!("| | {} |", numbers.join(" | ")),
        format!("|---|{}", "--:|".repeat(FEATURES.len())),
    ];

    for (number, (one, _)) in numbers.iter().zip(FEATURES) {
        let cells = FEATURES
            .map(|(other, _)| counts.get(&(one, other)).map(u64::to_string).unwrap_or_default());

        lines.push(format!("| {number} {one} | {} |", cells.join(" | ")));
    }

    lines.join("\n")
}

#[test]
fn every_pair_of_features_occurs() {
    let absent: Vec<_> =
        count_pairs().into_iter().filter(|(_, count)| *count == 0).map(|(pair, _)| pair).collect();

    assert_eq!(absent, []);
}
