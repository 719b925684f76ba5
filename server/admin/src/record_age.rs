//! Checks that the records which a lookup by time has passed over are really older than that time.
//!
//! A lookup also passes over records without a timestamp, or with one in seconds, however new they are.
//! Records lie in the order of their appends, so the last one of a range vouches for all before it.

use std::ops::Range;

use quipu_client::{Isolation, TopicPartition};
use quipu_protocol::wire::messages::metadata::MetadataResponseTopic;

use crate::connection::Connection;
use crate::error::{AdminError, Missing};
use crate::records::{self, OpenBatch, Position};

/// The lowest timestamp that is taken for milliseconds: March 1973. In seconds, it is the year 5138.
const FIRST_TIME_MS: i64 = 100_000_000_000;
/// The size limit of a fetch.
const FETCH_BYTES: i32 = 256 << 10;

/// Fails unless the last record among these offsets has a timestamp that can be compared with a time.
pub(crate) async fn check_older(
    cluster: &Connection,
    topic: &MetadataResponseTopic,
    partition: i32,
    offsets: Range<i64>,
    time_ms: i64,
) -> Result<(), AdminError> {
    let leader = topic.partitions.iter().find(|it| it.partition_index == partition);
    let leader = leader.map_or(-1, |it| it.leader_id);
    let partition = TopicPartition::new(topic.name.as_deref().unwrap_or_default(), partition);

    // A user who names so early a time counts as the records do.
    let lowest = if time_ms < FIRST_TIME_MS { 0 } else { FIRST_TIME_MS };

    // Compaction may have removed the last records, so ever longer ranges are read.
    let mut end = offsets.end;
    while end > offsets.start {
        let start = offsets.start.max(end - (offsets.end - end).max(1));

        match last_record(cluster, leader, &partition, start..end).await? {
            Some((_, timestamp)) if timestamp >= lowest => break,
            Some((offset, timestamp)) => {
                return Err(AdminError::UnknownAge { partition, offset, timestamp });
            }
            None => end = start,
        }
    }
    Ok(())
}

/// Returns the offset and the timestamp of the last record among these offsets.
async fn last_record(
    cluster: &Connection,
    leader: i32,
    of: &TopicPartition,
    mut offsets: Range<i64>,
) -> Result<Option<(i64, i64)>, AdminError> {
    let mut last = None;

    while !offsets.is_empty() {
        let asked = offsets.start;
        let position = Position { partition: of.partition, offset: asked, max_bytes: FETCH_BYTES };
        let mut fetched =
            records::fetch(cluster, leader, &of.topic, &[position], Isolation::ReadUncommitted)
                .await?;
        let batches = fetched.remove(&of.partition);
        let batches =
            batches.ok_or_else(|| AdminError::Incomplete(Missing::Partition(of.clone())))?;
        let batches =
            batches.map_err(|cause| AdminError::AgeUnread { partition: of.clone(), cause })?;

        for batch in batches.flatten() {
            offsets.start = batch.header.next_offset().0;
            last = last_below(batch, offsets.end).or(last);
        }
        if offsets.start <= asked {
            return Err(AdminError::Incomplete(Missing::Partition(of.clone())));
        }
    }
    Ok(last)
}

/// Returns the same of a batch. Its header is enough if all of it lies below `end`.
fn last_below(batch: OpenBatch, end: i64) -> Option<(i64, i64)> {
    let header = batch.header;

    match batch.records {
        _ if header.count == 0 || header.base_offset.0 >= end => None,
        Ok(records) if header.next_offset().0 > end => {
            let below = records.map_while(Result::ok).take_while(|record| record.offset.0 < end);
            below.last().map(|record| (record.offset.0, record.timestamp.0))
        }
        _ => Some((header.last_offset().0.min(end - 1), header.max_timestamp.0)),
    }
}
