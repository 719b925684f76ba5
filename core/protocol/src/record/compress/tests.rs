//! Tests decompression of what clients write, and of malformed or hostile input.

use std::io::Write;

use super::*;

const CODECS: [Codec; 5] = [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];

fn text(bytes: usize) -> Vec<u8> {
    (0..bytes)
        .map(|i| b"the quick brown fox jumps over the lazy dog "[(i * 7 + i / 97) % 44])
        .collect()
}

fn hex(digits: &str) -> Vec<u8> {
    (0..digits.len())
        .step_by(2)
        .map(|i| u8::from_str_radix(&digits[i..i + 2], 16).unwrap())
        .collect()
}

#[test]
fn every_codec_gives_back_what_it_was_given_at_every_level() {
    for codec in CODECS {
        for level in [None, Some(-1), Some(1), Some(9), Some(17), Some(i32::MIN), Some(i32::MAX)] {
            for size in [0, 1, 100, 32 << 10, (32 << 10) + 1, 300_000] {
                // The slowest levels are slow on large inputs.
                let size = if level == Some(i32::MAX) { size.min(1000) } else { size };
                let body = text(size);
                let packed = compress(codec, level, &body);
                assert_eq!(decompress(codec, &packed, size), Ok(body), "{codec} {level:?} {size}");
            }
        }
    }
}

#[test]
fn a_limit_is_exact_and_stops_a_bomb_of_every_codec() {
    let zeros = vec![0; 64 << 20];
    for codec in CODECS {
        let packed = compress(codec, None, &zeros);
        for limit in [0, 1, 1 << 20, zeros.len() - 1] {
            assert_eq!(
                decompress(codec, &packed, limit),
                Err(CompressionError::TooLarge { limit }),
                "{codec}"
            );
        }
        assert_eq!(decompress(codec, &packed, zeros.len()).map(|out| out.len()), Ok(zeros.len()));
    }
}

#[test]
fn a_body_that_is_cut_short_is_refused() {
    for codec in [Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
        let packed = compress(codec, None, &text(5000));
        for cut in 1..packed.len() {
            // A xerial stream has no end mark. Truncated between blocks, it is a valid shorter
            // stream, and up to three bytes after a block are ignored.
            let short = decompress(codec, &packed[..cut], 1 << 20);
            assert!(
                short.is_err() || (codec == Codec::Snappy && (16..20).contains(&cut)),
                "{codec} cut at {cut}"
            );
        }
    }
}

#[test]
fn streams_that_follow_one_another_are_read_as_kafkas_java_client_reads_them() {
    let one = text(100_000);
    let two = text(70_000);
    let both = [&one[..], &two].concat();
    for codec in [Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
        let joined = [compress(codec, None, &one), compress(codec, None, &two)].concat();
        // Of lz4, only the first frame is read.
        let expected = if codec == Codec::Lz4 { &one } else { &both };
        assert_eq!(decompress(codec, &joined, 1 << 20).as_ref(), Ok(expected), "{codec}");
        let first = one.len();
        let second = both.len() - 1;
        let limit = if codec == Codec::Lz4 { first - 1 } else { second };
        assert_eq!(
            decompress(codec, &joined, limit),
            Err(CompressionError::TooLarge { limit }),
            "{codec}"
        );
    }
}

#[test]
fn what_is_no_stream_behind_the_last_one_is_ignored_as_by_kafkas_java_client_but_for_zstd() {
    let body = text(5000);
    for codec in [Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
        let followed = [&compress(codec, None, &body)[..], &[0; 3]].concat();
        let read = decompress(codec, &followed, 1 << 20);
        if codec == Codec::Zstd {
            assert!(matches!(read, Err(CompressionError::Corrupt { .. })), "{read:?}");
        } else {
            assert_eq!(read.as_ref(), Ok(&body), "{codec}");
        }
    }
}

#[test]
fn skippable_frames_of_zstd_are_passed_over() {
    let body = text(5000);
    let packed = compress(Codec::Zstd, None, &body);
    let skippable = hex("5a2a4d180300000001020304")[..11].to_vec();
    for frames in [[&skippable[..], &packed], [&packed[..], &skippable]] {
        assert_eq!(decompress(Codec::Zstd, &frames.concat(), 1 << 20).as_ref(), Ok(&body));
    }
}

#[test]
fn bare_snappy_is_read_as_well_as_xerials_framing() {
    let body = text(100_000);
    let bare = snap::raw::Encoder::new().compress_vec(&body).unwrap();
    assert_eq!(decompress(Codec::Snappy, &bare, 1 << 20), Ok(body));
}

#[test]
fn a_declared_size_of_snappy_is_not_believed() {
    // 2 GiB declared by five bytes, bare and in xerial's framing.
    let bare = [0xff, 0xff, 0xff, 0xff, 0x07, 0];
    let framed = [&hex("82534e41505059000000000100000001")[..], &[0, 0, 0, 6], &bare].concat();
    for body in [&bare[..], &framed] {
        assert!(matches!(
            decompress(Codec::Snappy, body, CEILING_BYTES),
            Err(CompressionError::Corrupt { .. })
        ));
    }
    let huge_block = hex("82534e41505059000000000100000001ffffffff00");
    assert!(decompress(Codec::Snappy, &huge_block, 1 << 20).is_err());
}

