//! Reads gzip like Java's `GZIPInputStream`: all members are read, and bytes after them that are no
//! member are ignored.

use std::io::{self, Read};

use flate2::bufread::GzDecoder;

/// The first bytes of every member that is compressed with deflate.
const MAGIC: [u8; 3] = [0x1f, 0x8b, 8];

/// Reads all members of a body as one stream.
pub(super) struct Members<'a> {
    /// The current member, or `None` at the end.
    member: Option<GzDecoder<&'a [u8]>>,
}

impl<'a> Members<'a> {
    pub(super) fn new(body: &'a [u8]) -> Members<'a> {
        Members { member: Some(GzDecoder::new(body)) }
    }
}

impl Read for Members<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while let Some(member) = &mut self.member {
            let read = member.read(out)?;
            if read > 0 || out.is_empty() {
                return Ok(read);
            }
            let rest = self.member.take().map_or(&[][..], GzDecoder::into_inner);
            self.member = rest.starts_with(&MAGIC).then(|| GzDecoder::new(rest));
        }

        Ok(0)
    }
}
