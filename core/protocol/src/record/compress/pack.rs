//! Compresses bytes into memory, up to a size limit.

use std::io::{self, Write};

use flate2::Compression;
use flate2::write::GzEncoder;
use lz4_flex::frame::{BlockMode, BlockSize, FrameEncoder, FrameInfo};
use zstd::stream::write::Encoder as ZstdEncoder;

use super::snappy;
use crate::record::batch::Codec;

/// The default levels of zstd and gzip.
const ZSTD_LEVEL: i32 = 3;
const GZIP_LEVEL: u32 = 6;
/// The largest zstd window that we write: 8 MiB, which RFC 8878 recommends every decoder to
/// support.
const ZSTD_WINDOW_LOG: u32 = 23;

/// The compressed bytes exceed the limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::record) struct Full;

/// Compresses a stream of bytes into memory.
pub(in crate::record) enum Compressor {
    Plain(Bounded),
    Gzip(GzEncoder<Bounded>),
    Snappy(snappy::Writer<Bounded>),
    Lz4(Box<FrameEncoder<Bounded>>),
    Zstd(ZstdEncoder<'static, Bounded>),
}

impl Compressor {
    /// Expects exactly `size` bytes of input and fails if the output exceeds `most` bytes. Without
    /// a level, the codec's default is used.
    pub(in crate::record) fn new(
        codec: Codec,
        level: Option<i32>,
        size: usize,
        most: usize,
    ) -> Compressor {
        let out = Bounded { bytes: Vec::new(), most };
        match codec {
            Codec::None => Compressor::Plain(out),
            Codec::Gzip => Compressor::Gzip(GzEncoder::new(out, gzip_level(level))),
            Codec::Snappy => Compressor::Snappy(snappy::Writer::new(out)),
            Codec::Lz4 => {
                let frame = FrameInfo::new()
                    .block_mode(BlockMode::Independent)
                    .block_size(BlockSize::Max64KB);
                Compressor::Lz4(Box::new(FrameEncoder::with_frame_info(frame, out)))
            }
            Codec::Zstd => {
                let encoder = zstd(out, level.unwrap_or(ZSTD_LEVEL), size);
                Compressor::Zstd(encoder.expect("zstd takes every level and size"))
            }
        }
    }

    pub(in crate::record) fn write(&mut self, bytes: &[u8]) -> Result<(), Full> {
        full(match self {
            Compressor::Plain(out) => out.write_all(bytes),
            Compressor::Gzip(encoder) => encoder.write_all(bytes),
            Compressor::Snappy(writer) => writer.write_all(bytes),
            Compressor::Lz4(encoder) => encoder.write_all(bytes),
            Compressor::Zstd(encoder) => encoder.write_all(bytes),
        })
    }

    pub(in crate::record) fn finish(self) -> Result<Vec<u8>, Full> {
        let out = full(match self {
            Compressor::Plain(out) => Ok(out),
            Compressor::Gzip(encoder) => encoder.finish(),
            Compressor::Snappy(writer) => writer.finish(),
            Compressor::Lz4(encoder) => encoder.finish().map_err(io::Error::from),
            Compressor::Zstd(encoder) => encoder.finish(),
        })?;

        Ok(out.bytes)
    }
}

fn gzip_level(level: Option<i32>) -> Compression {
    Compression::new(match level {
        None | Some(i32::MIN..=-1) => GZIP_LEVEL,
        Some(level) => level.clamp(1, 9) as u32,
    })
}

/// Creates a zstd encoder for an input of `size` bytes. With the size known, zstd uses no more
/// memory than that size needs, and readers see in the frame how large a window they need.
fn zstd(out: Bounded, level: i32, size: usize) -> io::Result<ZstdEncoder<'static, Bounded>> {
    let mut encoder = ZstdEncoder::new(out, level)?;
    encoder.set_pledged_src_size(Some(size as u64))?;
    if size > 1 << ZSTD_WINDOW_LOG {
        encoder.window_log(ZSTD_WINDOW_LOG)?;
    }
    Ok(encoder)
}

/// A buffer with a size limit.
pub(in crate::record) struct Bounded {
    bytes: Vec<u8>,
    most: usize,
}

impl Write for Bounded {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if bytes.len() > self.most - self.bytes.len() {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.bytes.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn full<T>(result: io::Result<T>) -> Result<T, Full> {
    result.map_err(|error| {
        assert_eq!(error.kind(), io::ErrorKind::FileTooLarge, "compressing in memory: {error}");
        Full
    })
}
