//! Reads the records of a batch while it is decompressed, so that they are never all in memory.

use crate::record::batch::{Batch, Codec};
use crate::record::compress::{CompressionError, Compressor, Decompressor, Full};
use crate::record::iter::{RecordError, take_record};
use crate::record::varint::{self, CUT, take_i32, take_i64};

/// A record without the contents of its key, value and headers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Outline {
    pub(super) attributes: u8,
    pub(super) timestamp_delta: i64,
    pub(super) offset_delta: i32,
    pub(super) has_key: bool,
    /// Size in bytes of everything from the key's length on.
    pub(super) contents: usize,
}

/// An iterator over the records of a batch. It ends after the first error.
pub(super) struct Stream<'a> {
    from: Decompressor<'a>,
    index: i32,
    count: i32,
}

/// Why a record cannot be read.
enum Fault {
    Record(&'static str),
    Body(CompressionError),
}

impl Outline {
    /// Returns the size of the record including its length field, if it is record `index` of its
    /// batch.
    #[inline]
    pub(super) fn size_at(&self, index: i32) -> usize {
        let size = self.length_at(index);
        varint::size(size as i64) + size
    }

    /// Returns the same without the length field.
    #[inline]
    pub(super) fn length_at(&self, index: i32) -> usize {
        1 + varint::size(self.timestamp_delta) + varint::size(i64::from(index)) + self.contents
    }
}

impl<'a> Stream<'a> {
    /// Opens the body of a batch. A compressed body may decompress to at most `limit` bytes.
    pub(super) fn open(
        batch: &Batch,
        body: &'a [u8],
        limit: usize,
    ) -> Result<Stream<'a>, RecordError> {
        let codec = batch.header().codec().ok_or(RecordError::UnknownCodec)?;
        let limit = if codec == Codec::None { body.len() } else { limit };
        Ok(Stream {
            from: Decompressor::new(codec, body, limit)?,
            index: 0,
            count: batch.header().count,
        })
    }

    #[inline(always)]
    fn take(&mut self) -> Result<Outline, Fault> {
        let chunk = self.from.chunk()?;
        let mut rest = chunk;

        // Most records lie within one chunk.
        let is_whole =
            take_i32(&mut rest).is_ok_and(|length| length < 0 || length as usize <= rest.len());
        if !is_whole {
            return self.take_in_pieces();
        }

        let mut rest = chunk;
        let raw = take_record(&mut rest)?;
        let outline = Outline {
            attributes: raw.attributes,
            timestamp_delta: raw.timestamp_delta,
            offset_delta: raw.offset_delta,
            has_key: raw.key.is_some(),
            contents: raw.contents.len(),
        };

        let bytes = chunk.len() - rest.len();
        self.from.consume(bytes);
        Ok(outline)
    }

    #[cold]
    fn take_in_pieces(&mut self) -> Result<Outline, Fault> {
        let (mut record, outline) = Piece::begin(&mut self.from)?;
        let has_key = record.skip_nullable()?;
        record.skip_nullable()?;

        let headers = record.take_i32()?;
        if headers < 0 {
            return Err(Fault::Record("its count of headers is negative"));
        }

        for _ in 0..headers {
            if !record.skip_nullable()? {
                return Err(Fault::Record("a header has no key"));
            }
            record.skip_nullable()?;
        }

        if record.left > 0 {
            return Err(Fault::Record("its length includes bytes after its last header"));
        }
        Ok(Outline { has_key, ..outline })
    }

    /// Reads to the end of the body, so that the codec's checksum is checked. Fails if bytes follow
    /// the last record.
    fn end(&mut self) -> Result<(), RecordError> {
        let mut bytes = 0;
        loop {
            match self.from.chunk()?.len() {
                0 if bytes == 0 => return Ok(()),
                0 => return Err(RecordError::Trailing { bytes }),
                more => {
                    bytes += more;
                    self.from.consume(more);
                }
            }
        }
    }

