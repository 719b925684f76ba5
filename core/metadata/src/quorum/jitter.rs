//! Random parts of timeouts. They are computed by a pure function, so no other random number can
//! change them.

use std::time::Duration;

use quipu_protocol::ids::{BrokerId, LeaderEpoch};
use quipu_protocol::mix::mix;

/// Returns a duration between one and two times `base`, which depends on the seed, node, epoch and
/// attempt.
pub(super) fn within(
    base: Duration,
    seed: u64,
    me: BrokerId,
    epoch: LeaderEpoch,
    attempt: u32,
) -> Duration {
    let mut x = seed;
    for part in [me.0 as u64, epoch.0 as u64, u64::from(attempt)] {
        x = mix(x ^ mix(part));
    }
    let base = base.as_micros() as u64;
    Duration::from_micros(base + x % base.max(1))
}
