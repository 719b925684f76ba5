//! What a transaction's coordinator and its partitions tell each other, besides Kafka's requests.

use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_metadata::cluster::features::FeatureLevel;
use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::record::commit_link::CommitLink;
use serde::{Deserialize, Serialize};

/// The level from which brokers understand `PeerMessage::DetailedRequest`.
pub const DETAILS_LEVEL: FeatureLevel = FeatureLevel(15);

/// The details of a request. Most need none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestDetails {
    /// With a verification: the leader's epoch, and the lowest offset that the transaction's records
    /// can have, in each partition.
    pub log_ends: Vec<(LogId, OffsetAndEpoch)>,
    /// With markers: the link for each partition, if the transaction is copied for a restore.
    pub links: Vec<(LogId, CommitLink)>,
    /// With markers, if the logs of the coordinator and of the partitions may be from different
    /// times: those lowest offsets, as far as the decision has them.
    pub begins: Option<Vec<(LogId, Offset)>>,
}
