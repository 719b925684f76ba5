//! Chaos test of three brokers under load. `CHAOS_MINUTES` sets how long it runs (0: one fault of
//! each kind), and `CHAOS_SEED` repeats the random choices of a run.

use quipu_end_to_end::environment::number;
use quipu_end_to_end::kafka::now_ms;

#[test]
fn cluster_recovers_from_every_fault_without_losing_records() {
    let seed = number("CHAOS_SEED").unwrap_or(now_ms() as u64);
    quipu_end_to_end::chaos::run(number("CHAOS_MINUTES").unwrap_or(0), seed);
}
