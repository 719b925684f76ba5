//! What a coordinator tells a partition about a commit, besides Kafka's WriteTxnMarkers.

use std::ops::Range;

use quipu_protocol::ids::LogId;
use quipu_protocol::record::commit_link::CommitLink;
use quipu_protocol::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The details of a committed transaction. Most commits need none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommitDetails {
    /// What the marker of each partition names, if the transaction is copied for a restore.
    pub links: Vec<(LogId, CommitLink)>,
    /// The time from its start to its decision, if the logs of the coordinator and of the
    /// partitions may be from different times.
    pub lasted: Option<Range<Timestamp>>,
}
