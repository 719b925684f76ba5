//! The requests with which the topic is read, and their responses.

use quipu_protocol::record::{Batch, Record, Records};
use quipu_protocol::wire::Response;
use quipu_protocol::wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use quipu_protocol::wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};

use crate::topic::calls::{self, Failure};

/// The size limit of a response, and that of a batch after decompression.
const FETCH_BYTES: i32 = 1 << 20;
const BATCH_BYTES: usize = 64 << 20;

const READ_COMMITTED: i8 = 1;
pub(super) const LATEST: i64 = -1;
pub(super) const EARLIEST: i64 = -2;

pub(super) fn records_of(batch: &Batch) -> Result<Vec<Record>, String> {
    batch.check_crc().map_err(|error| error.to_string())?;

    Records::open(batch, BATCH_BYTES).and_then(Iterator::collect).map_err(|error| error.to_string())
}

pub(super) fn list_offset(name: String, timestamp: i64) -> ListOffsetsRequest {
    let partitions = vec![ListOffsetsPartition { timestamp, ..Default::default() }];

    ListOffsetsRequest {
        replica_id: -1,
        isolation_level: READ_COMMITTED,
        topics: vec![ListOffsetsTopic { name, partitions }],
        timeout_ms: calls::CALL_MS as i32,
    }
}

pub(super) fn listed_offset(response: &Response, doing: &str) -> Result<i64, Failure> {
    let Response::ListOffsets(listed) = response else { return Err(Failure::incomplete()) };
    let mut parts = listed.topics.iter().flat_map(|topic| &topic.partitions);
    let part = parts.next().ok_or_else(Failure::incomplete)?;

    calls::check(part.error_code, doing).map(|()| part.offset)
}

pub(super) fn fetch(topic: String, fetch_offset: i64) -> FetchRequest {
    let partition =
        FetchPartition { fetch_offset, partition_max_bytes: FETCH_BYTES, ..Default::default() };

    FetchRequest {
        max_bytes: FETCH_BYTES,
        isolation_level: READ_COMMITTED,
        topics: vec![FetchTopic { topic, partitions: vec![partition], ..Default::default() }],
        ..Default::default()
    }
}
