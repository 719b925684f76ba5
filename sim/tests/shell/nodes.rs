//! Runs whole nodes and real clients on madsim with `quipu-sim shell`: each seed in its own
//! process, and every tenth one twice.

use std::process::Command;

/// How many seeds to run if MADSIM_TEST_NUM does not say it.
const SEEDS: u64 = 20;

#[test]
fn whole_nodes_keep_every_claim_and_are_deterministic() {
    let told =
        |name: &str| std::env::var(name).ok().map(|value| value.parse::<u64>().expect("a number"));
    let (first, count) =
        (told("MADSIM_TEST_SEED").unwrap_or(1), told("MADSIM_TEST_NUM").unwrap_or(SEEDS));
    let mut simulator = Command::new(env!("CARGO_BIN_EXE_quipu-sim"));
    simulator.arg("shell");
    if count == 1 {
        // Whoever runs a single seed wants to see what happens in it.
        simulator.args(["--trace", "--seed", &first.to_string()]);
    } else {
        simulator.args(["--twice-every", "10", "--seeds", &format!("{first}..{}", first + count)]);
    }
    let output = simulator.output().expect("the simulator starts");
    println!("{}", String::from_utf8_lossy(&output.stdout));
    assert!(output.status.success(), "a claim is broken: see above");
}
