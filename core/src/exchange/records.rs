//! Responses whose records are still on disk.

use quipu_protocol::ids::LogRange;
use quipu_protocol::wire::messages::fetch::{AbortedTransaction, PartitionData};
use quipu_protocol::wire::{ErrorCode, Records, Response};
use quipu_storage::error::ReadError;
use quipu_storage::reader::Chunks;

/// Returns true if records of this response must still be read from disk.
pub fn is_on_disk(answer: &Response) -> bool {
    ranges(answer).next().is_some()
}

/// Returns the range that must still be read from disk, if there is exactly one.
pub fn one_on_disk(answer: &Response) -> Option<LogRange> {
    let mut ranges = ranges(answer);
    ranges.next().copied().filter(|_| ranges.next().is_none())
}

/// Returns the largest number of bytes that must be read, according to the limits in the request.
pub fn on_disk_bytes(answer: &Response) -> usize {
    ranges(answer).fold(0, |sum, range| sum.saturating_add(range.max_bytes))
}

/// Reads the records and adds them to the response. A partition that cannot be read gets an error;
/// the others are sent.
pub fn fill(answer: &mut Response, mut read: impl FnMut(LogRange) -> Result<Chunks, ReadError>) {
    fill_some(answer, |range| Some(read(range)));
}

/// Adds the records that were read earlier to the response. `held` returns `None` for a range that
/// stays on disk.
pub fn fill_held(answer: &mut Response, mut held: impl FnMut(LogRange) -> Option<Chunks>) {
    fill_some(answer, |range| held(range).map(Ok));
}

/// Does the same with results that may be errors.
pub fn fill_some(
    answer: &mut Response,
    mut read: impl FnMut(LogRange) -> Option<Result<Chunks, ReadError>>,
) {
    let Response::Fetch(fetch) = answer else { return };
    for partition in fetch.responses.iter_mut().flat_map(|topic| &mut topic.partitions) {
        if let Some(Records::OnDisk(range)) = partition.records
            && let Some(result) = read(range)
        {
            put(partition, result);
        }
    }
}

/// Returns true if a fetch response has records in memory already.
pub fn has_held(answer: &Response) -> bool {
    let Response::Fetch(fetch) = answer else { return false };
    let mut partitions = fetch.responses.iter().flat_map(|topic| &topic.partitions);

    partitions.any(|partition| partition.records.as_ref().is_some_and(|it| it.held_bytes() > 0))
}

fn put(partition: &mut PartitionData, read: Result<Chunks, ReadError>) {
    match read {
        Ok(chunks) => {
            partition.records = Some(Records::Held(chunks.bytes));
            // Only consumers with `read_committed` get the list.
            if let Some(aborted) = &mut partition.aborted_transactions {
                *aborted = chunks.aborted.into_iter().map(AbortedTransaction::from).collect();
            }
        }
        Err(error) => {
            partition.records = Some(Records::default());
            partition.high_watermark = -1;
            partition.last_stable_offset = -1;
            partition.log_start_offset = -1;
            partition.error_code = match error {
                // Retention or a deletion has removed the records meanwhile.
                ReadError::Gone(_) => ErrorCode::OFFSET_OUT_OF_RANGE,
                ReadError::Damaged(_) | ReadError::Io(_) | ReadError::Remote(_) => {
                    ErrorCode::KAFKA_STORAGE_ERROR
                }
            };
        }
    }
}

/// Returns the ranges that must still be read from disk.
pub fn ranges(answer: &Response) -> impl Iterator<Item = &LogRange> {
    let fetch = match answer {
        Response::Fetch(fetch) => Some(fetch),
        _ => None,
    };
    fetch
        .into_iter()
        .flat_map(|fetch| &fetch.responses)
        .flat_map(|topic| &topic.partitions)
        .filter_map(|partition| match &partition.records {
            Some(Records::OnDisk(range)) => Some(range),
            Some(Records::Held(_)) | None => None,
        })
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use quipu_protocol::ids::{LogId, Offset};
    use quipu_protocol::wire::messages::fetch::{FetchResponse, FetchableTopicResponse};

    use super::*;

    /// Simulates a disk on which only partition 0 can be read.
    fn first(range: LogRange, otherwise: fn(String) -> ReadError) -> Result<Chunks, ReadError> {
        match range.log.partition {
            0 => Ok(vec![Bytes::from_static(b"records")].into()),
            _ => Err(otherwise("it is not there".to_owned())),
        }
    }

    fn on_disk(index: i32) -> PartitionData {
        let log = LogId { partition: index, ..LogId::METADATA };
        let range =
            LogRange { log, from: Offset(3), below: Offset(9), max_bytes: 100, at_least_one: true };
        PartitionData {
            partition_index: index,
            high_watermark: 9,
            last_stable_offset: 9,
            log_start_offset: 1,
            records: Some(Records::OnDisk(range)),
            ..Default::default()
        }
    }

    #[test]
    fn a_partition_that_cannot_be_read_has_an_error_that_fetch_knows_and_no_marks_and_others_go_out()
     {
        for (error, code) in [
            (ReadError::Gone as fn(String) -> ReadError, ErrorCode::OFFSET_OUT_OF_RANGE),
            (ReadError::Damaged, ErrorCode::KAFKA_STORAGE_ERROR),
        ] {
            let topic = FetchableTopicResponse {
                partitions: vec![on_disk(0), on_disk(1)],
                ..Default::default()
            };
            let mut answer =
                Response::from(FetchResponse { responses: vec![topic], ..Default::default() });

            fill(&mut answer, |range| first(range, error));
            assert!(!is_on_disk(&answer));
            let Response::Fetch(fetch) = answer else { panic!("another answer") };

            let marks =
                |p: &PartitionData| (p.high_watermark, p.last_stable_offset, p.log_start_offset);
            let [good, bad] = &fetch.responses[0].partitions[..] else { panic!("two partitions") };

            assert_eq!((good.error_code, marks(good)), (ErrorCode::NONE, (9, 9, 1)));
            assert_eq!(good.records.as_ref().map(Records::held_bytes), Some(7));
            assert_eq!((bad.error_code, marks(bad)), (code, (-1, -1, -1)));
            assert_eq!(bad.records, Some(Records::default()), "empty, and not null");
        }
    }
}
