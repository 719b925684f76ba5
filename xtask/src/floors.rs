//! A search of `cargo xtask prove`: a fixed range of seeds must keep its worth. Claims must apply
//! in enough of them, and the probes must be hit.

use std::ops::Range;
use std::time::Duration;

use crate::process::{Tally, run};
use crate::report::Outcome;
use crate::simulators::sweep;

/// The seeds, for three brokers.
const SEEDS: Range<u64> = 0..200;

/// The time limit, on a slow machine.
const LIMIT: Duration = Duration::from_secs(1800);

/// Runs all of the seeds, however little time is left.
pub(crate) fn check() -> (Tally, Outcome) {
    let mut command = sweep(&SEEDS, "3");
    command.arg("--floors");

    match run(command, LIMIT) {
        (tally, Ok(())) => (tally, Outcome::Passed),
        (tally, Err(why)) => (tally, Outcome::Failed(why)),
    }
}
