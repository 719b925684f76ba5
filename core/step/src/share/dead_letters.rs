//! Dead letters (KIP-1191): the records that tell a group's dead-letter topic which records the
//! group has given up, and why.
//!
//! The machine orders a batch of them, and the shell builds it outside the lock: a copy of a record
//! needs a read from disk, and may need a batch to be decompressed.

use std::iter::Peekable;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use quipu_protocol::ids::{LogId, LogRange, Offset};
use quipu_protocol::record::batch::HEADER_BYTES;
use quipu_protocol::record::build::record_bytes_bound;
use quipu_protocol::record::check::CompressionType;
use quipu_protocol::record::compress::CEILING_BYTES;
use quipu_protocol::record::iter::{Record, Records};
use quipu_protocol::record::{Batch, BatchBuilder, Codec};
use quipu_protocol::time::Timestamp;
use quipu_storage::error::ReadError;
use quipu_storage::reader::Chunks;

use super::snapshot::{Reason, Span};

/// The header with the topic of the record. The names of the headers are Kafka's.
pub const TOPIC: &str = "__dlq.errors.topic";
/// The header with its partition.
pub const PARTITION: &str = "__dlq.errors.partition";
/// The header with its offset.
pub const OFFSET: &str = "__dlq.errors.offset";
/// The header with the group.
pub const GROUP: &str = "__dlq.errors.group";
/// The header with the number of deliveries.
pub const DELIVERY_COUNT: &str = "__dlq.errors.delivery.count";
/// The header with the reason.
pub const MESSAGE: &str = "__dlq.errors.message";
/// Quipu's own header: why a dead letter lacks the key and the value that its group wants copied.
pub const NOT_COPIED: &str = "__dlq.errors.not.copied";

const IS_GONE: &str = "the record was deleted or compacted, or is malformed";
const IS_TOO_LARGE: &str = "the record exceeds max.message.bytes of the dead-letter topic";

/// The size at which a batch takes no further letter. Votes and heartbeats wait behind it on the
/// link between two brokers.
const BATCH_BYTES: usize = 256 << 10;

/// The order for a batch of dead letters.
#[derive(Clone, Debug)]
pub struct DeadLetterOrder {
    /// The share group that has given up the records.
    pub group: Arc<str>,
    /// The name of their topic.
    pub topic: String,
    /// Their partition.
    pub log: LogId,
    /// The records that are given up, in order. There is at least one.
    pub spans: Vec<Span>,
    /// What is copied of each record.
    pub contents: Contents,
    /// The `max.message.bytes` of the dead-letter topic.
    pub max_message_bytes: usize,
    /// The `compression.type` of the dead-letter topic.
    pub compression: CompressionType,
    /// Whether it is compacted, and so refuses records without a key.
    pub needs_keys: bool,
    /// The time of the dead letters.
    pub now: Timestamp,
}

/// What dead letters have besides their headers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Contents {
    /// Only its place, and why it was given up.
    Nothing,
    /// The keys and values of the records, which begin in this range.
    Copies(LogRange),
    /// Nothing, since the records are below the log start offset.
    Deleted,
}

/// A batch of dead letters for the first records of an order, at least one.
#[derive(Clone, Debug)]
pub struct DeadLetters {
    /// The dead letters.
    pub batch: Batch,
    /// The offsets of these records.
    pub offsets: Vec<Range<i64>>,
}

/// The records that were read for an order.
struct Originals {
    batches: Peekable<std::vec::IntoIter<Batch>>,
    /// The rest of the one batch that is decompressed.
    records: Option<Peekable<Records>>,
    /// The offset at which the read has ended.
    below: i64,
}

impl Reason {
    /// Returns the text that Kafka gives the reason in a dead letter.
    pub fn message(self) -> &'static str {
        match self {
            Reason::Rejected => "Offset rejected by client.",
            Reason::DeliveryLimit => "Offset delivery count exceeded the threshold.",
        }
    }
}

impl DeadLetterOrder {
    /// Returns the records that [`DeadLetterOrder::build`] reads, if any.
    pub fn range(&self) -> Option<LogRange> {
        match self.contents {
            Contents::Copies(range) => Some(range),
            Contents::Nothing | Contents::Deleted => None,
        }
    }