    /// Copies the records to `out` and numbers them from 0 without gaps.
    ///
    /// # Panics
    /// Panics if a record cannot be read. Copy only records that have been read before.
    pub(super) fn copy(mut self, out: &mut Compressor) -> Result<(), Full> {
        let mut head = Vec::new();
        for index in 0..self.count {
            let (mut record, outline) = Piece::begin(&mut self.from)
                .unwrap_or_else(|_| panic!("record {index} was read before"));
            head.clear();
            varint::put(&mut head, outline.length_at(index) as i64);
            head.push(outline.attributes);
            varint::put(&mut head, outline.timestamp_delta);
            varint::put(&mut head, i64::from(index));
            out.write(&head)?;

            while record.left > 0 {
                let chunk =
                    record.chunk().unwrap_or_else(|_| panic!("record {index} was read before"));
                out.write(chunk)?;
                let bytes = chunk.len();
                record.consume(bytes);
            }
        }

        Ok(())
    }
}

impl Iterator for Stream<'_> {
    type Item = Result<Outline, RecordError>;

    #[inline(always)]
    fn next(&mut self) -> Option<Self::Item> {
        if self.index >= self.count {
            return self.end().err().map(Err);
        }

        let record = self.index;
        self.index += 1;
        Some(self.take().map_err(|fault| {
            self.count = 0;
            match fault {
                Fault::Record(what) => RecordError::Malformed { record, what },
                Fault::Body(error) => RecordError::Compression(error),
            }
        }))
    }
}

/// The rest of a record that spans several chunks.
struct Piece<'s, 'a> {
    from: &'s mut Decompressor<'a>,
    left: usize,
}

impl<'s, 'a> Piece<'s, 'a> {
    /// Takes the fields before a record's key. `has_key` of the outline is not set yet.
    fn begin(from: &'s mut Decompressor<'a>) -> Result<(Piece<'s, 'a>, Outline), Fault> {
        let mut record = Piece { from, left: usize::MAX };
        let length = record.take_i32()?;
        record.left =
            usize::try_from(length).map_err(|_| Fault::Record("its length is negative"))?;

        let attributes = record.take_u8()?;
        let timestamp_delta = record.take_i64()?;
        let offset_delta = record.take_i32()?;
        let contents = record.left;
        Ok((
            record,
            Outline { attributes, timestamp_delta, offset_delta, has_key: false, contents },
        ))
    }

    fn chunk(&mut self) -> Result<&[u8], Fault> {
        let chunk = self.from.chunk()?;
        match chunk.len().min(self.left) {
            0 => Err(Fault::Record(CUT)),
            bytes => Ok(&chunk[..bytes]),
        }
    }

    fn consume(&mut self, bytes: usize) {
        self.from.consume(bytes);
        self.left -= bytes;
    }

    fn take_u8(&mut self) -> Result<u8, Fault> {
        let byte = self.chunk()?[0];
        self.consume(1);
        Ok(byte)
    }

    fn take_i32(&mut self) -> Result<i32, Fault> {
        Ok(take_i32(&mut &self.take_varint::<5>()?[..])?)
    }

    fn take_i64(&mut self) -> Result<i64, Fault> {
        Ok(take_i64(&mut &self.take_varint::<10>()?[..])?)
    }

    /// Returns the bytes of a varint, padded with zeros. Reads at most `MAX_LENGTH` bytes, the longest
    /// varint of the type. If the varint has not ended by then, it is invalid, and the caller's
    /// parser refuses it.
    fn take_varint<const MAX_LENGTH: usize>(&mut self) -> Result<[u8; MAX_LENGTH], Fault> {
        let mut bytes = [0; MAX_LENGTH];
        for byte in &mut bytes {
            *byte = self.take_u8()?;
            if *byte < 0x80 {
                break;
            }
        }

        Ok(bytes)
    }

    /// Skips a key or a value. Returns false if it is null.
    fn skip_nullable(&mut self) -> Result<bool, Fault> {
        let length = self.take_i32()?;
        if length == -1 {
            return Ok(false);
        }

        let mut length =
            usize::try_from(length).map_err(|_| Fault::Record("a length in it is negative"))?;
        while length > 0 {
            let bytes = self.chunk()?.len().min(length);
            self.consume(bytes);
            length -= bytes;
        }

        Ok(true)
    }
}

impl From<&'static str> for Fault {
    fn from(what: &'static str) -> Fault {
        Fault::Record(what)
    }
}

impl From<CompressionError> for Fault {
    fn from(error: CompressionError) -> Fault {
        Fault::Body(error)
    }
}

#[cfg(test)]
mod tests;
