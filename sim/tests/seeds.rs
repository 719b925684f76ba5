//! Runs a few whole seeds: the load with its faults, the healing, the final read and all claims.
//! `quipu-sim sweep` does the same with many seeds, in an optimized build.
//!
//! The seeds here are chosen because they are short: without optimization, others take minutes.

use quipu_sim::plan::brokers::Brokers;
use quipu_sim::run::run;

/// Checks that no claim breaks, and that at least one seed has both records and faults.
fn check(brokers: Brokers, seeds: &[u64]) {
    let mut proves_something = false;

    for &seed in seeds {
        let outcome = run(brokers.plan(seed), false);
        let again = format!("quipu-sim run --seed {seed} --brokers {brokers} --trace");
        assert_eq!(outcome.broken, None, "to repeat: {again}");

        proves_something |=
            outcome.discarded.is_none() && outcome.read > 0 && !outcome.struck.is_empty();
    }

    assert!(proves_something, "no seed has read records after a fault");
}

#[test]
fn claims_hold_with_one_broker() {
    check(Brokers::One, &[0, 1, 2]);
}

#[test]
fn claims_hold_with_three_brokers() {
    check(Brokers::Three, &[2, 6, 7]);
}

#[test]
fn claims_hold_with_a_balancer() {
    check(Brokers::Balanced(6), &[1]);
}
