//! Measures how long failover takes in a cluster of three brokers under load. `FAILOVER_ROUNDS`
//! sets the number of rounds (1 by default), and `FAILOVER_SEED` repeats the random choices of a
//! run.

use quipu_end_to_end::environment::number;
use quipu_end_to_end::kafka::now_ms;

#[test]
fn leader_failover_loses_no_acknowledged_records() {
    let seed = number("FAILOVER_SEED").unwrap_or(now_ms() as u64);
    quipu_end_to_end::failover::run(number("FAILOVER_ROUNDS").unwrap_or(1), seed);
}
