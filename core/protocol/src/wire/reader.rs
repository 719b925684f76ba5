//! Reads Kafka's primitive types from a frame. It never panics, checks all lengths, and does not
//! copy byte fields.

use std::borrow::Cow;

use bytes::Bytes;

use crate::record::varint;
use crate::wire::fault::{Fault, MAX_REQUEST_ELEMENTS, WireError};

/// The longest string in Kafka's protocol, in bytes.
pub(crate) const MAX_STRING: usize = i16::MAX as usize;

/// Reads the field with a tag if the version has it, and returns whether it has.
type KnownTags<'a, 'f> = dyn FnMut(u32, &mut Reader<'a>) -> Result<bool, WireError> + 'f;

/// The unread rest of a frame. Byte fields are returned as slices that share the frame's memory.
pub(crate) struct Reader<'a> {
    frame: &'a Bytes,
    rest: &'a [u8],
    /// The elements that all further arrays may have together.
    elements_left: usize,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(frame: &'a Bytes) -> Reader<'a> {
        Reader { frame, rest: frame, elements_left: usize::MAX }
    }

    /// Returns a reader that accepts at most [`MAX_REQUEST_ELEMENTS`].
    pub(crate) fn of_request(frame: &'a Bytes) -> Reader<'a> {
        Reader { elements_left: MAX_REQUEST_ELEMENTS, ..Reader::new(frame) }
    }

    /// Counts the elements of an array.
    #[inline]
    pub(crate) fn count_elements(&mut self, count: usize) -> Result<(), Fault> {
        self.elements_left = self.elements_left.checked_sub(count).ok_or(Fault::TooManyEntries)?;
        Ok(())
    }

    /// Returns the number of unread bytes.
    pub(crate) fn left(&self) -> usize {
        self.rest.len()
    }

    #[inline]
    pub(crate) fn take(&mut self, bytes: usize) -> Result<&'a [u8], Fault> {
        match self.rest.split_at_checked(bytes) {
            Some((taken, rest)) => {
                self.rest = rest;
                Ok(taken)
            }
            None => Err(Fault::Truncated { wanted: bytes, left: self.rest.len() }),
        }
    }

    #[inline]
    pub(crate) fn array<const N: usize>(&mut self) -> Result<[u8; N], Fault> {
        match self.rest.split_first_chunk::<N>() {
            Some((taken, rest)) => {
                self.rest = rest;
                Ok(*taken)
            }
            None => Err(Fault::Truncated { wanted: N, left: self.rest.len() }),
        }
    }

    /// Reads an unsigned varint of at most 32 bits. It may be padded with zeros up to five bytes,
    /// as in Kafka.
    #[inline]
    pub(crate) fn uvarint(&mut self) -> Result<u32, Fault> {
        varint::take_u32(&mut self.rest).map_err(|why| match why {
            varint::CUT => Fault::Truncated { wanted: 1, left: 0 },
            _ => Fault::Varint,
        })
    }

    /// Reads the length of a string, or `None` for null.
    #[inline]
    pub(crate) fn string_length(&mut self, flexible: bool) -> Result<Option<usize>, Fault> {
        let length = if flexible {
            i64::from(self.uvarint()?) - 1
        } else {
            i64::from(i16::from_be_bytes(self.array()?))
        };

        let length = checked_length(length)?;
        match length {
            Some(length) if length > MAX_STRING => Err(Fault::BadLength(length as i64)),
            length => Ok(length),
        }
    }

    /// Reads the length of a bytes or records field, or the count of an array. Returns `None` for
    /// null.
    #[inline]
    pub(crate) fn length(&mut self, flexible: bool) -> Result<Option<usize>, Fault> {
        checked_length(if flexible {
            i64::from(self.uvarint()?) - 1
        } else {
            i64::from(i32::from_be_bytes(self.array()?))
        })
    }

    /// Returns the next `length` bytes as a slice that shares the frame's memory.
    pub(crate) fn bytes(&mut self, length: usize) -> Result<Bytes, Fault> {
        let taken = self.take(length)?;
        Ok(self.frame.slice_ref(taken))
    }

    /// Reads a string. Invalid UTF-8 is replaced with U+FFFD, as in Kafka. Fails if the result is
    /// too long to be sent back.
    pub(crate) fn string(&mut self, length: usize) -> Result<String, Fault> {
        let bytes = self.take(length)?;

        // Valid text, which nearly all is, passes the strict check faster.
        let text =
            str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Cow::Borrowed);
        if text.len() > MAX_STRING { Err(Fault::NotUtf8) } else { Ok(text.into_owned()) }
    }

    /// Reads the tagged fields at the end of a structure. `known` reads the fields of this version
    /// and returns true for them. Fields with other tags are skipped.
    #[inline]
    pub(crate) fn tags(&mut self, known: &mut KnownTags<'a, '_>) -> Result<(), WireError> {
        // Most structures have none.
        if let [0, rest @ ..] = self.rest {
            self.rest = rest;
            return Ok(());
        }

        self.some_tags(known)
    }

    #[inline(never)]
    fn some_tags(&mut self, known: &mut KnownTags<'a, '_>) -> Result<(), WireError> {
        let count = self.uvarint()?;
        for _ in 0..count {
            let tag = self.uvarint()?;
            let size = self.uvarint()? as usize;
            let mut inside = Reader { rest: self.take(size)?, ..*self };
            if known(tag, &mut inside)? && inside.left() > 0 {
                return Err(Fault::Trailing(inside.left()).into());
            }
            self.elements_left = inside.elements_left;
        }

        Ok(())
    }

    /// Fails if there are unread bytes.
    pub(crate) fn end(&self) -> Result<(), Fault> {
        if self.rest.is_empty() { Ok(()) } else { Err(Fault::Trailing(self.rest.len())) }
    }
}

fn checked_length(length: i64) -> Result<Option<usize>, Fault> {
    match length {
        -1 => Ok(None),
        0.. => usize::try_from(length).map(Some).map_err(|_| Fault::BadLength(length)),
        _ => Err(Fault::BadLength(length)),
    }
}
