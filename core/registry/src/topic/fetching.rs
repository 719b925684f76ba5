//! The requests with which a topic is read, and their responses.

use bytes::Bytes;
use quipu_client::aborted::Aborted;
use quipu_protocol::ids::{Offset, ProducerId};
use quipu_protocol::record::batch::BatchHeader;
use quipu_protocol::record::{Batch, BatchError, Record, Records};
use quipu_protocol::wire::messages::fetch::{
    FetchPartition, FetchRequest, FetchTopic, PartitionData,
};
use quipu_protocol::wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use quipu_protocol::wire::{self, Response};

use crate::topic::calls::{self, Failure};

/// The size limit of a response, and that of a batch after decompression.
const FETCH_BYTES: i32 = 1 << 20;
const BATCH_BYTES: usize = 64 << 20;

const READ_COMMITTED: i8 = 1;
pub(super) const LATEST: i64 = -1;
pub(super) const EARLIEST: i64 = -2;

/// A batch in the response to a fetch.
pub(super) struct FetchedBatch {
    pub(super) header: BatchHeader,
    /// `None` for a marker, and in an aborted transaction.
    pub(super) committed: Option<Vec<Record>>,
}

/// Returns the only partition in the response to a fetch. Its own error code is not checked.
pub(super) fn fetched_part(response: Response, doing: &str) -> Result<PartitionData, Failure> {
    let Response::Fetch(fetched) = response else { return Err(Failure::incomplete()) };
    calls::check(fetched.error_code, doing)?;

    let mut parts = fetched.responses.into_iter().flat_map(|topic| topic.partitions);
    parts.next().ok_or_else(Failure::incomplete)
}

/// Returns the batches of a partition. An error says why the next one is damaged.
pub(super) fn batches_of(
    part: PartitionData,
) -> impl Iterator<Item = Result<FetchedBatch, String>> {
    let listed = part.aborted_transactions.into_iter().flatten();
    let mut aborted =
        Aborted::new(listed.map(|it| (ProducerId(it.producer_id), Offset(it.first_offset))));
    let mut bytes = match part.records {
        Some(wire::Records::Held(chunks)) => chunks.concat().into(),
        Some(wire::Records::OnDisk(_)) | None => Bytes::new(),
    };

    std::iter::from_fn(move || match Batch::take(&mut bytes) {
        Ok(batch) => Some(records_of(&batch).map(|records| {
            let header = *batch.header();
            let is_hidden = aborted.hides(&header, records.first());

            FetchedBatch { header, committed: (!is_hidden).then_some(records) }
        })),
        // Brokers may truncate the last batch of a response.
        Err(BatchError::Truncated) => None,
        Err(error) => Some(Err(error.to_string())),
    })
}

/// Returns the failure of a run that cannot go on at an offset.
pub(super) fn unreadable(doing: &str, offset: i64, why: &str) -> Failure {
    Failure::Passing(format!("cannot {doing} at offset {offset}: {why}"))
}

fn records_of(batch: &Batch) -> Result<Vec<Record>, String> {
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
