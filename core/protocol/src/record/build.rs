//! Builds record batches: for the machine's own records, for clients, and for records that are
//! compressed again.

use bytes::Bytes;

use crate::ids::ProducerId;
use crate::record::batch::{Batch, BatchHeader, Codec};
use crate::record::compress;
use crate::record::varint;
use crate::time::Timestamp;

/// A batch under construction. Its base offset is 0 and its leader epoch -1, as in the batches of a
/// client.
#[derive(Clone, Debug)]
pub struct BatchBuilder {
    header: BatchHeader,
    codec: Codec,
    level: Option<i32>,
    body: Vec<u8>,
}

impl Default for BatchBuilder {
    fn default() -> BatchBuilder {
        BatchBuilder::new()
    }
}

impl BatchBuilder {
    /// Returns an empty batch without compression and producer, with CreateTime.
    pub fn new() -> BatchBuilder {
        BatchBuilder {
            header: BatchHeader::EMPTY,
            codec: Codec::None,
            level: None,
            body: Vec::new(),
        }
    }

    /// Builds a batch of records that all have the same timestamp and no headers, as the broker
    /// writes them itself.
    pub fn plain(timestamp: Timestamp, records: &[(Option<Bytes>, Option<Bytes>)]) -> Batch {
        let mut builder = BatchBuilder::new();
        for (key, value) in records {
            builder.push(timestamp, key.as_deref(), value.as_deref());
        }
        builder.build()
    }

    /// Sets the codec and its level. Without a level, the codec's default is used.
    pub fn compression(mut self, codec: Codec, level: Option<i32>) -> BatchBuilder {
        self.codec = codec;
        self.level = level;
        self
    }

    /// Sets the id and epoch of the idempotent producer, and the sequence number of the first
    /// record.
    pub fn producer(mut self, id: ProducerId, epoch: i16, base_sequence: i32) -> BatchBuilder {
        self.header.producer_id = id;
        self.header.producer_epoch = epoch;
        self.header.base_sequence = base_sequence;
        self
    }

    /// Marks the batch as part of a transaction.
    pub fn transactional(mut self) -> BatchBuilder {
        self.header.set_transactional();
        self
    }

    /// Marks the records as control records, such as transaction markers and leader changes.
    pub fn control(mut self) -> BatchBuilder {
        self.header.set_control();
        self
    }

    /// Adds a record. `timestamp` must be at least 0, or -1 for a record without a timestamp.
    pub fn push(&mut self, timestamp: Timestamp, key: Option<&[u8]>, value: Option<&[u8]>) {
        self.push_with_headers(timestamp, key, value, &[]);
    }

    /// Adds a record with headers. Header keys may repeat.
    pub fn push_with_headers(
        &mut self,
        timestamp: Timestamp,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &[(&[u8], Option<&[u8]>)],
    ) {
        assert!(timestamp.0 >= -1, "a record's timestamp is -1 or not negative");
        if self.header.count == 0 {
            self.header.base_timestamp = timestamp;
        }

        self.header.max_timestamp = self.header.max_timestamp.max(timestamp);
        let contents = contents_size(key, value, headers);
        self.begin(timestamp.0 - self.header.base_timestamp.0, contents);
        put_nullable(&mut self.body, key);
        put_nullable(&mut self.body, value);
        varint::put(&mut self.body, headers.len() as i64);

        for (key, value) in headers {
            put_nullable(&mut self.body, Some(key));
            put_nullable(&mut self.body, *value);
        }
    }

    /// Writes the fields before a record's key. The first is the record's length, so the size of
    /// the rest must be known.
    fn begin(&mut self, timestamp_delta: i64, contents: usize) {
        let offset_delta = i64::from(self.header.count);
        let size = 1 + varint::size(timestamp_delta) + varint::size(offset_delta) + contents;
        varint::put(&mut self.body, size as i64);
        self.body.push(0);
        varint::put(&mut self.body, timestamp_delta);
        varint::put(&mut self.body, offset_delta);
        self.header.last_offset_delta = self.header.count;
        self.header.count += 1;
    }

    /// Returns true if there are no records yet.
    pub fn is_empty(&self) -> bool {
        self.header.count == 0
    }

    /// Returns the finished batch, compressed if a codec was set.
    ///
    /// # Panics
    /// Panics if the batch is empty or exceeds the 2 GiB of the format: see [`Batch::assemble`].
    pub fn build(mut self) -> Batch {
        assert!(!self.is_empty(), "a batch has at least one record");
        self.header.set_codec(self.codec);
        if self.codec == Codec::None {
            return Batch::assemble(self.header, &self.body);
        }
        Batch::assemble(self.header, &compress::compress(self.codec, self.level, &self.body))
    }
}

/// Returns an upper bound for the bytes that a record adds to a batch. Clients check it before they
/// add the record.
pub fn record_bytes_bound(
    key: Option<&[u8]>,
    value: Option<&[u8]>,
    headers: &[(&[u8], Option<&[u8]>)],
) -> usize {
    // Length, attributes and both deltas take at most 5 + 1 + 10 + 5 bytes.
    21 + contents_size(key, value, headers)
}

fn contents_size(
    key: Option<&[u8]>,
    value: Option<&[u8]>,
    headers: &[(&[u8], Option<&[u8]>)],
) -> usize {
    let headers_size: usize =
        headers.iter().map(|(k, v)| nullable_size(Some(k)) + nullable_size(*v)).sum();
    nullable_size(key) + nullable_size(value) + varint::size(headers.len() as i64) + headers_size
}

fn nullable_size(bytes: Option<&[u8]>) -> usize {
    bytes.map_or(1, |b| varint::size(b.len() as i64) + b.len())
}

fn put_nullable(out: &mut Vec<u8>, bytes: Option<&[u8]>) {
    match bytes {
        None => varint::put(out, -1),
        Some(bytes) => {
            varint::put(out, bytes.len() as i64);
            out.extend_from_slice(bytes);
        }
    }
}
