//! The pace at which a leader copies the replicas that the balancer moves to one broker.
//!
//! Records go in pieces, one at a time, with a pause after each. A piece is as large as it can be
//! without taking much longer than a small one, from the leader's disk to the follower's. A producer
//! whose write is behind a piece therefore waits little longer than it does anyway, on any disk and
//! link. A replica that falls behind its producers gets larger pieces nevertheless.

use std::collections::BTreeMap;
use std::time::Duration;

use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::time::Instant;

/// The size of a small piece. A larger batch goes alone.
const SMALL_BYTES: usize = 16 << 10;
const LARGEST_BYTES: usize = 16 << 20;
/// Every so many pieces, one is small.
const SMALL_EVERY: u32 = 4;
/// A piece may take so many percent of the time of a small one.
const SLOWDOWN_PERCENT: u32 = 130;
/// The pause after a piece is so many times as long as the piece took, and at least this long.
const PAUSE_TIMES: u32 = 2;
const SHORTEST_PAUSE: Duration = Duration::from_millis(5);
/// A piece that is not on the follower's disk after this time counts as lost.
const TIMEOUT: Duration = Duration::from_secs(2);
/// How often a replica's lag is compared with the one before.
const LAG_CHECK: Duration = Duration::from_secs(2);

/// The pace towards one follower.
#[derive(Debug)]
pub struct CopyPace {
    piece_bytes: usize,
    /// The least size of a piece, since a replica has fallen behind. There are no pauses then.
    urgent_bytes: usize,
    /// The shortest time of a recent small piece, and of the others since the last small one. An
    /// average would include the pieces of other leaders, which would then all grow together.
    small_time: Option<Duration>,
    full_time: Option<Duration>,
    pieces: u32,
    in_flight: Option<Piece>,
    paused_until: Instant,
    /// The lag of each replica in bytes, and when it was noted.
    lags: BTreeMap<LogId, (Instant, u64)>,
}

#[derive(Clone, Copy, Debug)]
struct Piece {
    log: LogId,
    begun_at: Instant,
    is_small: bool,
    /// The offset after its records, once they are read.
    end: Option<Offset>,
}

impl Default for CopyPace {
    /// Returns the pace of a copy that has just begun.
    fn default() -> CopyPace {
        CopyPace {
            piece_bytes: 4 * SMALL_BYTES,
            urgent_bytes: 0,
            small_time: None,
            full_time: None,
            pieces: 0,
            in_flight: None,
            paused_until: Instant::default(),
            lags: BTreeMap::new(),
        }
    }
}

impl CopyPace {
    /// Returns whether a replica with this lag is paced. One that is close to its leader must get
    /// records as they come, or it would never be in sync.
    pub fn applies(&self, lag_bytes: u64) -> bool {
        lag_bytes > self.piece_bytes.max(self.urgent_bytes) as u64
    }

    /// Returns the size of the next piece, or when to ask again.
    pub fn turn(&self, now: Instant) -> Result<usize, Instant> {
        if self.in_flight.is_some_and(|piece| now < piece.begun_at + TIMEOUT) {
            let expected = self.small_time.unwrap_or_default();
            let wait =
                if self.urgent_bytes > 0 { expected / 2 } else { expected.max(SHORTEST_PAUSE) };
            return Err(now + wait.max(Duration::from_millis(1)));
        }

        match () {
            () if now < self.paused_until => Err(self.paused_until),
            () if self.is_next_small() => Ok(SMALL_BYTES),
            () => Ok(self.piece_bytes.max(self.urgent_bytes)),
        }
    }

    /// Notes that the next piece is of this log.
    pub fn begin(&mut self, now: Instant, log: LogId, lag_bytes: u64) {
        let is_small = self.is_next_small();
        self.in_flight = Some(Piece { log, begun_at: now, is_small, end: None });
        self.pieces = self.pieces.wrapping_add(1);

        let (noted_at, before) = *self.lags.entry(log).or_insert((now, lag_bytes));
        if now.since(noted_at) >= LAG_CHECK {
            self.lags.retain(|_, (at, _)| now.since(*at) < 4 * LAG_CHECK);
            self.lags.insert(log, (now, lag_bytes));
            if lag_bytes >= before {
                self.urgent_bytes =
                    (2 * self.urgent_bytes.max(self.piece_bytes)).min(LARGEST_BYTES);
            }
        }
    }

