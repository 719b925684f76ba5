//! The requests of a transactional producer, built by hand.

use quipu_protocol::ids::ProducerId;
use quipu_protocol::record::{Batch, BatchBuilder};
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::messages::add_offsets_to_txn::AddOffsetsToTxnRequest;
use quipu_protocol::wire::messages::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnTopic,
};
use quipu_protocol::wire::messages::end_txn::EndTxnRequest;
use quipu_protocol::wire::messages::find_coordinator::FindCoordinatorRequest;
use quipu_protocol::wire::messages::init_producer_id::InitProducerIdRequest;
use quipu_protocol::wire::messages::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use quipu_protocol::wire::{ErrorCode, Response};
use quipu_step::interface::{Produce, ProduceTopic, Request};

/// A producer id with its epoch.
pub(super) type Identity = (i64, i16);

pub(super) fn find(id: &str) -> FindCoordinatorRequest {
    FindCoordinatorRequest { key_type: 1, coordinator_keys: vec![id.into()], ..Default::default() }
}

pub(super) fn init(id: &str) -> InitProducerIdRequest {
    InitProducerIdRequest {
        transactional_id: Some(id.into()),
        transaction_timeout_ms: 60_000,
        producer_id: -1,
        producer_epoch: -1,
    }
}

/// Adds partition 0 of a topic, in version 3, which clients use.
pub(super) fn add(id: &str, by: Identity, topic: &str) -> AddPartitionsToTxnRequest {
    AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: id.into(),
        v3_and_below_producer_id: by.0,
        v3_and_below_producer_epoch: by.1,
        v3_and_below_topics: vec![AddPartitionsToTxnTopic {
            name: topic.into(),
            partitions: vec![0],
        }],
        ..Default::default()
    }
}

pub(super) fn end(id: &str, by: Identity, committed: bool) -> EndTxnRequest {
    EndTxnRequest {
        transactional_id: id.into(),
        producer_id: by.0,
        producer_epoch: by.1,
        committed,
    }
}

pub(super) fn add_offsets(id: &str, by: Identity, group: &str) -> AddOffsetsToTxnRequest {
    AddOffsetsToTxnRequest {
        transactional_id: id.into(),
        producer_id: by.0,
        producer_epoch: by.1,
        group_id: group.into(),
    }
}

/// Commits an offset of partition 0 of the topic t.
pub(super) fn commit_offset(
    id: &str,
    by: Identity,
    group: &str,
    offset: i64,
) -> TxnOffsetCommitRequest {
    let partition =
        TxnOffsetCommitRequestPartition { committed_offset: offset, ..Default::default() };
    TxnOffsetCommitRequest {
        transactional_id: id.into(),
        group_id: group.into(),
        producer_id: by.0,
        producer_epoch: by.1,
        topics: vec![TxnOffsetCommitRequestTopic {
            name: "t".into(),
            partitions: vec![partition],
            ..Default::default()
        }],
        ..Default::default()
    }
}

pub(super) fn batch(by: Identity, sequence: i32, value: &str) -> Batch {
    let mut builder =
        BatchBuilder::new().producer(ProducerId(by.0), by.1, sequence).transactional();
    builder.push(Timestamp(1_700_000_000_000), None, Some(value.as_bytes()));
    builder.build()
}

/// Produces a batch to partition 0 of the topic t.
pub(super) fn produce(id: &str, batch: Batch) -> Request {
    let topics =
        vec![ProduceTopic { name: "t".into(), id: None, partitions: vec![(0, Ok(batch))] }];
    let transactional_id = Some(id.into());
    Request::Produce(Produce {
        transactional_id,
        acks: -1,
        timeout_ms: 1_000,
        frame_bytes: 0,
        topics,
    })
}

/// Returns the producer in a response to InitProducerId, or the error.
pub(super) fn identity(response: Response) -> Result<Identity, ErrorCode> {
    let Response::InitProducerId(r) = response else { panic!("{response:?}") };
    if r.error_code == ErrorCode::NONE {
        Ok((r.producer_id, r.producer_epoch))
    } else {
        Err(r.error_code)
    }
}

/// Returns the error of the first part of a response.
pub(super) fn error(response: Response) -> ErrorCode {
    match response {
        Response::Produce(r) => r.responses[0].partition_responses[0].error_code,
        Response::AddPartitionsToTxn(r) => {
            r.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
        }
        Response::AddOffsetsToTxn(r) => r.error_code,
        Response::TxnOffsetCommit(r) => r.topics[0].partitions[0].error_code,
        Response::EndTxn(r) => r.error_code,
        other => panic!("{other:?}"),
    }
}
