//! Reads lz4 like Kafka's Java client (`Lz4BlockInputStream`): one frame of independent blocks.
//! Bytes after the frame are ignored.

use std::io::{self, BufRead};

use lz4_flex::frame::FrameDecoder;

use super::{CompressionError, corrupt};
use crate::record::batch::Codec::Lz4;

const MAGIC: [u8; 4] = 0x184D_2204_u32.to_le_bytes();
const INDEPENDENT_BLOCKS: u8 = 1 << 5;
const BLOCK_CHECKSUMS: u8 = 1 << 4;
const CONTENT_SIZE: u8 = 1 << 3;
const CONTENT_CHECKSUM: u8 = 1 << 2;
const DICTIONARY: u8 = 1;
/// The bit in a block's length that marks an uncompressed block.
const STORED: u32 = 1 << 31;

/// Reads the first frame of a body, block by block.
pub(super) struct Blocks<'a> {
    frame: FrameDecoder<&'a [u8]>,
}

impl<'a> Blocks<'a> {
    pub(super) fn new(body: &'a [u8]) -> Result<Blocks<'a>, CompressionError> {
        let length = frame_length(body).map_err(|why| corrupt(Lz4, why))?;
        Ok(Blocks { frame: FrameDecoder::new(&body[..length]) })
    }

    pub(super) fn chunk(&mut self) -> io::Result<&[u8]> {
        // The decoder also returns nothing for an empty block, so read on to the end of the frame.
        while self.frame.fill_buf()?.is_empty() && !self.frame.get_ref().is_empty() {}
        self.frame.fill_buf()
    }

    pub(super) fn consume(&mut self, bytes: usize) {
        self.frame.consume(bytes);
    }
}

/// Returns the largest block size that the frame declares, or 0 if there is no frame.
pub(super) fn block_bytes(body: &[u8]) -> usize {
    match body {
        [_, _, _, _, _, sizes, ..] => 1 << (8 + 2 * u32::from(sizes >> 4 & 7)),
        _ => 0,
    }
}

/// Returns the length of the frame including its end mark. The decoder itself would not notice a
/// missing end mark. Refuses frames that the Java client cannot read: dependent blocks,
/// dictionaries, the legacy format.
fn frame_length(body: &[u8]) -> Result<usize, &'static str> {
    const CUT: &str = "its frame is cut short";
    let (&[_, _, _, _, flags, _], _) = body.split_first_chunk::<6>().ok_or(CUT)?;
    if body[..4] != MAGIC {
        return Err("it is no lz4 frame");
    }
    if flags & INDEPENDENT_BLOCKS == 0 {
        return Err("its blocks depend on each other, which Java clients cannot read");
    }
    if flags & DICTIONARY != 0 {
        return Err("it needs a dictionary");
    }

    let mut at = if flags & CONTENT_SIZE != 0 { 15 } else { 7 };
    let checksum = if flags & BLOCK_CHECKSUMS != 0 { 4 } else { 0 };
    loop {
        let length = body.get(at..).and_then(|b| b.first_chunk::<4>()).ok_or(CUT)?;
        at += 4;
        match u32::from_le_bytes(*length) {
            0 => break,
            n => at = at.checked_add((n & !STORED) as usize + checksum).ok_or(CUT)?,
        }
    }

    at += if flags & CONTENT_CHECKSUM != 0 { 4 } else { 0 };
    if at > body.len() { Err(CUT) } else { Ok(at) }
}
