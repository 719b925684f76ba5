//! The order to upload the ends of a deleted topic's logs, and its result.

use std::ops::Range;

use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId, Offset};
use quipu_protocol::time::Timestamp;
use quipu_storage::remote::owner::Claim;
use quipu_storage::remote::store::RemoteError;

/// The order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndsOrder {
    /// The cluster, with a manifest from after the deletion.
    pub claim: Claim,
    /// This broker.
    pub broker: BrokerId,
    /// Logs of one topic.
    pub logs: Vec<LogEnd>,
    /// The size of a full object.
    pub object_bytes: usize,
    /// A random number for the ids of new objects.
    pub attempt: u32,
    /// The time now.
    pub now: Timestamp,
}

/// What a broker knows of a log whose topic is deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEnd {
    /// The partition.
    pub log: LogId,
    /// The offsets on the disk.
    pub offsets: Range<Offset>,
    /// The leader epoch of the last batch, or 0.
    pub epoch: LeaderEpoch,
    /// Whether this broker is known to have led it until the deletion.
    pub was_led: bool,
}

/// The result.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SavedEnds {
    /// The logs of which the store needs nothing more.
    pub saved: Vec<LogId>,
    /// The logs whose topic no manifest has with a copy, so that nothing could restore them.
    pub uncopied: Vec<LogId>,
    /// The logs that could not be read to their ends, with the cause.
    pub unreadable: Vec<(LogId, RemoteError)>,
    /// Why the other logs were not handled.
    pub error: Option<RemoteError>,
}
