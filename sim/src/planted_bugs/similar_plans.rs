//! Orders seeds by how much their plans resemble a given one. A rare bug needs a rare combination of
//! clients and faults, and drawing a plan costs far less than running it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde_json::Value;

use crate::batch;
use crate::plan::Plan;

/// The most faults of a plan that has one lasting trouble.
const FEW_FAULTS: usize = 3;

/// Returns all the seeds, from three orders in turn: the most similar plans, the plans with few faults,
/// and the plain order. So a model that misleads, such as an edited plan, at most triples the search.
pub(super) fn ranked(model: &Plan, seeds: Range<u64>, plan_of: impl Fn(u64) -> Plan) -> Vec<u64> {
    let mut plans = Vec::new();
    let mut simple = Vec::new();

    for seed in seeds.clone() {
        let plan = plan_of(seed);

        simple.extend((plan.faults.len() <= FEW_FAULTS).then_some(seed));
        plans.push(terms(plan));
    }

    let similar = by_similarity(&terms(model.clone()), seeds.clone(), &plans);
    let orders = [similar, simple, seeds.collect()];
    let turns = (0..plans.len()).flat_map(|at| orders.iter().filter_map(move |it| it.get(at)));

    let mut taken = BTreeSet::new();
    turns.copied().filter(|seed| taken.insert(*seed)).collect()
}

/// Sorts seeds by the cosine similarity of their plans' terms, each weighted by its inverse document
/// frequency.
fn by_similarity(wanted: &BTreeSet<u64>, seeds: Range<u64>, plans: &[BTreeSet<u64>]) -> Vec<u64> {
    let mut counts = BTreeMap::new();
    for term in plans.iter().flatten() {
        *counts.entry(term).or_insert(0.0) += 1.0;
    }

    let weight = |term: &u64| f64::ln(plans.len() as f64 / counts[term]).powi(2);
    let similarity = |plan: &BTreeSet<u64>| {
        let shared: f64 = plan.intersection(wanted).map(weight).sum();
        let all: f64 = plan.iter().map(weight).sum();

        shared / (1.0 + all).sqrt()
    };

    let mut scored = Vec::from_iter(seeds.zip(plans.iter().map(similarity)));
    scored.sort_by(|one, other| other.1.total_cmp(&one.1));
    scored.into_iter().map(|(seed, _)| seed).collect()
}

/// Returns the hashes of a plan's field names, kinds and flags. Numbers are left out, and so are the
/// brokers, because shrinking keeps all their configs.
fn terms(plan: Plan) -> BTreeSet<u64> {
    let plan = Plan { servers: Vec::new(), ..plan };
    let mut terms = BTreeSet::new();

    add_terms("", &serde_json::to_value(plan).expect("plain values"), &mut terms);
    terms
}

fn add_terms(field: &str, value: &Value, terms: &mut BTreeSet<u64>) {
    let term = |word: &str| batch::hash(format!("{field}.{word}").as_bytes());

    match value {
        Value::Object(fields) => {
            // The fields of a struct always occur together, and would outweigh other terms.
            for (name, value) in fields {
                if fields.len() == 1 || value.is_object() {
                    terms.insert(term(name));
                }
                add_terms(name, value, terms);
            }
        }
        Value::Array(items) => items.iter().for_each(|item| add_terms(field, item, terms)),
        Value::String(word) if word.parse::<f64>().is_err() => terms.extend([term(word)]),
        Value::Bool(true) => terms.extend([term("true")]),
        Value::Bool(false) | Value::String(_) | Value::Number(_) | Value::Null => {}
    }
}

#[test]
fn origin_of_a_shrunk_plan_comes_first_and_no_seed_is_left_out() {
    let bug = super::patch::for_tests::meant("C01", &["S1"]);
    let mut shrunk = bug.brokers.plan(17);
    shrunk.faults.truncate(shrunk.faults.len() / 2);

    let mut seeds = ranked(&shrunk, 0..50, |seed| bug.brokers.plan(seed));
    assert_eq!(seeds[0], 17);

    seeds.sort_unstable();
    assert_eq!(seeds, Vec::from_iter(0..50));
}
