//! Validates the header of a batch, before its records are read.

use bytes::Bytes;

use super::{CheckContext, Refused, RefusedKind, TimestampType, TopicRules};
use crate::record::batch::{Batch, BatchError, BatchHeader, Codec};

use crate::record::check::max_message_bytes::check_size;
use RefusedKind::{
    CorruptMessage, InvalidRecord, InvalidTimestamp, Transactional, UnsupportedCompressionType,
};

/// Position of the format number, which is the same in all record formats.
const MAGIC_AT: usize = 16;
const MAGIC: u8 = 2;

/// Returns the only batch in `bytes` (Kafka: `ProduceRequest.validateRecords`).
pub(super) fn sole_batch(mut bytes: Bytes) -> Result<Batch, Refused> {
    if bytes.is_empty() {
        return Err(Refused::batch(
            InvalidRecord,
            "a produce request carries one record batch per partition, not none",
        ));
    }

    if let Some(magic) = bytes.get(MAGIC_AT).filter(|m| **m != MAGIC) {
        return Err(malformed(&BatchError::Magic(*magic as i8)));
    }

    let batch = Batch::take(&mut bytes).map_err(|e| malformed(&e))?;
    if !bytes.is_empty() {
        let message = format!(
            "{} bytes follow the record batch; a produce request carries one per partition",
            bytes.len()
        );
        return Err(Refused::batch(InvalidRecord, message));
    }

    Ok(batch)
}

fn malformed(error: &BatchError) -> Refused {
    let kind = match error {
        BatchError::Truncated | BatchError::Magic(_) => InvalidRecord,
        BatchError::Length(_) | BatchError::Crc { .. } => CorruptMessage,
    };
    Refused::batch(kind, error.to_string())
}

/// Checks size, checksum and the fields of the header, in Kafka's order. Returns the codec.
pub(super) fn check(
    batch: &Batch,
    rules: &TopicRules,
    context: &CheckContext,
) -> Result<Codec, Refused> {
    let header = batch.header();
    let codec = codec_of(header, context)?;
    if header.base_offset.0 != 0 {
        let message = format!(
            "the base offset of a record batch that is sent is 0, not {}",
            header.base_offset
        );
        return Err(Refused::batch(InvalidRecord, message));
    }

    check_size(batch, rules)?;
    batch.check_crc().map_err(|e| malformed(&e))?;
    check_count(header)?;
    check_attributes(header, rules)?;
    check_producer(header)?;
    Ok(codec)
}

fn codec_of(header: &BatchHeader, context: &CheckContext) -> Result<Codec, Refused> {
    match header.codec() {
        None => {
            let message = format!("compression type {} does not exist", header.attributes & 7);
            Err(Refused::batch(UnsupportedCompressionType, message))
        }
        Some(Codec::Zstd) if !context.zstd_allowed => {
            let message = "zstd needs version 7 of the produce request; upgrade the client or \
                           choose another codec";
            Err(Refused::batch(UnsupportedCompressionType, message))
        }
        Some(codec) => Ok(codec),
    }
}

fn check_count(header: &BatchHeader) -> Result<(), Refused> {
    if header.count <= 0 {
        let message = format!("the record batch claims to have {} records", header.count);
        return Err(Refused::batch(InvalidRecord, message));
    }

    if i64::from(header.last_offset_delta) + 1 != i64::from(header.count) {
        let message = format!(
            "the record batch claims {} records, but {} for the offset delta of the last",
            header.count, header.last_offset_delta
        );
        return Err(Refused::batch(InvalidRecord, message));
    }

    Ok(())
}

/// Checks the flags of a batch. The delete horizon and undefined attributes are ignored, as in
/// Kafka.
fn check_attributes(header: &BatchHeader, rules: &TopicRules) -> Result<(), Refused> {
    if header.is_control() && header.is_transactional() {
        return Err(Refused::batch(
            Transactional,
            "the record batch ends a transaction that the request does not name",
        ));
    }

    if header.is_control() {
        return Err(Refused::batch(InvalidRecord, "clients may not write control records"));
    }

    // With CreateTime, Kafka ignores this flag if the batch has a maximum timestamp.
    if header.is_log_append_time()
        && (rules.timestamp_type == TimestampType::LogAppendTime || header.max_timestamp.0 == -1)
    {
        let message = "the record batch claims LogAppendTime, which only a broker sets";
        return Err(Refused::batch(InvalidTimestamp, message));
    }

    Ok(())
}

fn check_producer(header: &BatchHeader) -> Result<(), Refused> {
    let id = header.producer_id;
    let epoch = header.producer_epoch;
    let sequence = header.base_sequence;
    let message = if !header.has_producer() {
        if !header.is_transactional() {
            return Ok(());
        }
        "a transactional record batch needs a producer id".to_owned()
    } else if sequence < 0 {
        format!("the record batch of producer {id} has sequence number {sequence}")
    } else if epoch < 0 {
        format!("the record batch of producer {id} has producer epoch {epoch}")
    } else {
        return Ok(());
    };

    Err(Refused::batch(InvalidRecord, message))
}