    /// Builds the batch. `read` reads committed batches, as for a consumer.
    pub fn build(
        &self,
        read: impl FnOnce(LogRange) -> Result<Chunks, ReadError>,
    ) -> Result<DeadLetters, ReadError> {
        let mut originals = match self.contents {
            Contents::Copies(range) => Originals::new(read(range)?, range.below),
            Contents::Nothing | Contents::Deleted => {
                Originals::new(Chunks::default(), Offset(i64::MAX))
            }
        };

        let codec = self.compression.codec().unwrap_or(Codec::None);
        let mut builder = BatchBuilder::new().compression(codec, self.compression.level());
        let mut bytes = HEADER_BYTES;
        let mut offsets: Vec<Range<i64>> = Vec::new();

        // Bytes that do not compress grow a little.
        let growth = if codec == Codec::None { 0 } else { self.max_message_bytes / 128 + 64 };
        let max_bytes = self.max_message_bytes.saturating_sub(growth);

        let all =
            self.spans.iter().flat_map(|span| (span.from..span.below).map(move |at| (span, at)));
        for (span, offset) in all {
            if offset >= originals.below && !builder.is_empty() {
                break;
            }

            let letter = self.letter(span, offset, originals.take(offset), max_bytes);
            bytes += letter.bytes();
            if bytes > max_bytes.min(BATCH_BYTES) && !builder.is_empty() {
                break;
            }

            let Letter { key, value, .. } = &letter;
            builder.push_with_headers(
                self.now,
                key.as_deref(),
                value.as_deref(),
                &letter.headers(),
            );
            match offsets.last_mut() {
                Some(last) if last.end == offset => last.end += 1,
                _ => offsets.push(offset..offset + 1),
            }
        }

        Ok(DeadLetters { batch: builder.build(), offsets })
    }

    /// Returns the letter for one record. It has a copy only if a batch of `max_bytes` holds that.
    fn letter(
        &self,
        span: &Span,
        offset: i64,
        original: Option<Record>,
        max_bytes: usize,
    ) -> Letter {
        let reason = span.archiving.expect("only records that are given up get dead letters");
        let headers = vec![
            (TOPIC, self.topic.clone()),
            (PARTITION, self.log.partition.to_string()),
            (OFFSET, offset.to_string()),
            (GROUP, self.group.to_string()),
            (DELIVERY_COUNT, span.deliveries.to_string()),
            (MESSAGE, reason.message().into()),
        ];
        let place = || Bytes::from(format!("{}-{}-{offset}", self.topic, self.log.partition));
        let own_key = self.needs_keys.then(place);
        let mut letter = Letter { key: own_key.clone(), value: None, headers };

        match original {
            Some(Record { key, value, .. }) => {
                letter.key = key.or_else(|| own_key.clone());
                letter.value = value;
                if HEADER_BYTES + letter.bytes() > max_bytes {
                    letter.key = own_key;
                    letter.leave_out_copy(IS_TOO_LARGE);
                }
            }
            None if self.contents == Contents::Nothing => {}
            None => letter.leave_out_copy(IS_GONE),
        }

        letter
    }
}

/// One dead letter.
struct Letter {
    key: Option<Bytes>,
    value: Option<Bytes>,
    headers: Vec<(&'static str, String)>,
}

impl Letter {
    fn headers(&self) -> Vec<(&[u8], Option<&[u8]>)> {
        self.headers.iter().map(|(name, text)| (name.as_bytes(), Some(text.as_bytes()))).collect()
    }

    fn bytes(&self) -> usize {
        record_bytes_bound(self.key.as_deref(), self.value.as_deref(), &self.headers())
    }

    fn leave_out_copy(&mut self, why: &str) {
        self.value = None;
        self.headers.push((NOT_COPIED, why.into()));
    }
}

impl Originals {
    /// Takes the result of a read. One without batches shows that there are none below `end`.
    fn new(chunks: Chunks, end: Offset) -> Originals {
        let mut batches = Vec::new();
        for mut bytes in chunks.bytes {
            batches.extend(std::iter::from_fn(|| Batch::take(&mut bytes).ok()));
        }

        let below = batches.last().map_or(end, |last| last.header().next_offset()).0;
        Originals { batches: batches.into_iter().peekable(), records: None, below }
    }

    /// Returns the record at an offset, unless it is gone or malformed, as that of a trusted
    /// producer may be. The offsets of the calls must rise.
    fn take(&mut self, offset: i64) -> Option<Record> {
        while let Some(batch) = self.batches.next_if(|next| next.header().base_offset.0 <= offset) {
            self.records = None;
            if offset < batch.header().next_offset().0 {
                self.records = Records::open(&batch, CEILING_BYTES).ok().map(Iterator::peekable);
            }
        }

        let records = self.records.as_mut()?;
        let is_due = |next: &Result<Record, _>| next.as_ref().is_ok_and(|at| at.offset.0 <= offset);

        std::iter::from_fn(|| records.next_if(is_due)?.ok()).find(|at| at.offset.0 == offset)
    }
}
