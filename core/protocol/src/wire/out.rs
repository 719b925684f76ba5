//! An output buffer for frames. It reuses one buffer for fields and never copies record bytes.

use bytes::{Bytes, BytesMut};

use crate::wire::fault::Fault;
use crate::wire::reader::MAX_STRING;

/// One or more length-prefixed frames under construction, in order.
///
/// Fields are written to one buffer. A chunk of records is kept by reference, together with its
/// position in that buffer. [`Out::take`] splits the buffer at those positions. The memory of the
/// buffer is reused once all chunks taken from it have been dropped.
#[derive(Debug, Default)]
pub struct Out {
    fields: BytesMut,
    spliced: Vec<(usize, Bytes)>,
}

/// The start of a frame, where the output is truncated if the frame cannot be finished.
#[derive(Clone, Copy)]
pub(crate) struct FrameStart {
    fields: usize,
    spliced: usize,
}

impl Out {
    /// Returns an empty output.
    pub fn new() -> Out {
        Out::default()
    }

    /// Moves all bytes written so far to the end of `chunks`, which must be sent in order.
    pub fn take(&mut self, chunks: &mut Vec<Bytes>) {
        let mut cut = 0;
        for (position, chunk) in self.spliced.drain(..) {
            if position > cut {
                chunks.push(self.fields.split_to(position - cut).freeze());
                cut = position;
            }
            if !chunk.is_empty() {
                chunks.push(chunk);
            }
        }

        if !self.fields.is_empty() {
            chunks.push(self.fields.split().freeze());
        }
    }

    /// Returns all bytes written so far in one piece. This copies them, so use it only for tests
    /// and small frames.
    pub fn take_joined(&mut self) -> Bytes {
        let mut chunks = Vec::new();
        self.take(&mut chunks);
        match chunks.len() {
            1 => chunks.remove(0),
            _ => chunks.concat().into(),
        }
    }

    /// Begins a frame and leaves room for its length.
    pub(crate) fn begin_frame(&mut self) -> FrameStart {
        let start = FrameStart { fields: self.fields.len(), spliced: self.spliced.len() };
        self.put(&0_i32.to_be_bytes());
        start
    }

    /// Writes the frame's length.
    pub(crate) fn end_frame(&mut self, start: FrameStart) -> Result<(), Fault> {
        let spliced: usize =
            self.spliced[start.spliced..].iter().map(|(_, chunk)| chunk.len()).sum();
        let length = self.fields.len() - start.fields - 4 + spliced;
        let prefix = i32::try_from(length).map_err(|_| Fault::TooLong(length))?;
        self.fields[start.fields..start.fields + 4].copy_from_slice(&prefix.to_be_bytes());
        Ok(())
    }

    /// Discards an unfinished frame.
    pub(crate) fn drop_frame(&mut self, start: FrameStart) {
        self.fields.truncate(start.fields);
        self.spliced.truncate(start.spliced);
    }

    /// Appends record bytes by reference.
    pub(crate) fn splice(&mut self, chunk: Bytes) {
        self.spliced.push((self.fields.len(), chunk));
    }

    /// Appends bytes. Unlike those of `BufMut`, this copy is inlined, so that a number needs no
    /// call.
    #[inline]
    pub(crate) fn put(&mut self, bytes: &[u8]) {
        self.fields.extend_from_slice(bytes);
    }

    #[inline]
    pub(crate) fn uvarint(&mut self, mut value: u32) {
        while value >= 0x80 {
            self.put(&[value as u8 | 0x80]);
            value >>= 7;
        }
        self.put(&[value as u8]);
    }

    /// Writes the length of a string, or null for `None`.
    pub(crate) fn string_length(
        &mut self,
        flexible: bool,
        length: Option<usize>,
    ) -> Result<(), Fault> {
        if let Some(length) = length.filter(|l| *l > MAX_STRING) {
            return Err(Fault::TooLong(length));
        }

        if flexible {
            self.uvarint(length.map_or(0, |l| l as u32 + 1));
        } else {
            self.put(&length.map_or(-1, |l| l as i16).to_be_bytes());
        }

        Ok(())
    }

    /// Writes the length of a bytes or records field, or the count of an array. `None` stands for
    /// null.
    #[inline]
    pub(crate) fn length(&mut self, flexible: bool, length: Option<usize>) -> Result<(), Fault> {
        if let Some(length) = length.filter(|l| *l > i32::MAX as usize) {
            return Err(Fault::TooLong(length));
        }

        if flexible {
            self.uvarint(length.map_or(0, |l| l as u32 + 1));
        } else {
            self.put(&length.map_or(-1, |l| l as i32).to_be_bytes());
        }

        Ok(())
    }

    /// Writes one tagged field: tag, size, contents. The contents are written first and then moved
    /// to make room for their size.
    pub(crate) fn tagged<E>(
        &mut self,
        tag: u32,
        contents: impl FnOnce(&mut Out) -> Result<(), E>,
    ) -> Result<(), E> {
        self.uvarint(tag);
        let from = self.fields.len();
        let spliced = self.spliced.len();
        contents(self)?;
        assert_eq!(
            spliced,
            self.spliced.len(),
            "no tagged field of Kafka's protocol carries records"
        );

        let end = self.fields.len();
        self.uvarint((end - from) as u32);
        self.fields[from..].rotate_left(end - from);
        Ok(())
    }
}
