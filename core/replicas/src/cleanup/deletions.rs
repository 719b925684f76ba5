//! The reasons for which a broker deletes or truncates records. No other file of the broker builds
//! such an operation; `tests/tidy` enforces that, and docs/internals/storage.md has the same list.

use quipu_protocol::ids::{LeaderEpoch, LogId, Offset};
use quipu_storage::ops::{CleanedSegment, StoreOp};

/// Why records may go.
#[derive(Clone, Debug)]
pub(crate) enum Deletion {
    /// They are below the log start offset. Retention, DeleteRecords, a committed upload or a
    /// snapshot of the metadata has moved it, here or on the leader.
    BelowStart(Offset),
    /// Compaction has written this segment in their place.
    Compacted(CleanedSegment),
    /// From this offset on, they are above the high watermark, and the leader lacks them.
    Uncommitted(Offset),
    /// From this offset on, the disk has refused them, or they are kept in a file.
    NotStored(Offset),
    /// The log begins again at this offset, after records of this epoch. Its own records are
    /// deleted on the leader, in a snapshot or an object, or kept in a file.
    Superseded(Offset, Option<LeaderEpoch>),
    /// A complete copy from the leader takes the place of the log. A file keeps what it lacks.
    CopiedAnew,
    /// They are an unfinished copy from the leader.
    UnfinishedCopy,
    /// Another directory has the log, without known damage.
    InOtherDirectory,
    /// They are an unfinished copy of a log in another directory, which has no known damage.
    UnfinishedMove,
    /// An operator has declared their disk as replaced.
    DiskReplaced,
    /// The committed metadata has deleted their topic.
    TopicDeleted,
    /// The partition has other replicas, which have confirmed that they have these records intact.
    Reassigned,
}

impl Deletion {
    /// Returns the operation that deletes these records of a log.
    pub(crate) fn of(self, log: LogId) -> StoreOp {
        match self {
            Deletion::BelowStart(start) => StoreOp::Trim { log, start },
            Deletion::Compacted(with) => StoreOp::Replace { log, with },
            Deletion::Uncommitted(to) | Deletion::NotStored(to) => StoreOp::Truncate { log, to },
            Deletion::Superseded(at, epoch) => StoreOp::Restart { log, at, epoch },
            Deletion::CopiedAnew => StoreOp::FinishCopy { log },
            Deletion::UnfinishedCopy => StoreOp::AbandonCopy { log },
            Deletion::InOtherDirectory => StoreOp::Vacate { log },
            Deletion::UnfinishedMove
            | Deletion::DiskReplaced
            | Deletion::TopicDeleted
            | Deletion::Reassigned => StoreOp::Remove { log },
        }
    }
}
