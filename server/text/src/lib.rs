//! Decodes the files and bodies that users provide. A byte-order mark selects UTF-8 or UTF-16, and
//! is no part of the text.

use std::io::{self, BufRead, BufReader, ErrorKind, Read};
use std::path::Path;

use encoding_rs::mem::decode_latin1;
use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};

/// Returns the text of a file, as [`decode`] does.
pub fn read(path: impl AsRef<Path>) -> io::Result<String> {
    decode(&std::fs::read(path)?)
}

/// Decodes Java properties. Without a byte-order mark, bytes that are not UTF-8 are Latin-1, as
/// Java writes them. So an old comment in Latin-1 does not change a password in UTF-8.
pub fn decode_properties(bytes: &[u8]) -> io::Result<String> {
    if Encoding::for_bom(bytes).is_some() {
        return decode(bytes);
    }

    let chunks = bytes.utf8_chunks();
    Ok(chunks.flat_map(|chunk| [chunk.valid().into(), decode_latin1(chunk.invalid())]).collect())
}

/// Returns a text with `\n` for each of the three kinds of line end.
pub fn with_line_feeds(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\r', "\n")
}

/// Decodes UTF-8, or the encoding of a byte-order mark. The error names the first invalid line.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    let mut decoder = UTF_8.new_decoder();
    let capacity = decoder.max_utf8_buffer_length_without_replacement(bytes.len());
    let mut text = String::with_capacity(capacity.ok_or(ErrorKind::OutOfMemory)?);

    let (result, _) = decoder.decode_to_string_without_replacement(bytes, &mut text, true);
    if result == DecoderResult::InputEmpty {
        return Ok(text);
    }

    Err(invalid(&decoder, with_line_feeds(&text).matches('\n').count() + 1))
}

/// Decodes a stream as it arrives, to be read line by line; [`decode`] is for a whole text. The text
/// before an error is delivered first.
pub fn decoded(input: impl BufRead) -> impl BufRead {
    BufReader::new(Decoded { input, decoder: UTF_8.new_decoder(), line: 1, is_valid: None })
}

struct Decoded<R> {
    input: R,
    decoder: Decoder,
    line: usize,
    /// The verdict, once the input has ended or has had invalid bytes.
    is_valid: Option<bool>,
}

impl<R: BufRead> Read for Decoded<R> {
    fn read(&mut self, text: &mut [u8]) -> io::Result<usize> {
        assert!(text.len() >= 4, "the buffer must have room for a character");

        while self.is_valid.is_none() {
            let bytes = self.input.fill_buf()?;
            let is_last = bytes.is_empty();
            let (result, read, written) =
                self.decoder.decode_to_utf8_without_replacement(bytes, text, is_last);

            self.input.consume(read);
            self.line += text[..written].iter().filter(|byte| **byte == b'\n').count();
            self.is_valid = match result {
                DecoderResult::Malformed(..) => Some(false),
                DecoderResult::InputEmpty => is_last.then_some(true),
                DecoderResult::OutputFull => None,
            };
            if written > 0 {
                return Ok(written);
            }
        }

        if self.is_valid == Some(true) { Ok(0) } else { Err(invalid(&self.decoder, self.line)) }
    }
}

fn invalid(decoder: &Decoder, line: usize) -> io::Error {
    let why = format!("line {line} is not {}; save it as UTF-8", decoder.encoding().name());

    io::Error::new(ErrorKind::InvalidData, why)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(unit).collect()
    }

    #[test]
    fn byte_order_mark_selects_the_encoding() {
        for bytes in [
            "a=é😀".as_bytes(),
            "\u{feff}a=é😀".as_bytes(),
            &utf16("\u{feff}a=é😀", u16::to_le_bytes),
            &utf16("\u{feff}a=é😀", u16::to_be_bytes),
        ] {
            assert_eq!(decode(bytes).unwrap(), "a=é😀", "{bytes:?}");
            assert_eq!(decode_properties(bytes).unwrap(), "a=é😀", "{bytes:?}");
        }
    }

    #[test]
    fn only_properties_may_be_latin_1() {
        assert_eq!(decode_properties(b"a=\xe9").unwrap(), "a=é");
        assert_eq!(decode_properties(b"# \xfc\na=\xc3\xa9").unwrap(), "# ü\na=é");
        assert!(decode(b"a=\xe9").is_err());
    }

    #[test]
    fn invalid_bytes_are_refused_with_their_line() {
        for (bytes, expected) in [
            (&b"\xef\xbb\xbfa\r\nb\rc=\xe9\n"[..], "line 3 is not UTF-8;"),
            (b"\xff\xfea", "line 1 is not UTF-16LE;"),
            (b"\xfe\xff\0\n\xd8\0\0\n", "line 2 is not UTF-16BE;"),
        ] {
            for decoded in [decode(bytes), decode_properties(bytes)] {
                let error = decoded.unwrap_err().to_string();
                assert!(error.starts_with(expected), "{error}");
            }
        }
    }
}
