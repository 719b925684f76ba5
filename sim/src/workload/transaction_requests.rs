//! Builds the requests of a transaction by hand, and reads their responses.

use bytes::Bytes;
use quipu_client::TopicPartition;
use quipu_protocol::ids::ProducerId;
use quipu_protocol::wire::messages::add_offsets_to_txn::AddOffsetsToTxnRequest;
use quipu_protocol::wire::messages::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use quipu_protocol::wire::messages::end_txn::EndTxnRequest;
use quipu_protocol::wire::messages::find_coordinator::FindCoordinatorRequest;
use quipu_protocol::wire::messages::init_producer_id::InitProducerIdRequest;
use quipu_protocol::wire::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use quipu_protocol::wire::messages::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use quipu_protocol::wire::{ErrorCode, Request, Response};

use super::produce_by_hand;

/// A producer id and epoch.
type Identity = (ProducerId, i16);

/// Returns a request for the coordinator of a transactional id.
pub(crate) fn find_coordinator(id: &str) -> Request {
    FindCoordinatorRequest { key_type: 1, coordinator_keys: vec![id.into()], ..Default::default() }
        .into()
}

/// Returns a request for the producer id and epoch of a transactional id.
pub(crate) fn identify(id: &str, timeout_ms: i32) -> Request {
    let transactional_id = Some(id.to_owned());
    let nobody =
        InitProducerIdRequest { producer_id: -1, producer_epoch: -1, ..Default::default() };
    InitProducerIdRequest { transactional_id, transaction_timeout_ms: timeout_ms, ..nobody }.into()
}

/// Returns a request for the committed offset of a group in partition 0. It waits for pending
/// transactions.
pub(crate) fn position(group: &str, topic: &str) -> Request {
    let partition_indexes = vec![0];
    let topics = vec![OffsetFetchRequestTopics {
        name: topic.into(),
        partition_indexes,
        ..Default::default()
    }];
    let group = OffsetFetchRequestGroup {
        group_id: group.into(),
        topics: Some(topics),
        ..Default::default()
    };
    OffsetFetchRequest { groups: vec![group], require_stable: true, ..Default::default() }.into()
}

/// Returns a request that adds partitions of a topic to a transaction.
pub(crate) fn add_partitions(
    id: &str,
    identity: Identity,
    topic: &str,
    partitions: Vec<i32>,
) -> Request {
    let transaction = AddPartitionsToTxnTransaction {
        transactional_id: id.into(),
        producer_id: identity.0.0,
        producer_epoch: identity.1,
        verify_only: false,
        topics: vec![AddPartitionsToTxnTopic { name: topic.into(), partitions }],
    };
    AddPartitionsToTxnRequest { transactions: vec![transaction], ..Default::default() }.into()
}

/// Returns a produce request for one partition, as a part of a transaction.
pub(crate) fn produce(id: &str, partition: &TopicPartition, records: Bytes) -> Request {
    let mut request = produce_by_hand::produce(partition, records);
    if let Request::Produce(produce) = &mut request {
        produce.transactional_id = Some(id.to_owned());
    }
    request
}

/// Returns a request that adds a group to a transaction. The group has the name of the
/// transactional id.
pub(crate) fn add_group(id: &str, identity: Identity) -> Request {
    AddOffsetsToTxnRequest {
        transactional_id: id.into(),
        producer_id: identity.0.0,
        producer_epoch: identity.1,
        group_id: id.into(),
    }
    .into()
}

/// Returns a request that commits the offset of that group in partition 0, as a part of the
/// transaction.
pub(crate) fn commit_offset(
    id: &str,
    identity: Identity,
    topic: &str,
    committed_offset: i64,
) -> Request {
    let partition = TxnOffsetCommitRequestPartition { committed_offset, ..Default::default() };
    TxnOffsetCommitRequest {
        transactional_id: id.into(),
        group_id: id.into(),
        producer_id: identity.0.0,
        producer_epoch: identity.1,
        topics: vec![TxnOffsetCommitRequestTopic {
            name: topic.into(),
            partitions: vec![partition],
            ..Default::default()
        }],
        ..Default::default()
    }
    .into()
}

/// Returns a request that commits or aborts a transaction.
pub(crate) fn end(id: &str, identity: Identity, committed: bool) -> Request {
    let transactional_id = id.to_owned();
    EndTxnRequest {
        transactional_id,
        producer_id: identity.0.0,
        producer_epoch: identity.1,
        committed,
    }
    .into()
}

/// Returns the first error in a response to one of these requests.
pub(crate) fn code(response: &Response) -> ErrorCode {
    let codes: Vec<ErrorCode> = match response {
        Response::InitProducerId(r) => vec![r.error_code],
        Response::OffsetFetch(r) => {
            let partitions = r.groups.iter().flat_map(|g| &g.topics).flat_map(|t| &t.partitions);
            r.groups.iter().map(|g| g.error_code).chain(partitions.map(|p| p.error_code)).collect()
        }
        Response::AddPartitionsToTxn(r) => {
            let topics = r.results_by_transaction.iter().flat_map(|t| &t.topic_results);
            let partitions =
                topics.flat_map(|t| &t.results_by_partition).map(|p| p.partition_error_code);
            [r.error_code].into_iter().chain(partitions).collect()
        }
        Response::Produce(r) => {
            r.responses.iter().flat_map(|t| &t.partition_responses).map(|p| p.error_code).collect()
        }
        Response::AddOffsetsToTxn(r) => vec![r.error_code],
        Response::TxnOffsetCommit(r) => {
            r.topics.iter().flat_map(|t| &t.partitions).map(|p| p.error_code).collect()
        }
        Response::EndTxn(r) => vec![r.error_code],
        other => panic!("no request of a transaction has the response {other:?}"),
    };
    codes.into_iter().find(|code| *code != ErrorCode::NONE).unwrap_or(ErrorCode::NONE)
}

/// Returns the producer id and epoch in a response without an error.
pub(crate) fn identity(response: &Response) -> Identity {
    let Response::InitProducerId(r) = response else { panic!("not a producer id: {response:?}") };
    (ProducerId(r.producer_id), r.producer_epoch)
}

/// Returns the producer id and epoch for the next transaction, if the response to the end of one
/// names them (KIP-890).
pub(crate) fn next_identity(response: &Response) -> Option<Identity> {
    let Response::EndTxn(r) = response else {
        panic!("not the end of a transaction: {response:?}")
    };
    (r.producer_id >= 0).then_some((ProducerId(r.producer_id), r.producer_epoch))
}

/// Returns the committed offset in a response without an error, or -1.
pub(crate) fn committed_offset(response: &Response) -> i64 {
    let Response::OffsetFetch(r) = response else { panic!("not an offset: {response:?}") };
    let mut partitions = r.groups.iter().flat_map(|g| &g.topics).flat_map(|t| &t.partitions);
    partitions.next().map_or(-1, |partition| partition.committed_offset)
}

/// Returns the offset of the first record in a response without an error, or -1.
pub(crate) fn base_offset(response: &Response) -> i64 {
    let Response::Produce(r) = response else { panic!("not an offset: {response:?}") };
    r.responses
        .iter()
        .flat_map(|t| &t.partition_responses)
        .next()
        .map_or(-1, |partition| partition.base_offset)
}
