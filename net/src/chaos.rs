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

use crate::rt::sleep;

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

/// Delays a write, as if the peer did not read, or breaks the connection. Otherwise returns the
/// bytes that the operating system takes.
pub(crate) async fn before_write(parts: &[IoSlice<'_>]) -> io::Result<Vec<u8>> {
    if one_in(WAITS) {
        sleep(Duration::from_millis(below(LONGEST_WAIT).unwrap_or(0))).await;
    }
    if one_in(BREAKS) {
        return Err(io::ErrorKind::ConnectionReset.into());
    }
    let bytes = parts.iter().flat_map(|part| part.iter().copied());
    Ok(bytes.take(part().min(SOCKET_BUFFER)).collect())
}

/// Delays a disk operation. Other operations may use the same files meanwhile.
pub(crate) async fn before_disk() {
    let Some(us) = below(DISK_US) else { return };
    sleep(Duration::from_micros(if one_in(IS_SLOW) { us * 100 } else { us })).await;
}

/// Delays the news that the other side closed the connection. madsim reports it at once, even
/// across a network partition; a real machine that loses power sends nothing.
pub(crate) async fn at_end() {
    if one_in(3) {
        sleep(Duration::from_millis(below(LONGEST_SILENCE).unwrap_or(0))).await;
    }
}
