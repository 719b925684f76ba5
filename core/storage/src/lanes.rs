//! The lanes of a log directory. Each has its own logs, its own store and its own order of
//! operations.

use quipu_protocol::ids::{LaneId, LogId, WriteSequence};

use crate::ops::StoreOp;

/// The assignment of logs and operations to lanes. The machine and its storage must have the same.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LaneLayout {
    /// One lane for everything.
    #[default]
    Single,
    /// A second lane for the metadata log and for votes, so that they do not wait behind records.
    SeparateMetadata,
}

/// The lane of the partitions, and of the operations that concern the whole directory.
pub const RECORDS_LANE: LaneId = LaneId(0);

impl LaneLayout {
    /// Returns the layout of a broker. Nothing times out while the metadata of a standalone broker
    /// waits.
    pub fn of_broker(is_alone: bool) -> LaneLayout {
        if is_alone { LaneLayout::Single } else { LaneLayout::SeparateMetadata }
    }

    /// Returns all lanes. Their ids count from zero.
    pub fn lanes(self) -> impl Iterator<Item = LaneId> {
        (0..=self.metadata().0).map(LaneId)
    }

    /// Returns the lane of the metadata log.
    pub fn metadata(self) -> LaneId {
        match self {
            LaneLayout::Single => RECORDS_LANE,
            LaneLayout::SeparateMetadata => LaneId(1),
        }
    }

    /// Returns the lane of a log.
    pub fn of_log(self, log: LogId) -> LaneId {
        if log == LogId::METADATA { self.metadata() } else { RECORDS_LANE }
    }

    /// Returns the lane of an operation. The logs of a `Tidy` must have the same lane.
    pub fn of_op(self, op: &StoreOp) -> LaneId {
        match op {
            StoreOp::Election { .. } | StoreOp::Directory { .. } => self.metadata(),
            StoreOp::Tidy { logs } => logs.first().map_or(RECORDS_LANE, |log| self.of_log(*log)),
            _ => op.log().map_or(RECORDS_LANE, |log| self.of_log(log)),
        }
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
    use quipu_protocol::ids::Offset;

    use super::*;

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
