//! One reader and one writer for all codecs, with limits on the size of the output and on memory.

mod demand;
mod gzip;
mod lz4;
mod pack;
mod snappy;

use std::fmt;
use std::io::{BufRead, BufReader};

use zstd::stream::read::Decoder as ZstdDecoder;

use crate::record::batch::Codec;

pub use demand::{Demand, demand, encoder_bytes};
pub(super) use pack::{Compressor, Full};

/// The largest size to which a body is decompressed, whatever the configs say. It is a quarter of
/// what the length field of a batch can express, so that the batch can be written again.
pub const CEILING_BYTES: usize = 512 << 20;
/// The largest zstd window that a frame may ask for: 128 MiB, the limit of libzstd and of Kafka's
/// Java client.
const ZSTD_WINDOW_LOG: u32 = 27;
/// The number of bytes that are decompressed at a time.
const CHUNK_BYTES: usize = 64 << 10;

/// Why a body cannot be decompressed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CompressionError {
    /// The output would exceed the limit.
    #[error("the batch decompresses to more than {limit} bytes")]
    TooLarge {
        /// The limit in bytes.
        limit: usize,
    },
    /// The body is not valid for its codec.
    #[error("the batch does not decompress with {codec}: {why}")]
    Corrupt {
        /// The codec.
        codec: Codec,
        /// The decoder's error.
        why: String,
    },
}

/// Decompresses the body of a batch piece by piece. It keeps one piece and the codec's window in
/// memory: see [`demand()`]. It trusts no size that the input declares.
pub struct Decompressor<'a> {
    codec: Codec,
    source: Source<'a>,
    limit: usize,
    /// The number of bytes that may still be read.
    left: usize,
}

enum Source<'a> {
    Plain(&'a [u8]),
    Gzip(BufReader<gzip::Members<'a>>),
    Snappy(snappy::Blocks<'a>),
    Lz4(lz4::Blocks<'a>),
    Zstd(BufReader<ZstdDecoder<'static, &'a [u8]>>),
}

impl<'a> Decompressor<'a> {
    /// Starts to decompress a body, to at most `limit` bytes.
    pub fn new(
        codec: Codec,
        body: &'a [u8],
        limit: usize,
    ) -> Result<Decompressor<'a>, CompressionError> {
        let source = match codec {
            Codec::None => Source::Plain(body),
            Codec::Gzip => {
                Source::Gzip(BufReader::with_capacity(CHUNK_BYTES, gzip::Members::new(body)))
            }
            Codec::Snappy => Source::Snappy(snappy::Blocks::new(body)?),
            Codec::Lz4 => Source::Lz4(lz4::Blocks::new(body)?),
            Codec::Zstd => {
                let mut decoder = ZstdDecoder::with_buffer(body).map_err(|e| corrupt(codec, e))?;
                decoder.window_log_max(ZSTD_WINDOW_LOG).map_err(|e| corrupt(codec, e))?;
                Source::Zstd(BufReader::with_capacity(CHUNK_BYTES, decoder))
            }
        };

        Ok(Decompressor { codec, source, limit, left: limit })
    }

    /// Returns the next decompressed bytes, as many as are available. Returns none at the end.
    #[inline]
    pub fn chunk(&mut self) -> Result<&[u8], CompressionError> {
        match self.source {
            Source::Plain(rest) if rest.len() <= self.left => Ok(rest),
            _ => self.limited_chunk(),
        }
    }

    fn limited_chunk(&mut self) -> Result<&[u8], CompressionError> {
        let too_large = CompressionError::TooLarge { limit: self.limit };
        let chunk = match &mut self.source {
            Source::Plain(rest) => Ok(*rest),
            Source::Gzip(reader) => reader.fill_buf(),
            Source::Snappy(blocks) => return blocks.chunk(self.left, &too_large),
            Source::Lz4(blocks) => blocks.chunk(),
            Source::Zstd(reader) => reader.fill_buf(),
        };

        let chunk = chunk.map_err(|e| corrupt(self.codec, e))?;
        if self.left == 0 && !chunk.is_empty() {
            return Err(too_large);
        }
        Ok(&chunk[..chunk.len().min(self.left)])
    }

    /// Marks the first bytes of the chunk as read.
    #[inline]
    pub fn consume(&mut self, bytes: usize) {
        self.left -= bytes;
        match &mut self.source {
            Source::Plain(rest) => *rest = &rest[bytes..],
            Source::Gzip(reader) => reader.consume(bytes),
            Source::Snappy(blocks) => blocks.consume(bytes),
            Source::Lz4(blocks) => blocks.consume(bytes),
            Source::Zstd(reader) => reader.consume(bytes),
        }
    }
}

/// Decompresses the body of a batch, to at most `limit` bytes and never more than
/// [`CEILING_BYTES`].
pub fn decompress(codec: Codec, body: &[u8], limit: usize) -> Result<Vec<u8>, CompressionError> {
    let limit = limit.min(CEILING_BYTES);
    let mut from = Decompressor::new(codec, body, limit)?;
    let mut out = Vec::with_capacity(body.len().saturating_mul(4).min(limit));

    loop {
        let chunk = from.chunk()?;
        if chunk.is_empty() {
            return Ok(out);
        }
        out.extend_from_slice(chunk);
        let bytes = chunk.len();
        from.consume(bytes);
    }
}

/// Compresses the records of a batch. A level outside the codec's range is replaced by the nearest
/// valid one, and `None` by the codec's default.
pub fn compress(codec: Codec, level: Option<i32>, body: &[u8]) -> Vec<u8> {
    let mut out = Compressor::new(codec, level, body.len(), usize::MAX);
    out.write(body).and_then(|()| out.finish()).expect("memory is the only limit")
}

fn corrupt(codec: Codec, why: impl fmt::Display) -> CompressionError {
    CompressionError::Corrupt { codec, why: why.to_string() }
}

#[cfg(test)]
mod tests;
