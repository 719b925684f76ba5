//! How far all lanes together are behind.

use quipu_protocol::ids::{LaneId, LogDirId, WriteSequence};
use quipu_protocol::time::Instant;

use crate::lane::Lane;
use crate::lanes::Lanes;
use crate::order::Pause;

/// The bytes that wait for the disks.
#[derive(Clone, Copy, Debug, Default)]
pub struct QueuedBytes {
    /// All of them.
    pub all: usize,
    /// Those that came from leaders.
    pub fetched: usize,
}

impl<W: Copy> Lanes<W> {
    /// Takes the operations that are done out of the backlogs, whether they have succeeded or not.
    /// Returns when their round began.
    pub fn end_round(
        &mut self,
        now: Instant,
        lane: LaneId,
        done: WriteSequence,
        largest_round: usize,
    ) -> Instant {
        assert!(done <= self.last, "lane {lane:?} confirms {done:?}, which was never sent");
        let (began, bytes) = self.get(lane).end_round(now, done);

        if self.layout.has_records(lane) {
            let Lanes { layout, lanes, speeds, .. } = self;
            let is_busy =
                |dir| layout.of_dir(dir).any(|id| lanes[id.0 as usize].queued_bytes() > 0);
            speeds.measure(lane, began..now, bytes, largest_round);
            speeds.choose(layout.dir_of(lane), largest_round, is_busy);
        }
        began
    }

    /// Returns the bytes that wait for the disks, with those of a paused log.
    pub fn queued_bytes(&self) -> QueuedBytes {
        let paused =
            |pause: &Pause<W>| QueuedBytes { all: pause.bytes, fetched: pause.fetched_bytes };
        let deferred = self.moving.as_ref().and_then(|moving| moving.pause.as_ref());

        self.lanes.iter().fold(deferred.map(paused).unwrap_or_default(), |sum, lane| QueuedBytes {
            all: sum.all + lane.queued_bytes(),
            fetched: sum.fetched + lane.fetched.bytes(),
        })
    }

    /// Returns the bytes that in-sync replicas have fetched and that wait for the disks, now or just
    /// before the latest rounds ended.
    pub fn recently_fetched_in_sync(&self) -> usize {
        let of_lane = |id: LaneId| {
            let backlog = &self.lanes[id.0 as usize].fetched_in_sync;
            if self.speeds.has_recent_round(id) { backlog.recent_bytes() } else { backlog.bytes() }
        };

        self.layout.record_lanes().map(of_lane).sum()
    }

    /// Returns since when some lane has had operations and completed none.
    pub fn busy_since(&self) -> Option<Instant> {
        self.lanes.iter().filter_map(Lane::busy_since).min()
    }

    /// Returns the same for the lanes of one directory.
    pub fn dir_busy_since(&self, dir: LogDirId) -> Option<Instant> {
        self.layout.of_dir(dir).filter_map(|id| self.lanes[id.0 as usize].busy_since()).min()
    }
}
