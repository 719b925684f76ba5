//! Faults of real sockets and disks that madsim does not simulate: partial reads and writes,
//! blocked writes, broken connections, closed connections that are noticed late or never, slow
//! disks.
//!
//! Compiled for the simulator only, and active only after [`begin`].

use std::cell::RefCell;
use std::io::{self, IoSlice};
use std::time::Duration;

use rand::{Rng, SeedableRng};
use rand_xoshiro::SplitMix64;

/// One in so many reads and writes is partial, one in so many writes is delayed, and one in so many
/// breaks its connection.
const IN_PARTS: u64 = 4;
const WAITS: u64 = 50;
const BREAKS: u64 = 5_000;
/// The most bytes that a partial read or write moves.
const PART: u64 = 700;
/// The most bytes that the operating system takes in one write.
const SOCKET_BUFFER: usize = 128 << 10;
/// The longest delay of a write, and the longest time until the end of a connection is noticed, in
/// milliseconds.
const LONGEST_WAIT: u64 = 300;
const LONGEST_SILENCE: u64 = 60_000;
/// One in so many disk operations is slow. The others take at most `DISK_US` microseconds.
const IS_SLOW: u64 = 100;
const DISK_US: u64 = 4_000;

thread_local! {
    /// Decides which faults happen. `None` until a run begins.
    static RNG: RefCell<Option<SplitMix64>> = const { RefCell::new(None) };
}

/// Turns on faults for all connections and disks of this thread's simulation. They depend on the
/// seed alone.
pub fn begin(seed: u64) {
    let mut rng = SplitMix64::seed_from_u64(seed);
    // Skips the first number, so that seeds reported by earlier versions still give the same
    // faults.
    rng.next_u64();
    RNG.set(Some(rng));
}

/// Returns a random number below `n`, or `None` if faults are off.
fn below(n: u64) -> Option<u64> {
    RNG.with_borrow_mut(|rng| Some(rng.as_mut()?.next_u64() % n))
}

fn one_in(n: u64) -> bool {
    below(n) == Some(0)
}

/// Returns the most bytes that the next read or write may move.
pub(crate) fn part() -> usize {
    if one_in(IN_PARTS) { 1 + below(PART).unwrap_or(0) as usize } else { usize::MAX }
}

/// Returns how long the next write waits, as if the peer did not read.
pub(crate) fn write_delay() -> Option<Duration> {
    one_in(WAITS).then(|| Duration::from_millis(below(LONGEST_WAIT).unwrap_or(0)))
}

/// Returns the bytes of a write that the operating system takes, or breaks the connection.
pub(crate) fn accepted_bytes(parts: &[IoSlice<'_>]) -> io::Result<Vec<u8>> {
    if one_in(BREAKS) {
        return Err(io::ErrorKind::ConnectionReset.into());
    }
    let bytes = parts.iter().flat_map(|part| part.iter().copied());
    Ok(bytes.take(part().min(SOCKET_BUFFER)).collect())
}

/// Returns how long the next disk operation waits. Other operations may use the same files
/// meanwhile.
pub(crate) fn disk_delay() -> Option<Duration> {
    let us = below(DISK_US)?;
    Some(Duration::from_micros(if one_in(IS_SLOW) { us * 100 } else { us }))
}

/// Returns how long it takes to notice that the other side has closed the connection. madsim
/// reports it at once, even across a network partition; a real machine that loses power sends
/// nothing.
pub(crate) fn close_delay() -> Option<Duration> {
    one_in(3).then(|| Duration::from_millis(below(LONGEST_SILENCE).unwrap_or(0)))
}
