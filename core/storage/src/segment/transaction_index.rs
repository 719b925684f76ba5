//! The aborted transactions of a segment, in Kafka's `.txnindex` format (Kafka:
//! `TransactionIndex`).
//!
//! An entry has 34 bytes: a version (0), the producer id, the first offset, the offset of the
//! marker, and the last stable offset after the marker. Entries are in the order of the markers.
//! The lane collects them from the markers that it writes. The file is written together with the
//! other index files, and rebuilt from the markers of the segment if it is missing or damaged: the
//! recovery point has one checksum for the time index and this file, and names the segments that
//! have entries.

use bytes::Bytes;
use quipu_protocol::ids::{Offset, ProducerId};
use quipu_protocol::record::Batch;
use quipu_protocol::record::control::{AbortedTransaction, Marker};

const ENTRY_BYTES: usize = 34;

/// Returns the contents of an index file with these entries.
pub(crate) fn encode(entries: &[AbortedTransaction]) -> Bytes {
    let mut out = Vec::with_capacity(entries.len() * ENTRY_BYTES);
    for entry in entries {
        let first = entry.first_offset;
        let last = entry.last_offset;
        let stable = entry.last_stable_offset;
        out.extend_from_slice(&[0; 2]);
        for number in [entry.producer_id.0, first.0, last.0, stable.0] {
            out.extend_from_slice(&number.to_be_bytes());
        }
    }

    out.into()
}

/// Returns the entries in an index file whose checksum was correct.
pub(crate) fn decode(file: &[u8]) -> Vec<AbortedTransaction> {
    let entry = |bytes: &[u8]| {
        let number = |at: usize| i64::from_be_bytes(std::array::from_fn(|i| bytes[2 + at * 8 + i]));
        AbortedTransaction {
            producer_id: ProducerId(number(0)),
            first_offset: Offset(number(1)),
            last_offset: Offset(number(2)),
            last_stable_offset: Offset(number(3)),
        }
    };

    file.chunks_exact(ENTRY_BYTES).map(entry).collect()
}

/// Returns the transaction that a batch aborts, if it is the marker of one.
pub(crate) fn aborted_by(batch: &Batch) -> Option<AbortedTransaction> {
    Marker::read(batch)?.aborted(batch.header().base_offset)
}
