//! Contradictions between nodes of the metadata quorum. Only lost or restored data causes them, so
//! the node stops.

use quipu_protocol::ids::{BrokerId, LeaderEpoch, Offset};

/// A violated guarantee of the quorum, as this node has seen it. An operator must investigate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Conflict {
    /// Two nodes lead in the same epoch.
    #[error(
        "brokers {} and {} both lead the metadata quorum in epoch {epoch}: a voter has voted \
         twice, probably because its disk was restored from an older copy. Stop both brokers and \
         compare their metadata logs", .leaders[0], .leaders[1]
    )]
    TwoLeaders {
        /// The epoch.
        epoch: LeaderEpoch,
        /// Both leaders.
        leaders: [BrokerId; 2],
    },
    /// The leader's log differs from this one below this node's high watermark.
    #[error(
        "the metadata log of the leader of epoch {epoch} differs from offset {from} on, but this \
         broker knows that everything below offset {high} is committed. {LOST}"
    )]
    CommittedDiffers {
        /// The leader's epoch.
        epoch: LeaderEpoch,
        /// The first offset that may differ.
        from: Offset,
        /// This node's high watermark.
        high: Offset,
    },
    /// The leader has only a snapshot, and it ends below this node's high watermark.
    #[error(
        "the leader of epoch {epoch} has the metadata only up to offset {end}, but this broker \
         knows that everything below offset {high} is committed. {LOST}"
    )]
    SnapshotTooOld {
        /// The leader's epoch.
        epoch: LeaderEpoch,
        /// The end offset of the snapshot.
        end: Offset,
        /// This node's high watermark.
        high: Offset,
    },
}

const LOST: &str = "One of the two brokers has lost data: compare both metadata logs before you \
                    start either again";
