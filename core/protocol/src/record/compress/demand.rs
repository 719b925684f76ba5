//! Computes the memory and output size of a decompression from the headers of the body, before
//! anything is decompressed.

use super::{CHUNK_BYTES, ZSTD_WINDOW_LOG, lz4, snappy};
use crate::record::batch::Codec;

/// A generous estimate of a decoder's memory without its window and its blocks.
const DECODER_BYTES: usize = 512 << 10;
/// The most bytes to which deflate expands one byte.
const DEFLATE_RATIO: usize = 1032;
/// The most bytes to which lz4 expands one byte.
const LZ4_RATIO: usize = 255;
/// The largest size of a decompressed zstd block.
const ZSTD_BLOCK_BYTES: usize = 128 << 10;

/// The highest level at which zstd's tables take only a few MiB.
const ZSTD_MODEST_LEVEL: i32 = 8;

/// Upper bounds for the cost of a decompression.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Demand {
    /// Memory in bytes.
    pub memory: usize,
    /// Decompressed bytes, as a measure of CPU time.
    pub output: usize,
}

/// Returns what a [`super::Decompressor`] needs for this body. A damaged body may need less.
pub fn demand(codec: Codec, body: &[u8]) -> Demand {
    let (memory, output) = match codec {
        Codec::None => return Demand { memory: 0, output: body.len() },
        Codec::Gzip => (CHUNK_BYTES, body.len().saturating_mul(DEFLATE_RATIO)),
        Codec::Snappy => snappy::block_bytes(body),
        // One block, compressed and decompressed.
        Codec::Lz4 => (2 * lz4::block_bytes(body), body.len().saturating_mul(LZ4_RATIO)),
        Codec::Zstd => zstd_frames(body),
    };

    Demand { memory: memory + DECODER_BYTES, output }
}

/// Returns the memory of a `Compressor` with an output of at most `most` bytes, and of the batch
/// that the output is copied into.
pub fn encoder_bytes(codec: Codec, level: Option<i32>, most: usize) -> usize {
    let tables = match codec {
        // The tables of the higher levels, for the largest window that we configure.
        Codec::Zstd if level.is_some_and(|level| level > ZSTD_MODEST_LEVEL) => 160 << 20,
        Codec::Zstd => 16 << 20,
        Codec::None | Codec::Gzip | Codec::Snappy | Codec::Lz4 => 1 << 20,
    };
    tables + most.saturating_mul(2)
}

/// Returns the largest window of all frames, and an upper bound for the decompressed size of all
/// blocks.
fn zstd_frames(mut body: &[u8]) -> (usize, usize) {
    let mut window = 0;
    let mut output = 0_usize;
    while let Some(frame) = take_frame(&mut body) {
        // The decoder refuses larger windows.
        window = window.max(frame.memory.min(1 << ZSTD_WINDOW_LOG));
        output = output.saturating_add(frame.output);
    }

    (window + CHUNK_BYTES, output)
}

/// Takes a frame off the body (RFC 8878, section 3.1). Returns `None` at the end and if the frame
/// is damaged.
fn take_frame(body: &mut &[u8]) -> Option<Demand> {
    const MAGIC: u32 = 0xfd2f_b528;
    const SKIPPABLE: u32 = 0x184d_2a50;
    let magic = take_number(body, 4)?;
    if magic as u32 & !0xf == SKIPPABLE {
        let length = take_number(body, 4)?;
        skip(body, usize::try_from(length).ok()?)?;
        return Some(Demand::default());
    }
    if magic as u32 != MAGIC {
        return None;
    }

    let (window, has_checksum) = take_window(body)?;
    let mut output = 0_usize;
    while let Some(header) = take_number(body, 3) {
        let size = (header >> 3) as usize;
        let (stored, decompressed) = match header >> 1 & 3 {
            0 => (size, size),
            1 => (1, size),
            _ => (size, ZSTD_BLOCK_BYTES),
        };

        output = output.saturating_add(decompressed);
        if skip(body, stored).is_none() || header & 1 == 1 {
            break;
        }
    }

    if has_checksum {
        skip(body, 4);
    }
    Some(Demand { memory: window, output })
}

/// Takes the rest of a frame header off the body. Returns the window size, and whether the frame
/// ends with a checksum.
fn take_window(body: &mut &[u8]) -> Option<(usize, bool)> {
    let descriptor = take_number(body, 1)?;
    let single_segment = descriptor >> 5 & 1 == 1;
    let declared = if single_segment { 0 } else { take_number(body, 1)? };
    skip(body, [0, 1, 2, 4][descriptor as usize & 3])?;

    let content_size = match descriptor >> 6 {
        0 if single_segment => take_number(body, 1)?,
        0 => 0,
        1 => take_number(body, 2)? + 256,
        2 => take_number(body, 4)?,
        _ => take_number(body, 8)?,
    };

    let base = 1_u64 << (10 + (declared >> 3));
    let window = if single_segment { content_size } else { base + base / 8 * (declared & 7) };
    Some((usize::try_from(window).unwrap_or(usize::MAX), descriptor >> 2 & 1 == 1))
}

fn take_number(body: &mut &[u8], bytes: usize) -> Option<u64> {
    let (number, rest) = body.split_at_checked(bytes)?;
    *body = rest;
    Some(number.iter().rev().fold(0, |n, byte| n << 8 | u64::from(*byte)))
}

fn skip(body: &mut &[u8], bytes: usize) -> Option<()> {
    *body = body.get(bytes..)?;
    Some(())
}
