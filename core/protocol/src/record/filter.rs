//! Removes records from a batch, as compaction does (Kafka: `MemoryRecords.filterTo`). The records
//! that stay keep their offsets and timestamps.

use bytes::Bytes;

use crate::record::batch::{Batch, BatchHeader, Codec};
use crate::record::compress;
use crate::record::iter::{RawRecord, RecordError, TIMESTAMP_OVERFLOW, open_body, take_record};
use crate::record::varint;
use crate::time::Timestamp;

/// A record, as far as compaction looks at it.
#[derive(Clone, Copy, Debug)]
pub struct KeyedRecord<'a> {
    /// The position of the record among the offsets of its batch.
    pub offset_delta: i32,
    /// The key.
    pub key: Option<&'a [u8]>,
    /// Whether the record has no value: it deletes the key.
    pub is_tombstone: bool,
}

/// The records of a batch, decompressed.
#[derive(Clone, Debug)]
pub struct Unpacked {
    header: BatchHeader,
    body: Bytes,
}

/// What is left of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Filtered {
    /// Every record stays, and so does the batch.
    Same,
    /// No record stays.
    Empty,
    /// The batch without some of its records, or with a delete horizon.
    Other(Batch),
}

impl Unpacked {
    /// Decompresses a batch from our own disk. It was checked when it was appended, so there is no
    /// limit.
    ///
    /// # Errors
    /// The batch cannot be decompressed.
    pub fn open(batch: &Batch) -> Result<Unpacked, RecordError> {
        Ok(Unpacked { header: *batch.header(), body: open_body(batch, usize::MAX)? })
    }

