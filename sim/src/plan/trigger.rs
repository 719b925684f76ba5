//! The events in a broker for which a fault can wait. Each opens a window of a few milliseconds,
//! which a fault at a drawn time hardly ever hits.

use serde::{Deserialize, Serialize};

/// Something that a broker has just begun.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Trigger {
    /// The controller has appended the fence of a broker, which is not committed yet.
    Fence,
    /// The controller has appended a new leader or ISR, which is not committed yet.
    PartitionChange,
    /// The controller has appended a change of the voters, which is not committed yet.
    VoterChange,
    /// A leader has proposed another ISR.
    IsrProposal,
    /// A voter stores its vote or a new epoch.
    Vote,
    /// A broker appends records to a partition.
    Append,
    /// A broker has answered a produce request.
    Acknowledgement,
    /// A broker appends the marker of a transaction.
    Marker,
    /// A broker begins a new segment.
    Roll,
    /// A broker removes the end or the start of a log.
    Truncation,
    /// A broker replaces segments with a compacted one.
    Compaction,
    /// A broker stores a snapshot of the metadata or of producers.
    Snapshot,
    /// A broker places a log in one of its directories, or takes it out of one.
    Placement,
    /// A broker uploads records or a manifest.
    Upload,
}

impl Trigger {
    /// The triggers that need neither other brokers nor a remote storage.
    pub(crate) const LOCAL: [Trigger; 8] = [
        Trigger::Append,
        Trigger::Acknowledgement,
        Trigger::Marker,
        Trigger::Roll,
        Trigger::Truncation,
        Trigger::Compaction,
        Trigger::Snapshot,
        Trigger::Placement,
    ];

    /// The triggers that need several brokers.
    pub(crate) const OF_CLUSTERS: [Trigger; 5] = [
        Trigger::Fence,
        Trigger::PartitionChange,
        Trigger::VoterChange,
        Trigger::IsrProposal,
        Trigger::Vote,
    ];
}
