//! Reads lines as editors and spreadsheets save them. The bytes stay unchanged, except for a
//! byte-order mark: it is removed, and if it stands for UTF-16, as PowerShell writes it, the input
//! is converted to UTF-8.

use std::io::{self, BufRead, Cursor, Read};

use bytes::Bytes;
use encoding_rs::{Encoding, UTF_8};

/// An input that is read line by line.
pub(crate) struct Lines {
    input: Box<dyn BufRead + Send>,
    /// The most bytes of a line. A longer line is split.
    limit: u64,
    is_begun: bool,
}

impl Lines {
    /// Creates a reader. Reads nothing yet.
    pub(crate) fn new(input: Box<dyn BufRead + Send>, limit: u64) -> Lines {
        Lines { input, limit, is_begun: false }
    }

    /// Returns all lines that have arrived, and waits only if there is none. The list is empty
    /// after the last line. A line that is longer than the limit may be returned whole.
    pub(crate) fn next_many(&mut self) -> io::Result<Vec<Bytes>> {
        if self.is_begun {
            let buffered = self.input.fill_buf()?;
            if buffered.is_empty() {
                return Ok(Vec::new());
            }

            if let Some(last) = buffered.iter().rposition(|byte| *byte == b'\n') {
                let block = Bytes::copy_from_slice(&buffered[..=last]);
                self.input.consume(block.len());
                return split_lines(&block);
            }
        }

        Ok(self.next()?.map(Bytes::from).into_iter().collect())
    }

    /// Returns the next line without its line ending, or `None` after the last line.
    fn next(&mut self) -> io::Result<Option<Vec<u8>>> {
        let mut line = Vec::new();
        (&mut self.input).take(self.limit).read_until(b'\n', &mut line)?;

        if !std::mem::replace(&mut self.is_begun, true) {
            match Encoding::for_bom(&line) {
                // Records need not be text, so the bytes after this mark are not decoded.
                Some((encoding, length)) if encoding == UTF_8 => drop(line.drain(..length)),
                Some(_) => {
                    let rest = std::mem::replace(&mut self.input, Box::new(io::empty()));
                    self.input = Box::new(quipu_text::decoded(Cursor::new(line).chain(rest)));
                    return self.next();
                }
                None => {}
            }

            if line.last() == Some(&b'\r') && (line.len() as u64) < self.limit {
                // This is the whole input, without any line feed: Excel's "Text (Macintosh)" ends
                // lines with carriage returns.
                line.iter_mut().filter(|byte| **byte == b'\r').for_each(|byte| *byte = b'\n');
                self.input = Box::new(Cursor::new(line));
                return self.next();
            }
        }

        Ok((!line.is_empty()).then(|| without_end(line)))
    }
}

/// Splits whole lines, without copying them.
fn split_lines(block: &Bytes) -> io::Result<Vec<Bytes>> {
    let mut lines = Vec::new();
    let mut rest = &block[..];
    while !rest.is_empty() {
        let from = rest;
        let line = &from[..rest.skip_until(b'\n')? - 1];
        lines.push(block.slice_ref(line.strip_suffix(b"\r").unwrap_or(line)));
    }

    Ok(lines)
}

fn without_end(mut line: Vec<u8>) -> Vec<u8> {
    if line.last() == Some(&b'\n') {
        line.pop();
        if line.last() == Some(&b'\r') {
            line.pop();
        }
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(bytes: &[u8]) -> io::Result<Vec<Vec<u8>>> {
        let mut lines = Lines::new(Box::new(Cursor::new(bytes.to_vec())), 100);
        let mut all = Vec::new();
        loop {
            let some = lines.next_many()?;
            if some.is_empty() {
                return Ok(all);
            }
            all.extend(some.into_iter().map(Vec::from));
        }
    }

    #[test]
    fn lines_are_read_in_every_common_encoding() {
        let wide = |text: &str, unit: fn(u16) -> [u8; 2]| -> Vec<u8> {
            text.encode_utf16().flat_map(unit).collect()
        };
        let expected: Vec<Vec<u8>> =
            ["é\t1", "", "Ċ਀😀"].map(|line| line.as_bytes().to_vec()).into();
        for bytes in [
            "é\t1\n\nĊ਀😀\n".as_bytes(),
            "é\t1\r\n\r\nĊ਀😀".as_bytes(),
            "\u{feff}é\t1\n\nĊ਀😀\n".as_bytes(),
            "é\t1\r\rĊ਀😀\r".as_bytes(),
            &wide("\u{feff}é\t1\r\n\r\nĊ਀😀\r\n", u16::to_le_bytes),
            &wide("\u{feff}é\t1\n\nĊ਀😀", u16::to_be_bytes),
        ] {
            assert_eq!(lines(bytes).unwrap(), expected, "{bytes:?}");
        }
        assert_eq!(lines("\u{feff}".as_bytes()).unwrap(), Vec::<Vec<u8>>::new());
    }

    #[test]
    fn endless_utf_16_is_read_as_it_arrives() {
        let input = Cursor::new(b"\xff\xfea\0\n\0").chain(io::BufReader::new(io::repeat(b'b')));

        assert_eq!(Lines::new(Box::new(input), 100).next_many().unwrap(), ["a"]);
    }

    #[test]
    fn lines_before_invalid_utf_16_are_returned_first() {
        let input = Cursor::new(b"\xff\xfea\0\n\0b\0\n\0\0\xdc\n\0");
        let mut lines = Lines::new(Box::new(input), 100);

        assert_eq!([lines.next_many().unwrap(), lines.next_many().unwrap()], [["a"], ["b"]]);
        assert!(lines.next_many().unwrap_err().to_string().starts_with("line 3 is not UTF-16LE"));
    }

    #[test]
    fn invalid_characters_are_reported() {
        assert_eq!(
            lines(b"a\xff\xfe\r\x00\n\xef\xbb\xbfb").unwrap(),
            [&b"a\xff\xfe\r\x00"[..], b"\xef\xbb\xbfb"]
        );
        assert_eq!(lines(b"10 %\r20 %").unwrap(), [b"10 %\r20 %"]);
        assert_eq!(lines(b"\xef\xbb\xbfa\xff").unwrap(), [b"a\xff"]);
        assert!(lines(b"\xff\xfea").unwrap_err().to_string().contains("line 1 is not UTF-16"));
        assert!(
            lines(b"\xff\xfe\x00\xd8\n\x00").unwrap_err().to_string().contains("is not UTF-16")
        );
    }
}