    /// Calls `see` for every record, in order.
    ///
    /// # Errors
    /// A record does not follow the format.
    pub fn each(&self, mut see: impl FnMut(KeyedRecord<'_>)) -> Result<(), RecordError> {
        self.each_raw(|raw| {
            see(keyed(raw));
            Ok(())
        })
    }

    /// Keeps the records for which `keep` returns true. With a `horizon`, it becomes the delete
    /// horizon of the batch, unless the format cannot store a record's distance to it. The batch's
    /// tombstones then stay.
    ///
    /// # Errors
    /// A record does not follow the format.
    pub fn retain(
        &self,
        horizon: Option<Timestamp>,
        mut keep: impl FnMut(KeyedRecord<'_>) -> bool,
    ) -> Result<Filtered, RecordError> {
        let horizon = horizon.filter(|horizon| self.can_have(*horizon));
        let mut header = self.header;
        if let Some(horizon) = horizon {
            header.set_delete_horizon(horizon);
        }

        let mut body = Vec::with_capacity(self.body.len());
        let mut count = 0;
        let mut newest = Timestamp(-1);
        self.each_raw(|raw| {
            if !keep(keyed(raw)) {
                return Ok(());
            }

            let delta = self.delta_from(header.base_timestamp, raw);
            let overflow =
                RecordError::Malformed { record: raw.offset_delta, what: TIMESTAMP_OVERFLOW };
            let delta = delta.ok_or(overflow)?;
            put(&mut body, raw, delta);
            newest = newest.max(Timestamp(header.base_timestamp.0.saturating_add(delta)));
            count += 1;
            Ok(())
        })?;
        if count == 0 {
            return Ok(Filtered::Empty);
        }

        if count == header.count && horizon.is_none() {
            return Ok(Filtered::Same);
        }

        header.count = count;
        if !header.is_log_append_time() {
            header.max_timestamp = newest;
        }

        Ok(Filtered::Other(match header.codec() {
            None | Some(Codec::None) => Batch::assemble(header, &body),
            Some(codec) => Batch::assemble(header, &compress::compress(codec, None, &body)),
        }))
    }

    /// Returns whether all timestamps can be stored relative to a delete horizon.
    fn can_have(&self, horizon: Timestamp) -> bool {
        let mut fits = true;
        let read = self.each_raw(|raw| {
            fits &= self.delta_from(horizon, raw).is_some();
            Ok(())
        });

        read.is_ok() && fits
    }

    /// Returns the timestamp of a record relative to `base`.
    fn delta_from(&self, base: Timestamp, raw: &RawRecord<'_>) -> Option<i64> {
        let timestamp = i128::from(self.header.base_timestamp.0) + i128::from(raw.timestamp_delta);

        i64::try_from(timestamp - i128::from(base.0)).ok()
    }

    /// Returns the batch with the same records, without their headers and not compressed.
    pub(super) fn without_headers(&self) -> Result<Batch, RecordError> {
        let mut body = Vec::with_capacity(self.body.len());
        self.each_raw(|raw| {
            let mut contents = Vec::with_capacity(raw.contents.len());
            for field in [raw.key, raw.value] {
                varint::put(&mut contents, field.map_or(-1, |bytes| bytes.len() as i64));
                contents.extend_from_slice(field.unwrap_or_default());
            }
            varint::put(&mut contents, 0);

            let mut plain = *raw;
            plain.contents = &contents;
            put(&mut body, &plain, raw.timestamp_delta);
            Ok(())
        })?;

        let mut header = self.header;
        header.set_codec(Codec::None);
        Ok(Batch::assemble(header, &body))
    }

    fn each_raw(
        &self,
        mut see: impl FnMut(&RawRecord<'_>) -> Result<(), RecordError>,
    ) -> Result<(), RecordError> {
        let mut rest = &self.body[..];
        for record in 0..self.header.count {
            let raw =
                take_record(&mut rest).map_err(|what| RecordError::Malformed { record, what })?;
            see(&raw)?;
        }
        Ok(())
    }
}

fn keyed<'a>(raw: &RawRecord<'a>) -> KeyedRecord<'a> {
    KeyedRecord { offset_delta: raw.offset_delta, key: raw.key, is_tombstone: raw.value.is_none() }
}

/// Copies a record with another timestamp delta.
fn put(out: &mut Vec<u8>, raw: &RawRecord<'_>, timestamp_delta: i64) {
    let offset_delta = i64::from(raw.offset_delta);
    let size = 1 + varint::size(timestamp_delta) + varint::size(offset_delta) + raw.contents.len();
    varint::put(out, size as i64);
    out.push(raw.attributes);
    varint::put(out, timestamp_delta);
    varint::put(out, offset_delta);
    out.extend_from_slice(raw.contents);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{LeaderEpoch, Offset};
    use crate::record::{BatchBuilder, Record, Records};

    fn batch(codec: Codec) -> Batch {
        let mut builder = BatchBuilder::new().compression(codec, None);
        for (at, key) in [(50, "a"), (70, "b"), (60, "c"), (90, "d")] {
            let headers: [(&[u8], Option<&[u8]>); 2] = [(b"h", Some(b"1")), (b"h", None)];
            let value = (key != "c").then_some(&b"value"[..]);
            builder.push_with_headers(Timestamp(at), Some(key.as_bytes()), value, &headers);
        }

        let mut batch = builder.build();
        batch.stamp(Offset(100), LeaderEpoch(3));
        batch
    }

    fn records(batch: &Batch) -> Vec<Record> {
        assert_eq!(batch.check_crc(), Ok(()));
        Records::read_all(batch, usize::MAX).expect("readable")
    }

    #[test]
    fn tombstone_too_far_from_the_horizon_stays_without_one() {
        let mut unpacked = Unpacked::open(&batch(Codec::None)).expect("readable");
        unpacked.header.base_timestamp = Timestamp(i64::MIN);

        let kept = unpacked.retain(Some(Timestamp(1_000)), |record| record.offset_delta == 2);
        let Ok(Filtered::Other(kept)) = kept else { panic!("{kept:?}") };

        assert_eq!(records(&kept)[0].timestamp, Timestamp(i64::MIN + 10));
        assert_eq!(kept.header().delete_horizon(), None);
    }

    #[test]
    fn remaining_records_keep_offsets_timestamps_and_headers() {
        for codec in [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
            let whole = batch(codec);
            for horizon in [None, Some(Timestamp(1_000_000))] {
                let unpacked = Unpacked::open(&whole).expect("readable");
                let kept = unpacked
                    .retain(horizon, |record| record.offset_delta % 3 != 0)
                    .expect("readable");
                let Filtered::Other(kept) = kept else { panic!("{kept:?}") };

                assert_eq!(records(&kept), records(&whole)[1..3]);
                assert_eq!(kept.header().delete_horizon(), horizon);
                let range =
                    |batch: &Batch| (batch.header().base_offset, batch.header().next_offset());
                assert_eq!(
                    (range(&kept), kept.header().max_timestamp),
                    (range(&whole), Timestamp(70))
                );
            }
        }
    }

    #[test]
    fn batch_stays_as_it_is_if_all_records_stay() {
        let unpacked = Unpacked::open(&batch(Codec::Lz4)).expect("readable");
        assert_eq!(unpacked.retain(None, |_| true), Ok(Filtered::Same));
        assert_eq!(unpacked.retain(None, |_| false), Ok(Filtered::Empty));
        let mut tombstones = Vec::new();
        unpacked.each(|record| tombstones.push(record.is_tombstone)).expect("readable");
        assert_eq!(tombstones, [false, false, true, false]);
    }
}
