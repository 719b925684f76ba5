//! Validates a batch by its topic's rules, and sets the timestamps that the broker decides
//! (Kafka: `LogValidator`).

use bytes::Bytes;

use crate::record::batch::{Batch, BatchHeader, Codec, HEADER_BYTES};
use crate::record::check::refused::Refused;
use crate::record::check::refused::RefusedKind;
use crate::record::check::rules::{TimestampType, TopicRules};
use crate::record::check::timestamp_bounds;
use crate::record::check::{header, records};
use crate::record::compress::{self, Demand};
use crate::record::stream::Stream;
use crate::time::Timestamp;

/// The conditions for a batch that do not depend on its topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CheckContext {
    /// The time on the wall clock.
    pub now: Timestamp,
    /// The most bytes that the records of a batch may have once they are decompressed.
    pub max_decompressed_bytes: usize,
    /// Whether the version of the request allows zstd: Produce 7 and above (KIP-110).
    pub zstd_allowed: bool,
}

/// Validates the bytes that a produce request carries for one partition (null counts as empty).
/// Returns the batch to append, or why it is refused. Usually the batch is a slice of the request.
/// It is copied if the topic wants another codec or LogAppendTime, or if the client sent a wrong
/// `max_timestamp` or wrong offset deltas.
///
/// Follows Kafka's `ProduceRequest.validateRecords`, then `UnifiedLog.analyzeAndValidateRecords`,
/// then `LogValidator`.
pub fn check(bytes: Bytes, rules: &TopicRules, context: &CheckContext) -> Result<Batch, Refused> {
    let batch = header::sole_batch(bytes)?;
    let sent = header::check(&batch, rules, context)?;
    let target = rules.compression.codec().unwrap_or(sent);
    if rules.trust && !rules.compacted && target == sent {
        return trusted(batch, rules, context.now);
    }
    let body = batch.body();
    let stream = || Stream::open(&batch, &body, context.max_decompressed_bytes);
    // Ignore a client's claim that the broker set the timestamps.
    let mut header = *batch.header();
    header.set_create_time();
    let seen = records::examine(stream(), &header, rules, context.now)?;
    if seen.bytes > rules.max_record_bytes && sent != Codec::None {
        let records = stream().map_err(records::unreadable)?;
        records::check_record_sizes(records, rules.max_record_bytes)?;
    }

    let mut wanted = BatchHeader { max_timestamp: seen.max_timestamp, ..header };
    if rules.timestamp_type == TimestampType::LogAppendTime {
        wanted.set_log_append_time(context.now);
    }
    if seen.consecutive && target == sent {
        return Ok(under(batch, wanted));
    }
    let records = stream().map_err(records::unreadable)?;
    records::rebuild(records, wanted, seen.bytes, target, rules.compression.level(), rules)
}

/// Returns the memory and work that [`check`] needs for the bytes of one partition.
pub fn demand(bytes: &Bytes, rules: &TopicRules) -> Demand {
    let Ok((header, _)) = Batch::peek(bytes) else { return Demand::default() };
    let sent = header.codec().unwrap_or(Codec::None);
    let target = rules.compression.codec().unwrap_or(sent);
    if rules.trust && !rules.compacted && target == sent {
        return Demand::default();
    }

    let mut demand = compress::demand(sent, &bytes[HEADER_BYTES..]);
    if target != sent {
        demand.memory +=
            compress::encoder_bytes(target, rules.compression.level(), rules.max_message_bytes);
    }

    demand
}

/// Validates the batch of a trusted producer by its header alone.
fn trusted(batch: Batch, rules: &TopicRules, now: Timestamp) -> Result<Batch, Refused> {
    let mut wanted = *batch.header();
    wanted.set_create_time();
    if rules.timestamp_type == TimestampType::LogAppendTime {
        wanted.set_log_append_time(now);
    } else if !timestamp_bounds::in_bounds(wanted.max_timestamp, rules, now) {
        let message = timestamp_bounds::out_of_bounds(wanted.max_timestamp, rules, now);
        return Err(Refused::batch(RefusedKind::InvalidTimestamp, message));
    }

    Ok(under(batch, wanted))
}

/// Returns the batch with the header `wanted`. If the batch already has that header, its bytes are
/// not copied. A new header loses the attributes that the format does not define, as in Kafka.
fn under(batch: Batch, mut wanted: BatchHeader) -> Batch {
    if *batch.header() == wanted {
        return batch;
    }
    wanted.clear_unknown_attributes();
    batch.with_header(wanted)
}