    /// Notes that an answer is sent. `end_of` returns where its records of a log end.
    pub fn sent(&mut self, end_of: impl FnOnce(LogId) -> Option<Offset>) {
        if let Some(piece) = self.in_flight.filter(|piece| piece.end.is_none()) {
            self.in_flight = end_of(piece.log).map(|end| Piece { end: Some(end), ..piece });
        }
    }

    /// Notes that the follower has a log on its disk up to an offset.
    pub fn flushed(&mut self, now: Instant, log: LogId, flushed: Offset) {
        let has_arrived =
            |piece: &mut Piece| piece.log == log && piece.end.is_some_and(|end| end <= flushed);
        let Some(piece) = self.in_flight.take_if(has_arrived) else { return };

        // A disk that was stalled for an hour must not cause a pause of two.
        let took = now.since(piece.begun_at).min(TIMEOUT);
        let pause = (took * PAUSE_TIMES).max(SHORTEST_PAUSE);
        self.paused_until = if self.urgent_bytes > 0 { now } else { now + pause };

        if piece.is_small {
            self.resize(took);
        } else {
            self.full_time = Some(self.full_time.map_or(took, |before| before.min(took)));
        }
    }

    /// Compares the last pieces with the small one that has taken this time.
    fn resize(&mut self, took: Duration) {
        // The shortest time creeps up, since a path may have become slower for good.
        let small = self.small_time.map_or(took, |before| took.min(before + before / 64));
        self.small_time = Some(small);

        let Some(full) = self.full_time.take() else { return };
        let is_slow = full > small * SLOWDOWN_PERCENT / 100;
        let next = if is_slow { self.piece_bytes / 4 * 3 } else { self.piece_bytes / 4 * 5 };
        self.piece_bytes = next.clamp(SMALL_BYTES, LARGEST_BYTES);
    }

    /// Returns whether no piece has been sent for long, so that the measurements say nothing.
    pub fn is_stale(&self, now: Instant) -> bool {
        let last = self.in_flight.map_or(self.paused_until, |piece| piece.begun_at);
        now.since(last) > 4 * TIMEOUT
    }

    fn is_next_small(&self) -> bool {
        self.urgent_bytes == 0 && self.pieces.is_multiple_of(SMALL_EVERY)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Copies for 30 seconds over a path with a latency of 10 ms and this bandwidth, while producers
    /// write. Returns the longest time of a piece, and the lag that is left.
    fn copy(path_bytes_per_ms: u64, written_per_ms: u64, mut lag: u64) -> (Duration, u64) {
        let mut pace = CopyPace::default();
        let mut now = Instant(1);
        let mut longest = Duration::ZERO;

        while now < Instant(30_000_000) && pace.applies(lag) {
            let before = now;
            match pace.turn(now) {
                Err(until) => now = until,
                Ok(bytes) => {
                    pace.begin(now, LogId::METADATA, lag);
                    pace.sent(|_| Some(Offset(1)));
                    now = now.after_ms(10 + (bytes as u64 / path_bytes_per_ms) as i64);
                    pace.flushed(now, LogId::METADATA, Offset(1));
                    lag -= bytes as u64;
                    longest = longest.max(now.since(before));
                }
            }
            lag += written_per_ms * now.since(before).as_millis() as u64;
        }

        (longest, if pace.applies(lag) { lag } else { 0 })
    }

    #[test]
    fn piece_takes_less_than_twice_the_latency_on_any_path() {
        for bytes_per_ms in [10_000, 100_000, 1_000_000] {
            let lag = 1 << 40;
            let (longest, left) = copy(bytes_per_ms, 0, lag);

            assert!(longest < Duration::from_millis(20), "{bytes_per_ms}: {longest:?}");
            assert!(lag - left > 30_000 * bytes_per_ms / 25, "{bytes_per_ms}: {left}");
        }
    }

    #[test]
    fn pause_after_a_stalled_disk_is_short() {
        let mut pace = CopyPace::default();
        let late = Instant(1).after_ms(3_600_000);

        pace.begin(Instant(1), LogId::METADATA, 1 << 30);
        pace.sent(|_| Some(Offset(1)));
        pace.flushed(late, LogId::METADATA, Offset(1));

        assert!(pace.turn(late + TIMEOUT * PAUSE_TIMES).is_ok());
    }

    #[test]
    fn copy_overtakes_producers_that_use_most_of_the_path() {
        assert_eq!(copy(100_000, 60_000, 100 << 20).1, 0);
    }
}
