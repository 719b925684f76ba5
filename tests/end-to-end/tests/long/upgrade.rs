//! Rolling upgrade of a cluster under load. `UPGRADE_FROM` is the server binary of the last
//! release, and `UPGRADE_SEED` repeats the random choices of a run.

use std::path::PathBuf;

use quipu_end_to_end::environment::number;
use quipu_end_to_end::kafka::now_ms;

#[test]
fn rolling_upgrade_loses_no_acknowledged_records() {
    let old = std::env::var_os("UPGRADE_FROM").map(PathBuf::from);
    let old = old.expect("UPGRADE_FROM names no server to start from: run `cargo xtask upgrade`");

    quipu_end_to_end::upgrade::run(&old, number("UPGRADE_SEED").unwrap_or(now_ms() as u64));
}
