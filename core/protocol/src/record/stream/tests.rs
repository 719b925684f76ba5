//! Tests that records which span several chunks are read like records within one chunk.

use bytes::Bytes;
use proptest::prelude::*;

use super::*;
use crate::record::build::BatchBuilder;
use crate::record::compress::compress;
use crate::record::varint::TOO_LARGE;
use crate::time::Timestamp;

fn outlines(batch: &Batch) -> Result<Vec<Outline>, RecordError> {
    Stream::open(batch, &batch.body(), usize::MAX)?.collect()
}

/// Returns the same records compressed as gzip members of a few bytes each. Each member is
/// decompressed separately.
fn in_pieces(batch: &Batch, bytes: usize) -> Batch {
    let members = batch
        .body()
        .chunks(bytes)
        .flat_map(|piece| compress(Codec::Gzip, None, piece))
        .collect::<Vec<u8>>();
    let mut header = *batch.header();
    header.set_codec(Codec::Gzip);
    Batch::assemble(header, &members)
}

#[test]
fn a_record_that_is_larger_than_a_chunk_is_read_and_copied() {
    let large = vec![7; 300_000];
    let mut builder = BatchBuilder::new();
    builder.push(Timestamp(5), Some(b"k"), Some(&large));
    builder.push_with_headers(
        Timestamp(6),
        None,
        Some(&large),
        &[(b"h", None), (b"h", Some(&large))],
    );
    builder.push(Timestamp(7), None, None);
    let plain = builder.build();
    for codec in [Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
        let mut header = *plain.header();
        header.set_codec(codec);
        let packed = Batch::assemble(header, &compress(codec, None, &plain.body()));
        assert_eq!(outlines(&packed), outlines(&plain), "{codec}");
        let mut out = Compressor::new(Codec::None, None, plain.body().len(), usize::MAX);
        let body = packed.body();
        Stream::open(&packed, &body, usize::MAX).unwrap().copy(&mut out).unwrap();
        assert!(out.finish().unwrap() == plain.body(), "{codec}");
    }
}

#[test]
fn a_varint_that_does_not_end_is_too_large_and_not_cut_short_also_across_chunks() {
    let mut builder = BatchBuilder::new();
    builder.push(Timestamp(9), Some(b"k"), Some(&[0x80; 5]));
    let batch = builder.build();
    // The length of the value is now part of the varint before it, and nothing follows.
    let mut body = batch.body().to_vec();
    let length = body.len() - 7;
    body[length] = 0x80;
    let whole = Batch::assemble(*batch.header(), &Bytes::from(body));
    assert_eq!(outlines(&whole), Err(RecordError::Malformed { record: 0, what: TOO_LARGE }));
    assert_eq!(outlines(&in_pieces(&whole, 1)), outlines(&whole));
}

proptest! {
    #[test]
    fn any_body_is_judged_alike_whether_its_records_lie_in_one_chunk_or_in_many(
        good in any::<bool>(),
        values in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..40), 1..5),
        at in any::<prop::sample::Index>(),
        byte in any::<u8>(),
        piece in 1..30_usize,
    ) {
        let mut builder = BatchBuilder::new();
        for value in &values {
            builder.push_with_headers(Timestamp(9), Some(value), Some(value), &[(value, None), (value, Some(value))]);
        }
        let batch = builder.build();
        let mut body = batch.body().to_vec();
        if !good {
            let at = at.index(body.len());
            body[at] = byte;
        }
        let whole = Batch::assemble(*batch.header(), &Bytes::from(body));
        prop_assert_eq!(outlines(&in_pieces(&whole, piece)), outlines(&whole));
    }
}
