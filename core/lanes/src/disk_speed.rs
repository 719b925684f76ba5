//! The measured speed of the disk, as the bytes that one round of writes may have.
//!
//! With fixed sizes, a slow disk would need many seconds for a round. It would count as stalled,
//! and followers would report nothing for so long that they leave the ISR.

use std::ops::Range;
use std::time::Duration;

use quipu_protocol::ids::{LaneId, LogDirId};
use quipu_protocol::time::Instant;
use quipu_storage::lanes::LaneLayout;

/// The time that a round should take at most.
const ROUND_TIME: Duration = Duration::from_millis(250);

/// The smallest round is this part of the largest.
const SMALLEST_PART: usize = 16;

/// A round below this part of the largest shows the time of a sync, and not the bandwidth. It
/// lowers no limit.
const TELLING_PART: usize = 64;

/// The bytes that the disk has recently stored in `ROUND_TIME`. All methods take the size of the
/// largest round.
#[derive(Debug, Default)]
pub struct DiskSpeed {
    round_bytes: Option<usize>,
}

impl DiskSpeed {
    /// Returns the most bytes for the next round.
    pub fn round_bytes(&self, largest: usize) -> usize {
        self.round_bytes.unwrap_or(largest.div_ceil(2))
    }

    /// Lowers a limit of queued bytes in proportion, if the disk stores less than half of the
    /// largest round in time.
    pub fn scale(&self, limit: usize, largest: usize) -> usize {
        match 2 * self.round_bytes(largest) {
            two_rounds if two_rounds >= largest => limit,
            two_rounds => (limit as u128 * two_rounds as u128).div_ceil(largest as u128) as usize,
        }
    }

    /// Notes that a round has stored so many bytes.
    pub(crate) fn measure(&mut self, bytes: usize, took: Duration, largest: usize) {
        let before = self.round_bytes(largest);
        let in_time =
            bytes as u64 * ROUND_TIME.as_micros() as u64 / (took.as_micros() as u64).max(1);

        // The size at most doubles: a round may seem fast because the sync before it has covered
        // its bytes.
        let most = largest.min(2 * before);
        let least =
            if bytes < largest / TELLING_PART { before } else { largest.div_ceil(SMALLEST_PART) };

        self.round_bytes = Some(in_time.clamp(least as u64, most as u64) as usize);
    }
}

/// The speed of each log directory, from the rounds of all its lanes.
#[derive(Debug)]
pub struct LaneSpeeds {
    layout: LaneLayout,
    dirs: Vec<DiskSpeed>,
    /// The directory whose speed sets the limits.
    slowest: LogDirId,
    /// The latest round of each lane that writes partitions.
    rounds: Vec<EndedRound>,
    /// The number of rounds so far.
    count: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct EndedRound {
    number: u64,
    at: Instant,
    bytes: usize,
}

impl LaneSpeeds {
    pub(crate) fn new(layout: LaneLayout) -> LaneSpeeds {
        LaneSpeeds {
            layout,
            dirs: (0..layout.dirs).map(|_| DiskSpeed::default()).collect(),
            slowest: LogDirId(0),
            rounds: layout.record_lanes().map(|_| EndedRound::default()).collect(),
            count: 0,
        }
    }

    /// Notes that a lane has stored so many bytes. Those that the other lanes of its directory have
    /// stored meanwhile count too, since they share the disk.
    pub(crate) fn measure(
        &mut self,
        lane: LaneId,
        time: Range<Instant>,
        bytes: usize,
        largest: usize,
    ) {
        self.count += 1;
        self.rounds[lane.0 as usize] = EndedRound { number: self.count, at: time.end, bytes };

        let dir = self.layout.dir_of(lane);
        let first = self.layout.first_of(dir).0 as usize;
        let of_dir = &self.rounds[first..first + self.layout.lanes_per_dir as usize];
        let meanwhile =
            of_dir.iter().filter(|round| round.number == self.count || round.at > time.start);

        let bytes = meanwhile.map(|round| round.bytes).sum();
        self.dirs[dir.0 as usize].measure(bytes, time.end.since(time.start), largest);
    }

    /// Lets the slowest directory set the limits, among the one just measured and those that are busy.
    pub(crate) fn choose(
        &mut self,
        measured: LogDirId,
        largest: usize,
        is_busy: impl Fn(LogDirId) -> bool,
    ) {
        let written =
            (0..self.layout.dirs).map(LogDirId).filter(|dir| *dir == measured || is_busy(*dir));
        let slowest = written.min_by_key(|dir| self.dirs[dir.0 as usize].round_bytes(largest));

        self.slowest = slowest.unwrap_or(measured);
    }

    /// Returns the speed of the slowest disk that is being written.
    pub fn slowest(&self) -> &DiskSpeed {
        &self.dirs[self.slowest.0 as usize]
    }

    /// Returns whether a lane has ended one of the latest rounds, of which there is one for each lane.
    pub(crate) fn has_recent_round(&self, lane: LaneId) -> bool {
        self.count - self.rounds[lane.0 as usize].number < self.rounds.len() as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LARGEST: usize = 16_000_000;

    fn after(rounds: &[(usize, u64)]) -> DiskSpeed {
        let mut speed = DiskSpeed::default();
        for (bytes, ms) in rounds {
            speed.measure(*bytes, Duration::from_millis(*ms), LARGEST);
        }
        speed
    }

    #[test]
    fn limits_fall_with_one_slow_round() {
        let speed = after(&[(8_000_000, 1_000)]);

        assert_eq!(speed.round_bytes(LARGEST), 2_000_000);
        assert_eq!(speed.scale(64, LARGEST), 16);
    }

    #[test]
    fn limits_double_with_each_fast_round() {
        assert_eq!(after(&[(8_000_000, 60_000), (100_000, 1)]).round_bytes(LARGEST), 2_000_000);
        assert_eq!(after(&[(100_000, 1); 9]).round_bytes(LARGEST), LARGEST);
    }

    #[test]
    fn lanes_of_one_disk_add_up_to_its_speed() {
        let mut speeds = LaneSpeeds::new(LaneLayout { lanes_per_dir: 2, ..LaneLayout::SINGLE });
        let second = Instant(0)..Instant(1_000_000);

        speeds.measure(LaneId(0), second.clone(), 4_000_000, LARGEST);
        speeds.measure(LaneId(1), second, 4_000_000, LARGEST);

        assert_eq!(speeds.slowest().round_bytes(LARGEST), 2_000_000);
    }

    #[test]
    fn slow_sync_of_few_bytes_lowers_no_limit() {
        assert_eq!(after(&[(1_000, 500)]).scale(64, LARGEST), 64);
    }
}
