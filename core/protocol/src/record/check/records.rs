//! Validates the records of a batch, and rewrites the batch if it cannot be stored as it was sent.

use super::timestamp_bounds::{in_bounds, out_of_bounds};
use super::{Refused, RefusedKind, TimestampType, TopicRules};
use crate::record::batch::{Batch, BatchHeader, Codec, HEADER_BYTES};
use crate::record::compress::{CompressionError, Compressor, Full};
use crate::record::iter::{RecordError, TIMESTAMP_OVERFLOW};
use crate::record::stream::Stream;
use crate::time::Timestamp;

/// The maximum number of record errors in a response. A batch may have millions of records.
const MAX_RECORD_ERRORS: usize = 100;

/// What reading the records of a batch has found.
pub(super) struct Seen {
    /// Their largest timestamp, or -1 if they have none.
    pub(super) max_timestamp: Timestamp,
    /// True if their offset deltas are 0, 1, 2 and so on.
    pub(super) consecutive: bool,
    /// Their size in bytes before compression, with these offset deltas.
    pub(super) bytes: usize,
}

/// Checks all records without reading keys and values (Kafka: `LogValidator.validateRecord`).
pub(super) fn examine(
    records: Result<Stream<'_>, RecordError>,
    header: &BatchHeader,
    rules: &TopicRules,
    now: Timestamp,
) -> Result<Seen, Refused> {
    let mut seen = Seen { max_timestamp: Timestamp(-1), consecutive: true, bytes: 0 };
    let mut faults = Faults::default();
    let mut records = records.map_err(unreadable)?;

    // `zip` is not always inlined, and a call for each record costs a tenth of the check.
    for index in 0.. {
        let Some(record) = records.next() else { break };
        let record = record.map_err(unreadable)?;
        let timestamp = header.timestamp_of(record.timestamp_delta).ok_or_else(|| {
            unreadable(RecordError::Malformed { record: index, what: TIMESTAMP_OVERFLOW })
        })?;
        seen.consecutive &= record.offset_delta == index;
        seen.bytes += record.size_at(index);
        seen.max_timestamp = seen.max_timestamp.max(timestamp);
        faults.validate(index, record.has_key, timestamp, rules, now);
    }

    faults.verdict().map_or(Ok(seen), Err)
}

/// Checks the size of each record of a compressed batch.
pub(super) fn check_record_sizes(records: Stream<'_>, limit: usize) -> Result<(), Refused> {
    for (record, index) in records.zip(0..) {
        let bytes = record.map_err(unreadable)?.length_at(index);

        if bytes > limit {
            let message = format!(
                "record {index} of the batch has {bytes} bytes once it is decompressed; \
                 max.decompressed.message.bytes of the topic allows {limit}"
            );
            return Err(Refused::batch(RefusedKind::InvalidRecord, message));
        }
    }

    Ok(())
}

pub(super) fn unreadable(error: RecordError) -> Refused {
    let kind = match &error {
        RecordError::Compression(CompressionError::TooLarge { .. }) => RefusedKind::MessageTooLarge,
        RecordError::UnknownCodec => RefusedKind::UnsupportedCompressionType,
        _ => RefusedKind::InvalidRecord,
    };
    Refused::batch(kind, error.to_string())
}

/// The invalid records so far.
#[derive(Default)]
struct Faults {
    count: usize,
    timestamps: bool,
    first: Vec<(i32, Option<String>)>,
}

impl Faults {
    #[inline]
    fn validate(
        &mut self,
        index: i32,
        has_key: bool,
        timestamp: Timestamp,
        rules: &TopicRules,
        now: Timestamp,
    ) {
        if rules.compacted && !has_key {
            self.add(index, || "a compacted topic takes no record without a key".to_owned());
        } else if rules.timestamp_type == TimestampType::CreateTime
            && !in_bounds(timestamp, rules, now)
        {
            self.timestamps = true;
            self.add(index, || out_of_bounds(timestamp, rules, now));
        }
    }

    #[cold]
    fn add(&mut self, index: i32, message: impl FnOnce() -> String) {
        self.count += 1;
        if self.first.len() < MAX_RECORD_ERRORS {
            self.first.push((index, Some(message())));
        }
    }

    fn verdict(self) -> Option<Refused> {
        let (index, why) = self.first.first()?;
        let why = why.as_deref().unwrap_or_default();
        let message = format!(
            "{} of the batch's records are refused, the first of them record {index}: {why}",
            self.count
        );
        let kind = if self.timestamps {
            RefusedKind::InvalidTimestamp
        } else {
            RefusedKind::InvalidRecord
        };

        Some(Refused { kind, message, record_errors: self.first })
    }
}

/// Writes the records again, numbered from 0 without gaps and compressed with `codec`. Producer,
/// sequence, timestamps, keys, values and headers stay the same. `bytes` is the size of the records
/// before compression.
pub(super) fn rebuild(
    records: Stream<'_>,
    header: BatchHeader,
    bytes: usize,
    codec: Codec,
    level: Option<i32>,
    rules: &TopicRules,
) -> Result<Batch, Refused> {
    let most = rules.max_message_bytes.saturating_sub(HEADER_BYTES);
    let mut out = Compressor::new(codec, level, bytes, most);
    let body = records.copy(&mut out).and_then(|()| out.finish()).map_err(|Full| {
        let message = format!(
            "the record batch has more than {most} bytes once it is stored with \
             compression.type={codec}; max.message.bytes of the topic allows {}",
            rules.max_message_bytes
        );
        Refused::batch(RefusedKind::MessageTooLarge, message)
    })?;

    let mut header = BatchHeader { last_offset_delta: header.count - 1, ..header };
    header.set_codec(codec);
    Ok(Batch::assemble(header, &body))
}
