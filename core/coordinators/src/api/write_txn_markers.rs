//! WriteTxnMarkers: the end of a transaction is written to its partitions. The request comes from
//! the transaction's coordinator, or from an operator who ends a transaction that hangs.

use std::collections::BTreeMap;

use quipu_base::caller::ReplyTo;
use quipu_log::replica::Role;
use quipu_metadata::cache::state_topic::StateTopic;
use quipu_protocol::ids::{LogId, Offset, ProducerId};
use quipu_protocol::producer_state::transactions::MarkerCheck;
use quipu_protocol::record::commit_link::CommitLink;
use quipu_protocol::record::control::{Marker, Outcome};
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerPartitionResult, WritableTxnMarkerResult,
    WritableTxnMarkerTopicResult, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};
use quipu_replicas::CommitWait;
use quipu_step::peer::request_details::RequestDetails;

use crate::Coordinators;
use crate::peer_requests::broker_requests::PATIENCE_MS;
use crate::runtime::node::Node;
use crate::runtime::{decisions, foreign_transactions};

/// A marker that is to be written to several partitions.
struct MarkerOrder<'a> {
    marker: Marker,
    raises_epoch: bool,
    links: &'a BTreeMap<LogId, CommitLink>,
    /// Where the transaction has begun, if another one of its producer may be open.
    begins: Option<&'a BTreeMap<LogId, Offset>>,
}

impl Coordinators {
    /// Handles WriteTxnMarkers. The response waits until the markers are committed.
    pub(crate) fn write_txn_markers(
        &mut self,
        node: &mut Node,
        to: ReplyTo,
        request: WriteTxnMarkersRequest,
        details: &RequestDetails,
    ) {
        let links = BTreeMap::from_iter(details.links.iter().copied());
        let begins = details.begins.clone().map(BTreeMap::from_iter);

        let mut response = WriteTxnMarkersResponse::default();
        let mut logs = Vec::new();

        for marker in request.markers {
            let order = MarkerOrder {
                marker: parse(&marker),
                raises_epoch: marker.transaction_version >= 2,
                links: &links,
                begins: begins.as_ref(),
            };
            let mut topics = Vec::new();

            for topic in marker.topics {
                let write = |index: i32| {
                    let written = self.write_marker(node, &topic.name, index, &order);
                    logs.extend(written.ok());
                    let error_code = written.err().unwrap_or(ErrorCode::NONE);
                    WritableTxnMarkerPartitionResult { partition_index: index, error_code }
                };

                let partitions = topic.partition_indexes.into_iter().map(write).collect();
                topics.push(WritableTxnMarkerTopicResult { name: topic.name, partitions });
            }

            response
                .markers
                .push(WritableTxnMarkerResult { producer_id: marker.producer_id, topics });
        }

        let deadline = node.step.now.mono.after_ms(PATIENCE_MS);
        let take_back = decisions::taken_back;
        let waiting = CommitWait { to, response: response.into(), logs, deadline, take_back };
        node.replicas.answer_once_committed(node.metadata, node.step, waiting);
    }

    /// Appends a marker to a partition. Returns the log, which must be committed up to its end.
    fn write_marker(
        &mut self,
        node: &mut Node,
        topic: &str,
        index: i32,
        order: &MarkerOrder,
    ) -> Result<LogId, ErrorCode> {
        let MarkerOrder { marker, raises_epoch, links, begins } = *order;
        if marker.producer_id.0 < 0 || marker.producer_epoch < 0 {
            return Err(ErrorCode::INVALID_REQUEST);
        }

        let log = node.metadata.log_of(topic, index)?;
        let min_isr = node.metadata.min_isr(log);
        let partition = node.replicas.usable(node.metadata, log).map_err(|(code, _)| code)?;

        if let Role::Leads(leading) = &partition.role {
            leading.check_isr(min_isr).map_err(|_| ErrorCode::NOT_ENOUGH_REPLICAS)?;
        }

        let shards =
            StateTopic::named(topic).filter(|of| node.metadata.shard_log(*of, index).is_some());
        if let Some(topic) = shards {
            self.check_shard(topic, index)?;
        }

        match partition.log.producers().check_marker(&marker, raises_epoch) {
            MarkerCheck::Next => {}
            // The first marker may not be committed yet.
            MarkerCheck::Repeated => return Ok(log),
            MarkerCheck::Fenced { .. } => return Err(ErrorCode::INVALID_PRODUCER_EPOCH),
            MarkerCheck::CoordinatorFenced { .. } => {
                return Err(ErrorCode::TRANSACTION_COORDINATOR_FENCED);
            }
        }

        let foreign = begins.and_then(|begins| {
            let begins = begins.get(&log).copied();
            foreign_transactions::open_since(node, log, &marker, raises_epoch, begins)
        });
        if let Some(first) = foreign {
            node.step.warn(partition.line(format!(
                "{partition}: the transaction at offset {first} stays open. Its coordinator seems \
                 to end another one of that producer, because their logs are from different times. \
                 Read its records, and end it with `quipu txn abort` or `quipu txn commit`"
            )));
            return Ok(log);
        }

        // Only the index of aborted transactions is built from the headers of markers.
        let is_plain = marker.outcome == Outcome::Commit;
        let now = node.step.corrected_wall.unwrap_or(node.step.now.wall);
        let batch = match links.get(&log) {
            Some(link) => marker.build_linked(now, link),
            None if is_plain => marker.build(now),
            None => partition.log.marker(marker, now),
        };

        let end = node.replicas.append(node.metadata, node.step, log, batch).end;
        if let Some(topic) = shards {
            self.transaction_ended(topic, index, &marker, end);
        }

        Ok(log)
    }
}

fn parse(marker: &WritableTxnMarker) -> Marker {
    Marker {
        producer_id: ProducerId(marker.producer_id),
        producer_epoch: marker.producer_epoch,
        coordinator_epoch: marker.coordinator_epoch,
        outcome: if marker.transaction_result { Outcome::Commit } else { Outcome::Abort },
        ends: None,
    }
}
