//! Finds a record of a batch by its timestamp, for ListOffsets.

use crate::ids::Offset;
use crate::record::batch::Batch;
use crate::record::iter::{RecordError, TIMESTAMP_OVERFLOW};
use crate::record::stream::Stream;
use crate::time::Timestamp;

/// Returns the first record at offset `from` or later whose timestamp is `target` or later, with
/// its timestamp (Kafka: `FileRecords.searchForTimestamp`). The batch comes from our own disk and
/// was checked when it was appended, so it is decompressed without a limit.
pub fn first_at_or_after(
    batch: &Batch,
    target: Timestamp,
    from: Offset,
) -> Result<Option<(Offset, Timestamp)>, RecordError> {
    if batch.header().max_timestamp < target || batch.header().last_offset() < from {
        return Ok(None);
    }
    find(batch, |offset, timestamp| timestamp >= target && offset >= from)
}

/// Returns the first record that has the largest timestamp of the batch, according to the header
/// (Kafka: `DefaultRecordBatch.offsetOfMaxTimestamp`). With LogAppendTime all records have it.
/// Returns `None` if the batch has no timestamps, or if compaction has removed the
/// record.
pub fn of_max_timestamp(batch: &Batch) -> Result<Option<(Offset, Timestamp)>, RecordError> {
    let header = batch.header();
    let max = header.max_timestamp;
    if max.0 < 0 || header.count == 0 {
        return Ok(None);
    }

    find(batch, |_, timestamp| timestamp == max)
}

/// Like [`of_max_timestamp`], but considers only records from offset `from` on. For a batch that
/// contains the log start offset.
pub fn of_max_timestamp_from(
    batch: &Batch,
    from: Offset,
) -> Result<Option<(Offset, Timestamp)>, RecordError> {
    let mut best: Option<(Offset, Timestamp)> = None;
    find(batch, |offset, timestamp| {
        if offset >= from && timestamp > best.map_or(Timestamp(-1), |(_, time)| time) {
            best = Some((offset, timestamp));
        }
        false
    })?;

    Ok(best)
}

/// Returns true if a batch has a record at offset `from` or later. Its records are read only if its
/// header does not say.
pub fn has_record_from(batch: &Batch, from: Offset) -> Result<bool, RecordError> {
    let header = batch.header();
    if header.count == 0 || header.last_offset() < from {
        return Ok(false);
    }
    if header.base_offset + i64::from(header.count) > from {
        return Ok(true);
    }

    Ok(find(batch, |offset, _| offset >= from)?.is_some())
}

fn find(
    batch: &Batch,
    mut wanted: impl FnMut(Offset, Timestamp) -> bool,
) -> Result<Option<(Offset, Timestamp)>, RecordError> {
    let header = batch.header();
    let body = batch.body();
    for (index, record) in (0..).zip(Stream::open(batch, &body, usize::MAX)?) {
        let record = record?;
        let overflow = RecordError::Malformed { record: index, what: TIMESTAMP_OVERFLOW };
        let timestamp = header.timestamp_of(record.timestamp_delta).ok_or(overflow)?;
        let offset = header.base_offset + i64::from(record.offset_delta);
        if wanted(offset, timestamp) {
            return Ok(Some((offset, timestamp)));
        }
    }

    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::LeaderEpoch;
    use crate::record::batch::Codec;
    use crate::record::build::BatchBuilder;

    fn batch(codec: Codec, timestamps: &[i64]) -> Batch {
        let mut builder = BatchBuilder::new().compression(codec, None);
        timestamps.iter().for_each(|t| builder.push(Timestamp(*t), None, Some(b"v")));
        let mut batch = builder.build();
        batch.stamp(Offset(100), LeaderEpoch(0));
        batch
    }

    fn first(batch: &Batch, target: i64, from: i64) -> Option<(i64, i64)> {
        first_at_or_after(batch, Timestamp(target), Offset(from)).unwrap().map(|(o, t)| (o.0, t.0))
    }

    #[test]
    fn the_first_record_at_or_after_a_time_is_found_even_where_times_are_out_of_order() {
        for codec in [Codec::None, Codec::Lz4] {
            let b = batch(codec, &[10, 50, 20, 30]);
            assert_eq!(first(&b, 0, 0), Some((100, 10)));
            assert_eq!(first(&b, 11, 0), Some((101, 50)));
            assert_eq!(first(&b, 51, 0), None);
        }
    }

    #[test]
    fn records_before_the_start_of_the_log_are_passed_over() {
        let b = batch(Codec::None, &[10, 50, 20, 30]);
        assert_eq!(first(&b, 15, 102), Some((102, 20)));
        assert_eq!(first(&b, 15, 104), None);
    }

    #[test]
    fn the_first_of_the_records_with_the_largest_time_is_found() {
        let b = batch(Codec::None, &[10, 50, 50, 30]);
        assert_eq!(of_max_timestamp(&b).unwrap(), Some((Offset(101), Timestamp(50))));
        assert_eq!(of_max_timestamp(&batch(Codec::None, &[-1])).unwrap(), None);

        let from =
            |offset| of_max_timestamp_from(&b, Offset(offset)).unwrap().map(|(o, t)| (o.0, t.0));
        assert_eq!(
            [100, 102, 103, 104].map(from),
            [Some((101, 50)), Some((102, 50)), Some((103, 30)), None]
        );
    }

    #[test]
    fn with_log_append_time_every_record_has_the_brokers_time() {
        let b = batch(Codec::None, &[10, 50]);
        let mut header = *b.header();
        header.set_log_append_time(Timestamp(1000));
        let b = b.with_header(header);
        assert_eq!(first(&b, 900, 0), Some((100, 1000)));
        assert_eq!(first(&b, 900, 101), Some((101, 1000)));
        assert_eq!(of_max_timestamp(&b).unwrap(), Some((Offset(100), Timestamp(1000))));
        assert_eq!(
            of_max_timestamp_from(&b, Offset(101)).unwrap(),
            Some((Offset(101), Timestamp(1000)))
        );
    }
}