#[test]
fn a_zstd_window_of_up_to_128_mib_is_read_and_a_larger_one_refused_before_it_is_allocated() {
    // A frame of one empty raw block whose header asks for a window of 2^log bytes.
    let frame = |log: u8| [&hex("28b52ffd00")[..], &[(log - 10) << 3], &hex("010000")].concat();
    for log in [10, 23, 25, 27] {
        assert_eq!(decompress(Codec::Zstd, &frame(log), 1 << 20), Ok(vec![]), "2^{log}");
        let demand = demand(Codec::Zstd, &frame(log));
        assert!(
            ((1 << log)..(1 << log) + (1 << 20)).contains(&demand.memory),
            "2^{log}: {demand:?}"
        );
    }
    assert!(decompress(Codec::Zstd, &frame(28), 1 << 20).is_err());
    assert!(decompress(Codec::Zstd, &frame(31), 1 << 20).is_err());
}

#[test]
fn what_decompression_takes_is_told_from_the_headers() {
    let body = text(3 << 20);
    // The memory must not include the whole body, except for raw snappy, which is a single block.
    for codec in [Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
        let packed = compress(codec, None, &body);
        let demand = demand(codec, &packed);
        assert!(demand.output >= body.len(), "{codec}: {demand:?}");
        let window = if codec == Codec::Zstd { 2 << 20 } else { 0 };
        assert!((window..window + (1 << 20)).contains(&demand.memory), "{codec}: {demand:?}");
    }
    let bare = snap::raw::Encoder::new().compress_vec(&body).unwrap();
    assert!(demand(Codec::Snappy, &bare).memory >= body.len());
    // The largest window counts, and a skippable frame has none.
    let small = compress(Codec::Zstd, None, b"small");
    let large = compress(Codec::Zstd, None, &body);
    let joined = [&small[..], &hex("502a4d180100000007"), &large, &small].concat();
    assert_eq!(demand(Codec::Zstd, &joined).memory, demand(Codec::Zstd, &large).memory);
    assert!(demand(Codec::Zstd, &joined).output > demand(Codec::Zstd, &large).output);
}

#[test]
fn zstd_without_a_content_size_is_read_as_the_java_client_writes_it() {
    let body = text(200_000);
    let mut encoder = zstd::stream::write::Encoder::new(Vec::new(), 3).unwrap();
    encoder.write_all(&body).unwrap();
    let packed = encoder.finish().unwrap();
    assert_eq!(packed[4] & 0b1110_0000, 0, "no content size, not a single segment");
    assert_eq!(decompress(Codec::Zstd, &packed, 1 << 20), Ok(body));
}

#[test]
fn lz4_is_written_in_independent_blocks_of_64_kib_with_a_true_header_checksum() {
    let packed = compress(Codec::Lz4, None, &text(100));
    // The bytes are the magic, the flags (version 1, independent blocks), the block size (64 KiB),
    // and the checksum: the second byte of xxHash32 over flags and block size.
    assert_eq!(packed[..7], hex("04224d18604082"));
    let mut wrong = packed.clone();
    wrong[6] ^= 1;
    assert!(decompress(Codec::Lz4, &wrong, 1000).is_err());
}

#[test]
fn lz4_that_java_clients_could_not_read_is_refused() {
    use lz4_flex::frame::{BlockMode, FrameEncoder, FrameInfo};
    let mut encoder =
        FrameEncoder::with_frame_info(FrameInfo::new().block_mode(BlockMode::Linked), Vec::new());
    encoder.write_all(&text(1000)).unwrap();
    let linked = encoder.finish().unwrap();
    assert!(decompress(Codec::Lz4, &linked, 10_000).is_err());
}

#[test]
fn an_empty_block_of_lz4_is_not_taken_for_the_end() {
    let body = text(1000);
    let mut empty_block = compress(Codec::Lz4, None, &body);
    empty_block.splice(7..7, hex("00000080"));
    assert_eq!(decompress(Codec::Lz4, &empty_block, 10_000), Ok(body));
}

#[test]
fn lz4_with_checksums_and_a_content_size_is_read_and_its_checksums_are_believed() {
    use lz4_flex::frame::{FrameEncoder, FrameInfo};
    let body = text(1000);
    let frame =
        FrameInfo::new().block_checksums(true).content_checksum(true).content_size(Some(1000));
    let mut encoder = FrameEncoder::with_frame_info(frame, Vec::new());
    encoder.write_all(&body).unwrap();
    let packed = encoder.finish().unwrap();
    assert_eq!(decompress(Codec::Lz4, &packed, 1000), Ok(body));
    let mut wrong = packed.clone();
    *wrong.last_mut().unwrap() ^= 1;
    assert!(decompress(Codec::Lz4, &wrong, 1000).is_err());
}
