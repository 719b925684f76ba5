//! The requests of one transaction with one batch for each topic, and their responses.

use quipu_client::Target;
use quipu_protocol::ids::ProducerId;
use quipu_protocol::record::BatchBuilder;
use quipu_protocol::wire::messages::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnTopic,
};
use quipu_protocol::wire::messages::end_txn::EndTxnRequest;
use quipu_protocol::wire::messages::init_producer_id::InitProducerIdRequest;
use quipu_protocol::wire::messages::produce::{
    PartitionProduceData, ProduceRequest, TopicProduceData,
};
use quipu_protocol::wire::{ErrorCode, Response};

use crate::error::ApiError;
use crate::records::NewRecord;
use crate::topic::calls::{self, Called, Failure, Step, Topic};
use crate::topic::reader::Producer;

/// The time after which the coordinator aborts the transaction of an instance that has died.
const TIMEOUT_MS: i32 = 10_000;

/// Returns the transactional id that all instances of a topic share.
fn transactional_id(step: &Step<'_>) -> String {
    format!("quipu-schema-registry-{}", step.settings.topic)
}

fn coordinator(step: &Step<'_>) -> Target {
    Target::Transactions(transactional_id(step))
}

fn using_id(step: &Step<'_>) -> String {
    format!("use the transactional id {}", transactional_id(step))
}

/// Asks for a new epoch. That aborts any open transaction, and fences its instance.
pub(super) fn fence(step: &mut Step<'_>) -> u64 {
    let request = InitProducerIdRequest {
        transactional_id: Some(transactional_id(step)),
        transaction_timeout_ms: TIMEOUT_MS,
        ..Default::default()
    };

    step.call(coordinator(step), request)
}

pub(super) fn fenced(step: &Step<'_>, called: Called) -> Result<Producer, Failure> {
    let doing = using_id(step);
    let Response::InitProducerId(response) = calls::response(called, &doing)? else {
        return Err(Failure::incomplete());
    };

    calls::check(response.error_code, &doing)?;
    Ok((response.producer_id, response.producer_epoch))
}

pub(super) fn begin(step: &mut Step<'_>, producer: Producer, topics: &[Topic]) -> u64 {
    let added =
        |topic: &Topic| AddPartitionsToTxnTopic { name: step.name(*topic), partitions: vec![0] };
    let request = AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: transactional_id(step),
        v3_and_below_producer_id: producer.0,
        v3_and_below_producer_epoch: producer.1,
        v3_and_below_topics: topics.iter().map(added).collect(),
        ..Default::default()
    };

    step.call(coordinator(step), request)
}

/// Returns the result for one topic. It passes if it was left out for another topic's error.
pub(super) fn begun(step: &Step<'_>, topic: Topic, called: Called) -> Result<(), Failure> {
    let name = step.name(topic);
    let doing = format!("write to topic {name}");
    let Response::AddPartitionsToTxn(response) = calls::response(called, &doing)? else {
        return Err(Failure::incomplete());
    };

    let topics = response.results_by_topic_v3_and_below.iter().filter(|it| it.name == name);
    let result = topics.flat_map(|topic| &topic.results_by_partition).next();
    match result.ok_or_else(Failure::incomplete)?.partition_error_code {
        ErrorCode::OPERATION_NOT_ATTEMPTED => Ok(()),
        code => calls::check(code, &doing),
    }
}

pub(super) fn produce(
    step: &mut Step<'_>,
    producer: Producer,
    topic: Topic,
    records: &[NewRecord],
) -> u64 {
    let mut batch =
        BatchBuilder::new().producer(ProducerId(producer.0), producer.1, 0).transactional();
    records.iter().for_each(|(key, value)| batch.push(step.now.wall, Some(key), value.as_deref()));

    let data = TopicProduceData {
        name: step.name(topic),
        partition_data: vec![PartitionProduceData {
            index: 0,
            records: Some(batch.build().to_bytes()),
        }],
        ..Default::default()
    };
    let request = ProduceRequest {
        transactional_id: Some(transactional_id(step)),
        acks: -1,
        timeout_ms: calls::CALL_MS as i32,
        topic_data: vec![data],
    };

    step.call(step.leader(topic), request)
}

/// Returns the offset of the batch.
pub(super) fn produced(step: &Step<'_>, topic: Topic, called: Called) -> Result<i64, Failure> {
    let topic = step.name(topic);
    let doing = format!("write to topic {topic}");
    let Response::Produce(response) = calls::response(called, &doing)? else {
        return Err(Failure::incomplete());
    };

    let mut results = response.responses.iter().flat_map(|topic| &topic.partition_responses);
    let result = results.next().ok_or_else(Failure::incomplete)?;
    if result.error_code == ErrorCode::MESSAGE_TOO_LARGE {
        let why = format!("The schema is larger than max.message.bytes of topic {topic}");
        return Err(Failure::Final(ApiError::new(42209, why)));
    }

    calls::check(result.error_code, &doing).map(|()| result.base_offset)
}

pub(super) fn commit(step: &mut Step<'_>, producer: Producer) -> u64 {
    end(step, producer, true)
}

/// Aborts a transaction. Nobody waits for that: the next epoch or the timeout does the same.
pub(super) fn abort(step: &mut Step<'_>, producer: Producer) {
    end(step, producer, false);
}

fn end(step: &mut Step<'_>, producer: Producer, committed: bool) -> u64 {
    let request = EndTxnRequest {
        transactional_id: transactional_id(step),
        producer_id: producer.0,
        producer_epoch: producer.1,
        committed,
    };

    step.call(coordinator(step), request)
}

pub(super) fn committed(step: &Step<'_>, called: Called) -> Result<(), Failure> {
    let doing = using_id(step);

    match calls::response(called, &doing)? {
        Response::EndTxn(response) => calls::check(response.error_code, &doing),
        _ => Err(Failure::incomplete()),
    }
}
