//! Iterates over the records of a batch, as slices of its decompressed body (Kafka:
//! `DefaultRecord`).

use std::iter::FusedIterator;

use bytes::Bytes;

use crate::ids::Offset;
use crate::record::batch::{Batch, BatchHeader, Codec};
use crate::record::compress::{self, CompressionError};
use crate::record::varint::{CUT, take_i32, take_i64, take_u8};
use crate::time::Timestamp;

/// A record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The offset in the log, or the offset within the batch if the batch has not been appended
    /// yet.
    pub offset: Offset,
    /// The timestamp of the producer, or of the broker with LogAppendTime; -1 if there is none.
    pub timestamp: Timestamp,
    /// The key. `None` differs from an empty key.
    pub key: Option<Bytes>,
    /// The value. `None` is a tombstone on a compacted topic.
    pub value: Option<Bytes>,
    /// The headers in the order in which they were sent. Keys may repeat.
    pub headers: Vec<RecordHeader>,
}

/// A header of a record (KIP-82).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordHeader {
    /// The key: UTF-8 by convention, but not checked.
    pub key: Bytes,
    /// The value.
    pub value: Option<Bytes>,
}

/// Why the records of a batch cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// The codec in the attributes does not exist.
    #[error("the batch is compressed with a codec that does not exist")]
    UnknownCodec,
    /// The body cannot be decompressed.
    #[error(transparent)]
    Compression(#[from] CompressionError),
    /// A record does not follow the format.
    #[error("record {record} of the batch is malformed: {what}")]
    Malformed {
        /// The index of the record in the batch.
        record: i32,
        /// The fault.
        what: &'static str,
    },
    /// Bytes remain after the last record.
    #[error("{bytes} bytes follow the last record of the batch")]
    Trailing {
        /// The number of bytes.
        bytes: usize,
    },
}

/// An iterator over the records of one batch. It ends after the first error.
#[derive(Clone, Debug)]
pub struct Records {
    header: BatchHeader,
    body: Bytes,
    at: usize,
    index: i32,
}

impl Records {
    /// Opens a batch. A compressed batch may decompress to at most `limit` bytes.
    pub fn open(batch: &Batch, limit: usize) -> Result<Records, RecordError> {
        let body = open_body(batch, limit)?;
        Ok(Records { header: *batch.header(), body, at: 0, index: 0 })
    }

    /// Returns all records, or the first error.
    pub fn read_all(batch: &Batch, limit: usize) -> Result<Vec<Record>, RecordError> {
        Records::open(batch, limit)?.collect()
    }

    fn record(&self, raw: &RawRecord<'_>) -> Result<Record, &'static str> {
        let share = |bytes: &[u8]| self.body.slice_ref(bytes);
        let delta = i64::from(raw.offset_delta);
        let offset = self.header.base_offset.0.checked_add(delta).ok_or("its offset overflows")?;

        Ok(Record {
            offset: Offset(offset),
            timestamp: self.header.timestamp_of(raw.timestamp_delta).ok_or(TIMESTAMP_OVERFLOW)?,
            key: raw.key.map(share),
            value: raw.value.map(share),
            headers: raw
                .headers()
                .map(|(key, value)| RecordHeader { key: share(key), value: value.map(share) })
                .collect(),
        })
    }
}

impl Iterator for Records {
    type Item = Result<Record, RecordError>;

    fn next(&mut self) -> Option<Self::Item> {
        let mut rest = &self.body[self.at..];
        if self.index >= self.header.count {
            let bytes = rest.len();
            self.at = self.body.len();
            return (bytes > 0).then_some(Err(RecordError::Trailing { bytes }));
        }

        let item = take_record(&mut rest)
            .and_then(|raw| self.record(&raw))
            .map_err(|what| RecordError::Malformed { record: self.index, what });

        self.at = self.body.len() - if item.is_ok() { rest.len() } else { 0 };
        self.index = if item.is_ok() { self.index + 1 } else { self.header.count };
        Some(item)
    }
}

impl FusedIterator for Records {}

/// Returns the records of a batch, decompressed.
pub(super) fn open_body(batch: &Batch, limit: usize) -> Result<Bytes, RecordError> {
    match batch.header().codec() {
        None => Err(RecordError::UnknownCodec),
        Some(Codec::None) => Ok(batch.body()),
        Some(codec) => Ok(Bytes::from(compress::decompress(codec, &batch.body(), limit)?)),
    }
}

/// The error for a timestamp that overflows.
pub(super) const TIMESTAMP_OVERFLOW: &str = "its timestamp overflows";

/// A record as it lies in the body. Only its format has been checked.
#[derive(Clone, Copy, Debug)]
pub(super) struct RawRecord<'a> {
    pub(super) attributes: u8,
    pub(super) timestamp_delta: i64,
    pub(super) offset_delta: i32,
    pub(super) key: Option<&'a [u8]>,
    pub(super) value: Option<&'a [u8]>,
    /// Everything from the key's length on. These bytes do not change when the record is copied to
    /// another batch.
    pub(super) contents: &'a [u8],
    headers: &'a [u8],
}

impl<'a> RawRecord<'a> {
    fn headers(&self) -> impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)> {
        let mut rest = self.headers;
        std::iter::from_fn(move || {
            if rest.is_empty() {
                return None;
            }
            Some(take_header(&mut rest).expect("take_record has read this header"))
        })
    }
}

// Inlined with all its parts: for small records, the calls cost more than the checks.
#[inline(always)]
pub(super) fn take_record<'a>(bytes: &mut &'a [u8]) -> Result<RawRecord<'a>, &'static str> {
    let length = usize::try_from(take_i32(bytes)?).map_err(|_| "its length is negative")?;
    let mut record = take(bytes, length)?;
    let attributes = take_u8(&mut record)?;
    let timestamp_delta = take_i64(&mut record)?;
    let offset_delta = take_i32(&mut record)?;
    let contents = record;
    let key = take_nullable(&mut record)?;
    let value = take_nullable(&mut record)?;
    let count = take_i32(&mut record)?;
    if count < 0 {
        return Err("its count of headers is negative");
    }

    let headers = record;
    for _ in 0..count {
        take_header(&mut record)?;
    }

    if !record.is_empty() {
        return Err("its length includes bytes after its last header");
    }
    Ok(RawRecord { attributes, timestamp_delta, offset_delta, key, value, contents, headers })
}

#[inline(always)]
fn take_header<'a>(bytes: &mut &'a [u8]) -> Result<(&'a [u8], Option<&'a [u8]>), &'static str> {
    let key = take_nullable(bytes)?.ok_or("a header has no key")?;
    Ok((key, take_nullable(bytes)?))
}

#[inline(always)]
fn take_nullable<'a>(bytes: &mut &'a [u8]) -> Result<Option<&'a [u8]>, &'static str> {
    match take_i32(bytes)? {
        -1 => Ok(None),
        length => {
            let length = usize::try_from(length).map_err(|_| "a length in it is negative")?;
            take(bytes, length).map(Some)
        }
    }
}

#[inline(always)]
fn take<'a>(bytes: &mut &'a [u8], length: usize) -> Result<&'a [u8], &'static str> {
    let (first, rest) = bytes.split_at_checked(length).ok_or(CUT)?;
    *bytes = rest;
    Ok(first)
}
