//! The requests that carry markers to the leaders of partitions.

use std::collections::BTreeMap;

use quipu_metadata::Metadata;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use quipu_step::peer::message::{PeerMessage, RequestId};
use quipu_step::peer::request_details::{DETAILS_LEVEL, RequestDetails};

use crate::transaction::{Markers, Partitions, Transactions, Verdict};

/// Splits markers by the leaders of their partitions. Under `None` are the partitions without a
/// leader. Deleted partitions are left out.
pub(crate) fn by_leader(
    metadata: &Metadata,
    markers: &Markers,
) -> BTreeMap<Option<BrokerId>, Partitions> {
    let mut parts: BTreeMap<Option<BrokerId>, Partitions> = BTreeMap::new();
    for (name, indexes) in &markers.partitions {
        let Some(topic) = metadata.image().topic(name) else { continue };
        for index in indexes {
            let state = usize::try_from(*index).ok().and_then(|index| topic.partitions.get(index));
            if let Some(state) = state {
                let part = parts.entry(state.leader).or_default();
                part.entry(name.clone()).or_default().insert(*index);
            }
        }
    }

    parts
}

/// Returns the partitions that are only in the first set.
pub(crate) fn without(all: &Partitions, some: &Partitions) -> Partitions {
    let mut left = all.clone();
    for (topic, indexes) in some {
        if let Some(of_topic) = left.get_mut(topic) {
            of_topic.retain(|index| !indexes.contains(index));
        }
    }

    left.retain(|_, indexes| !indexes.is_empty());
    left
}

pub(crate) fn request(markers: &Markers, coordinator_epoch: i32) -> WriteTxnMarkersRequest {
    let topics = markers.partitions.iter().map(|(name, indexes)| WritableTxnMarkerTopic {
        name: name.clone(),
        partition_indexes: indexes.iter().copied().collect(),
    });
    let marker = WritableTxnMarker {
        producer_id: markers.producer.id.0,
        producer_epoch: markers.producer.epoch,
        transaction_result: markers.verdict == Verdict::Commit,
        topics: topics.collect(),
        coordinator_epoch,
        transaction_version: markers.transaction_version as i8,
    };

    WriteTxnMarkersRequest { markers: vec![marker] }
}

/// Returns the oldest kind of message that carries encoded markers with these details.
pub(crate) fn message(
    metadata: &Metadata,
    transactions: &Transactions,
    markers: &Markers,
    id: RequestId,
    frame: Vec<u8>,
    details: RequestDetails,
) -> PeerMessage {
    let is_doubted = details.begins.is_some();

    if is_doubted && metadata.image().level() >= DETAILS_LEVEL {
        PeerMessage::DetailedRequest { id, frame, details }
    } else if is_doubted && markers.verdict == Verdict::Commit {
        let lasted = transactions.ending(markers).map(|(lasted, _)| lasted);
        PeerMessage::DoubtedMarkers { id, frame, links: details.links, lasted }
    } else if details.links.is_empty() {
        PeerMessage::Request { id, frame }
    } else {
        PeerMessage::LinkedMarkers { id, frame, links: details.links }
    }
}
