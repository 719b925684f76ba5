//! The primitive types in the records of coordinators: big-endian integers, and strings and bytes
//! with classic or compact lengths.

use bytes::Bytes;
use quipu_protocol::ids::TopicId;
use quipu_protocol::record::varint;
use quipu_protocol::time::Timestamp;

use super::Unreadable;

/// The longest string that the classic encoding can hold.
pub(crate) const STRING_MAX: usize = i16::MAX as usize;

/// Writes integers, and strings and bytes in both encodings. The caller knows which one a version
/// uses.
pub(crate) struct Writer(Vec<u8>);

impl Writer {
    pub(crate) fn new(version: i16) -> Writer {
        Writer(version.to_be_bytes().to_vec())
    }

    pub(crate) fn i8(&mut self, value: i8) {
        self.0.extend_from_slice(&value.to_be_bytes());
    }

    pub(crate) fn i16(&mut self, value: i16) {
        self.0.extend_from_slice(&value.to_be_bytes());
    }

    pub(crate) fn i32(&mut self, value: i32) {
        self.0.extend_from_slice(&value.to_be_bytes());
    }

    pub(crate) fn i64(&mut self, value: i64) {
        self.0.extend_from_slice(&value.to_be_bytes());
    }

    /// Writes bytes without a length.
    pub(crate) fn raw(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    /// Writes a string. The caller must have checked its length.
    pub(crate) fn string(&mut self, value: &str) {
        assert!(
            value.len() <= STRING_MAX,
            "a record cannot hold a string of {} bytes",
            value.len()
        );
        self.0.extend_from_slice(&(value.len() as i16).to_be_bytes());
        self.0.extend_from_slice(value.as_bytes());
    }

    pub(crate) fn nullable_string(&mut self, value: Option<&str>) {
        match value {
            Some(value) => self.string(value),
            None => self.0.extend_from_slice(&(-1i16).to_be_bytes()),
        }
    }

    pub(crate) fn bytes(&mut self, value: &Bytes) {
        assert!(i32::try_from(value.len()).is_ok(), "a record cannot hold {} bytes", value.len());
        self.i32(value.len() as i32);
        self.0.extend_from_slice(value);
    }

    /// Writes a number of variable length: a compact length is written plus one, with 0 for null.
    pub(crate) fn varint(&mut self, value: u32) {
        varint::put_unsigned(&mut self.0, value.into());
    }

    /// Writes a string with a compact length.
    pub(crate) fn compact_string(&mut self, value: &str) {
        self.varint(value.len() as u32 + 1);
        self.0.extend_from_slice(value.as_bytes());
    }

    /// Writes a tagged field. Tags must rise.
    pub(crate) fn tagged(&mut self, tag: u32, value: &[u8]) {
        self.varint(tag);
        self.varint(value.len() as u32);
        self.0.extend_from_slice(value);
    }

    pub(crate) fn done(self) -> Bytes {
        Bytes::from(self.0)
    }
}

/// Reads both encodings. The returned values do not share memory with the input.
pub(crate) struct Reader<'a> {
    rest: &'a [u8],
    flexible: bool,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Reader<'a> {
        Reader { rest: bytes, flexible: false }
    }

    /// Begins to read a value, and returns its version. Versions above `newest` are unknown, and
    /// those from `first_flexible` on are flexible.
    pub(crate) fn value(
        bytes: &'a [u8],
        newest: i16,
        first_flexible: i16,
    ) -> Result<(Reader<'a>, i16), Unreadable> {
        let mut r = Reader::new(bytes);
        let version = r.i16()?;
        if !(0..=newest).contains(&version) {
            return Err(Unreadable::Unknown(version));
        }
        r.flexible = version >= first_flexible;
        Ok((r, version))
    }

    fn take(&mut self, n: usize) -> Result<&'a [u8], Unreadable> {
        let (taken, rest) = self.rest.split_at_checked(n).ok_or(Unreadable::Malformed)?;
        self.rest = rest;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], Unreadable> {
        self.take(N)?.try_into().map_err(|_| Unreadable::Malformed)
    }

    pub(crate) fn i8(&mut self) -> Result<i8, Unreadable> {
        Ok(i8::from_be_bytes(self.array()?))
    }

    pub(crate) fn i16(&mut self) -> Result<i16, Unreadable> {
        Ok(i16::from_be_bytes(self.array()?))
    }

    pub(crate) fn i32(&mut self) -> Result<i32, Unreadable> {
        Ok(i32::from_be_bytes(self.array()?))
    }

    pub(crate) fn i64(&mut self) -> Result<i64, Unreadable> {
        Ok(i64::from_be_bytes(self.array()?))
    }

    pub(crate) fn topic_id(&mut self) -> Result<TopicId, Unreadable> {
        self.array().map(TopicId)
    }

    /// Reads all that is left as postcard.
    pub(crate) fn postcard<T: serde::de::DeserializeOwned>(&mut self) -> Result<T, Unreadable> {
        postcard::from_bytes(std::mem::take(&mut self.rest)).map_err(|_| Unreadable::Malformed)
    }

    /// Reads a timestamp. -1 means that there is none.
    pub(crate) fn timestamp(&mut self) -> Result<Option<Timestamp>, Unreadable> {
        let value = self.i64()?;
        Ok((value != -1).then_some(Timestamp(value)))
    }

    pub(crate) fn string(&mut self) -> Result<String, Unreadable> {
        self.nullable_string()?.ok_or(Unreadable::Malformed)
    }

    pub(crate) fn nullable_string(&mut self) -> Result<Option<String>, Unreadable> {
        let len = if self.flexible { self.compact()? } else { i64::from(self.i16()?) };
        if len < 0 {
            return Ok(None);
        }

        let bytes = self.take(usize::try_from(len).map_err(|_| Unreadable::Malformed)?)?;
        let text = std::str::from_utf8(bytes).map_err(|_| Unreadable::Malformed)?;
        Ok(Some(text.to_owned()))
    }

    pub(crate) fn bytes(&mut self) -> Result<Bytes, Unreadable> {
        let len = if self.flexible { self.compact()? } else { i64::from(self.i32()?) };
        let len = usize::try_from(len).map_err(|_| Unreadable::Malformed)?;
        Ok(Bytes::copy_from_slice(self.take(len)?))
    }

    /// Reads the length of an array.
    pub(crate) fn count(&mut self) -> Result<usize, Unreadable> {
        self.nullable_count()?.ok_or(Unreadable::Malformed)
    }

    /// Reads the length of an array that may be null. Every element has at least one byte, so a
    /// count above the remaining length is malformed.
    pub(crate) fn nullable_count(&mut self) -> Result<Option<usize>, Unreadable> {
        let count = if self.flexible { self.compact()? } else { i64::from(self.i32()?) };
        match usize::try_from(count) {
            Ok(count) if count <= self.rest.len() => Ok(Some(count)),
            Err(_) if count == -1 => Ok(None),
            _ => Err(Unreadable::Malformed),
        }
    }

    /// Skips the tagged fields at the end of a struct, in flexible versions.
    pub(crate) fn end_of_struct(&mut self) -> Result<(), Unreadable> {
        self.tags(|_, _| Ok(()))
    }

    /// Reads the tagged fields at the end of a struct, in flexible versions. `take` gets the tag
    /// and the value of each.
    pub(crate) fn tags(
        &mut self,
        mut take: impl FnMut(u32, &mut Reader<'a>) -> Result<(), Unreadable>,
    ) -> Result<(), Unreadable> {
        if !self.flexible {
            return Ok(());
        }

        for _ in 0..self.varint()? {
            let tag = self.varint()?;
            let size = self.varint()?;
            take(tag, &mut Reader { rest: self.take(size as usize)?, flexible: true })?;
        }

        Ok(())
    }

    /// Reads a compact length. It is encoded as the length plus one, with 0 for null.
    fn compact(&mut self) -> Result<i64, Unreadable> {
        Ok(i64::from(self.varint()?) - 1)
    }

    fn varint(&mut self) -> Result<u32, Unreadable> {
        varint::take_u32(&mut self.rest).map_err(|_| Unreadable::Malformed)
    }
}
