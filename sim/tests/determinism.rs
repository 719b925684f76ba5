//! Checks that a plan always gives the same story, in one process and in two, and that a world with
//! chance of its own is detected. The suite's step `determinism` does this with many seeds.

use std::collections::hash_map::RandomState;
use std::hash::BuildHasher;
use std::process::Command;

use quipu_sim::plan::Plan;
use quipu_sim::run::run;

/// Returns the first seconds of a seed's plan, without its quiet stretches.
fn short(seed: u64) -> Plan {
    let mut plan = Plan::draw(seed);
    plan.load_ms = plan.load_ms.min(3_000);
    plan.tides.clear();
    plan
}

#[test]
fn two_processes_give_the_same_trace() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, serde_json::to_string(&short(11)).unwrap()).unwrap();

    let told = || {
        let ran = Command::new(env!("CARGO_BIN_EXE_quipu-sim"))
            .args(["run", "--trace", "--plan"])
            .arg(file.path())
            .output()
            .unwrap();
        assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
        String::from_utf8_lossy(&ran.stdout).into_owned()
    };

    let first = told();
    let second = told();
    assert!(first.lines().count() > 20, "{first}");
    assert_eq!(first, second);
}

#[test]
fn one_process_gives_the_same_trace_twice() {
    for seed in [11, 12] {
        assert_eq!(run(short(seed), false), run(short(seed), false), "seed {seed}");
    }
}

/// Tests the test: chance that does not come from the seed must change the hash.
#[test]
fn hidden_randomness_is_detected() {
    let cheat = || {
        let mut plan = short(13);
        plan.weather.spread_us += 1 + RandomState::new().hash_one(7) % 1_000_000;
        run(plan, false).hash
    };
    assert_ne!(cheat(), cheat());
}
