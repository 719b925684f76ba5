//! One simulated run each of one, three and five brokers under faults. A run takes seconds in this
//! build; `cargo xtask test seeds` runs many more in an optimized one.

use std::ops::Range;

use quipu_sim::plan::brokers::Brokers;
use quipu_sim::run::run;

/// The seeds to try. A seed in which too little happens proves nothing, so the next one runs too.
const SEEDS: Range<u64> = 2..7;

fn check(brokers: Brokers) {
    for seed in SEEDS {
        let outcome = run(brokers.plan(seed), false);

        assert_eq!(
            outcome.broken,
            None,
            "to repeat: cargo run --profile sim -p quipu-sim -- run --seed {seed} --brokers {}",
            brokers.word()
        );
        if outcome.discarded.is_none() {
            return;
        }
    }

    panic!("too little happened in each of the seeds {SEEDS:?}");
}

#[test]
fn one_broker_keeps_every_claim() {
    check(Brokers::One);
}

#[test]
fn three_brokers_keep_every_claim() {
    check(Brokers::Three);
}

#[test]
fn five_brokers_keep_every_claim() {
    check(Brokers::Five);
}
