//! Snappy, both raw, as librdkafka sends it, and in the framing of xerial's `SnappyOutputStream`.

use std::io::{self, Write};

use snap::raw::{Decoder, Encoder, decompress_len};

use super::{CompressionError, corrupt};
use crate::record::batch::Codec::Snappy;

/// The first bytes of a xerial stream. Its version and the oldest compatible version follow.
const MAGIC: &[u8; 8] = b"\x82SNAPPY\0";
/// The magic and both versions.
const HEADER: &[u8; 16] = b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01";
/// The number of bytes that xerial's stream compresses at a time.
const BLOCK_BYTES: usize = 32 << 10;
/// The highest compression ratio: the densest element of snappy's format is a copy of 64 bytes,
/// which takes three bytes.
const MAX_RATIO: usize = 22;

/// Reads a body block by block. A raw body is a single block.
pub(super) struct Blocks<'a> {
    rest: &'a [u8],
    framed: bool,
    /// The current block, decompressed. Its first `read` bytes have been read.
    block: Vec<u8>,
    read: usize,
}

impl<'a> Blocks<'a> {
    pub(super) fn new(body: &'a [u8]) -> Result<Blocks<'a>, CompressionError> {
        if body.is_empty() {
            return Err(corrupt(Snappy, "it is empty"));
        }
        Ok(Blocks { rest: body, framed: body.starts_with(MAGIC), block: Vec::new(), read: 0 })
    }

    /// Returns the next decompressed bytes. Fails if the next block is larger than `left` bytes.
    pub(super) fn chunk(
        &mut self,
        left: usize,
        too_large: &CompressionError,
    ) -> Result<&[u8], CompressionError> {
        while self.read == self.block.len()
            && let Some(block) =
                take_block(&mut self.rest, self.framed).map_err(|e| corrupt(Snappy, e))?
        {
            let declared = declared_bytes(block)?;
            if declared > left {
                return Err(too_large.clone());
            }

            self.read = 0;
            self.block.resize(declared, 0);
            let written = Decoder::new().decompress(block, &mut self.block);
            self.block.truncate(written.map_err(|e| corrupt(Snappy, e))?);
        }

        Ok(&self.block[self.read..])
    }

    pub(super) fn consume(&mut self, bytes: usize) {
        self.read += bytes;
    }
}

/// Returns the decompressed sizes of the largest block and of all blocks. Stops at the first
/// malformed block.
pub(super) fn block_bytes(body: &[u8]) -> (usize, usize) {
    let mut rest = body;
    let framed = body.starts_with(MAGIC);
    let mut largest = 0;
    let mut all = 0_usize;

    while let Ok(Some(block)) = take_block(&mut rest, framed) {
        let Ok(declared) = declared_bytes(block) else { break };
        largest = largest.max(declared);
        all = all.saturating_add(declared);
    }

    (largest, all)
}

/// Takes the next block off the body. Headers may appear between blocks, because streams can be
/// concatenated.
fn take_block<'a>(rest: &mut &'a [u8], framed: bool) -> Result<Option<&'a [u8]>, &'static str> {
    if !framed {
        return Ok(Some(std::mem::take(rest)).filter(|block| !block.is_empty()));
    }

    while rest.starts_with(MAGIC) {
        *rest = rest.get(HEADER.len()..).ok_or("its header is cut short")?;
    }

    // Java ignores a rest that is too short for the length of a block.
    let Some((length, after)) = rest.split_first_chunk::<4>() else { return Ok(None) };
    let length = u32::from_be_bytes(*length) as usize;
    let (block, after) = after.split_at_checked(length).ok_or("a block is cut short")?;
    *rest = after;
    Ok(Some(block))
}

/// Returns the decompressed size that a block declares. Refuses a size that its bytes cannot reach.
fn declared_bytes(block: &[u8]) -> Result<usize, CompressionError> {
    let declared = decompress_len(block).map_err(|e| corrupt(Snappy, e))?;
    if declared > block.len().saturating_mul(MAX_RATIO) {
        return Err(corrupt(Snappy, "a block declares more bytes than it can hold"));
    }
    Ok(declared)
}

/// Writes xerial's framing, which all clients can read.
pub(in crate::record) struct Writer<W> {
    out: W,
    /// Whether the header has been written.
    begun: bool,
    /// The bytes of the next block so far.
    block: Vec<u8>,
}

impl<W: Write> Writer<W> {
    pub(super) fn new(out: W) -> Writer<W> {
        Writer { out, begun: false, block: Vec::new() }
    }

    pub(super) fn write_all(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            let (now, later) = bytes.split_at(bytes.len().min(BLOCK_BYTES - self.block.len()));
            self.block.extend_from_slice(now);
            if self.block.len() == BLOCK_BYTES {
                self.write_block()?;
            }
            bytes = later;
        }

        Ok(())
    }

    fn write_block(&mut self) -> io::Result<()> {
        self.begin()?;
        let packed =
            Encoder::new().compress_vec(&self.block).expect("snappy compresses any 32 KiB");
        self.block.clear();
        self.out.write_all(&(packed.len() as u32).to_be_bytes())?;
        self.out.write_all(&packed)
    }

    fn begin(&mut self) -> io::Result<()> {
        if std::mem::replace(&mut self.begun, true) { Ok(()) } else { self.out.write_all(HEADER) }
    }

    pub(super) fn finish(mut self) -> io::Result<W> {
        self.begin()?;
        if !self.block.is_empty() {
            self.write_block()?;
        }
        Ok(self.out)
    }
}
