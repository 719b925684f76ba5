//! Builds produce and InitProducerId requests by hand, for workloads that send what the real client
//! never would.

use bytes::Bytes;
use quipu_client::{NewRecord, TopicPartition};
use quipu_protocol::ids::ProducerId;
use quipu_protocol::record::BatchBuilder;
use quipu_protocol::wire::messages::init_producer_id::{
    InitProducerIdRequest, InitProducerIdResponse,
};
use quipu_protocol::wire::messages::produce::{
    PartitionProduceData, ProduceRequest, TopicProduceData,
};
use quipu_protocol::wire::{ErrorCode, Request};

/// Returns a request for a producer id.
pub fn identity() -> Request {
    // The default is an empty string, not null.
    let transactional_id = None;
    InitProducerIdRequest {
        transactional_id,
        transaction_timeout_ms: i32::MAX,
        ..Default::default()
    }
    .into()
}

/// Returns the producer id and epoch from a response, or the broker's error. Panics if the broker
/// calls the request invalid, because that is a mistake in this file.
pub fn identified(response: &InitProducerIdResponse) -> Result<(ProducerId, i16), String> {
    match response.error_code {
        ErrorCode::NONE => Ok((ProducerId(response.producer_id), response.producer_epoch)),
        ErrorCode::INVALID_REQUEST => {
            panic!("a question for a producer id that no broker understands")
        }
        other => Err(format!("no producer id: {other}")),
    }
}

/// Adds a record of the history to a batch.
pub fn push(batch: &mut BatchBuilder, record: &NewRecord) {
    let headers: Vec<(&[u8], Option<&[u8]>)> =
        record.headers.iter().map(|h| (h.key.as_ref(), h.value.as_deref())).collect();
    let timestamp = record.timestamp.expect("every record of a history has a timestamp");
    batch.push_with_headers(timestamp, record.key.as_deref(), record.value.as_deref(), &headers);
}

/// Returns a produce request for one partition with acks=all.
pub fn produce(partition: &TopicPartition, records: Bytes) -> Request {
    let partition_data =
        vec![PartitionProduceData { index: partition.partition, records: Some(records) }];
    let topic_data = vec![TopicProduceData {
        name: partition.topic.to_string(),
        partition_data,
        ..Default::default()
    }];
    ProduceRequest { acks: -1, timeout_ms: 5_000, topic_data, ..Default::default() }.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "no broker understands")]
    fn wrong_hand_written_request_is_detected() {
        let error_code = ErrorCode::INVALID_REQUEST;
        let _ = identified(&InitProducerIdResponse { error_code, ..Default::default() });
    }
}
