//! The lanes of a broker. Each has its own logs, its own store and its own order of operations.

use quipu_protocol::ids::{LaneId, LogDirId, LogId, WriteSequence};

use crate::ops::StoreOp;

/// The assignment of logs to lanes. The machine and its storage must have the same. No file depends
/// on it, so it may change with each start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LaneLayout {
    /// The number of log directories.
    pub dirs: u32,
    /// The number of lanes for the partitions in each of them.
    pub lanes_per_dir: u32,
    /// Whether the metadata log and votes have a further lane, so that they do not wait behind
    /// records. Nothing times out while the metadata of a standalone broker waits.
    pub has_metadata_lane: bool,
}

/// The log directory with the metadata log.
pub const METADATA_DIR: LogDirId = LogDirId(0);

/// The first lane of that directory.
pub const FIRST_LANE: LaneId = LaneId(0);

impl LaneLayout {
    /// One lane for everything.
    pub const SINGLE: LaneLayout =
        LaneLayout { dirs: 1, lanes_per_dir: 1, has_metadata_lane: false };

    /// Returns all lanes. Their ids count from zero.
    pub fn lanes(self) -> impl Iterator<Item = LaneId> {
        (0..self.record_lane_count() + u32::from(self.has_metadata_lane)).map(LaneId)
    }

    /// Returns the lanes that write partitions.
    pub fn record_lanes(self) -> impl Iterator<Item = LaneId> {
        (0..self.record_lane_count()).map(LaneId)
    }

    /// Returns whether a lane writes partitions.
    pub fn has_records(self, lane: LaneId) -> bool {
        lane.0 < self.record_lane_count()
    }

    /// Returns the lane of the metadata log.
    pub fn metadata(self) -> LaneId {
        if self.has_metadata_lane { LaneId(self.record_lane_count()) } else { FIRST_LANE }
    }

    /// Returns the lane of a log in a directory. The partitions of a topic take the lanes in turn.
    pub fn of_log(self, dir: LogDirId, log: LogId) -> LaneId {
        if log == LogId::METADATA {
            return self.metadata();
        }

        let turn = u32::from(log.topic.0[0]).wrapping_add_signed(log.partition);
        LaneId(self.first_of(dir).0 + turn % self.lanes_per_dir)
    }

    /// Returns the first lane of a directory.
    pub fn first_of(self, dir: LogDirId) -> LaneId {
        LaneId(dir.0 * self.lanes_per_dir)
    }

    /// Returns the lanes of a directory.
    pub fn of_dir(self, dir: LogDirId) -> impl Iterator<Item = LaneId> {
        self.lanes().filter(move |lane| self.dir_of(*lane) == dir)
    }

    /// Returns the directory of a lane.
    pub fn dir_of(self, lane: LaneId) -> LogDirId {
        if self.has_records(lane) { LogDirId(lane.0 / self.lanes_per_dir) } else { METADATA_DIR }
    }

    fn record_lane_count(self) -> u32 {
        self.dirs * self.lanes_per_dir
    }
}

/// Returns how many of the queued operations make up a round of about so many bytes. A round ends
/// early only after an append: other operations rely on sharing the round with those that follow
/// them.
pub fn round_length(queue: &[(WriteSequence, StoreOp)], round_bytes: usize) -> usize {
    let mut bytes = 0;
    let last = queue.iter().position(|(_, op)| {
        bytes += op.weight();
        bytes >= round_bytes && matches!(op, StoreOp::Append { .. })
    });

    last.map_or(queue.len(), |last| last + 1)
}

#[cfg(test)]
mod tests {
    use quipu_protocol::ids::{Offset, TopicId};

    use super::*;

    #[test]
    fn partitions_spread_evenly_over_the_lanes_of_their_directory() {
        let layout = LaneLayout { dirs: 2, lanes_per_dir: 3, has_metadata_lane: true };
        let log = |partition| LogId { topic: TopicId([7; 16]), partition };
        let lanes = (0..6).map(|partition| layout.of_log(LogDirId(1), log(partition)).0);

        assert_eq!(lanes.collect::<Vec<_>>(), [4, 5, 3, 4, 5, 3]);
        assert_eq!(layout.of_log(METADATA_DIR, LogId::METADATA), LaneId(6));
        assert_eq!(
            layout.of_dir(METADATA_DIR).map(|lane| lane.0).collect::<Vec<_>>(),
            [0, 1, 2, 6]
        );
    }

    #[test]
    fn full_round_ends_after_an_append() {
        let log = LogId::METADATA;
        let append = (WriteSequence(0), StoreOp::Append { log, batches: Vec::new(), roll: false });
        let trim = (WriteSequence(0), StoreOp::Trim { log, start: Offset(0) });
        let queue = [trim.clone(), trim, append.clone(), append];

        assert_eq!(round_length(&queue, 1), 3);
        assert_eq!(round_length(&queue, 1 << 20), 4);
    }
}
