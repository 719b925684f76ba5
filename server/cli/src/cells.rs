//! Splits a line into key and value. They may be quoted as spreadsheets write cells, with inner
//! quotes doubled.

use bytes::Bytes;

use crate::error::LineError;

/// The rules for splitting lines.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cells {
    /// The separator between key and value. Without it, lines have no key.
    pub(crate) separator: Option<Bytes>,
    /// Whether cells may be in quotes.
    pub(crate) quoted: bool,
}

impl Cells {
    /// Returns the key and the value of a line. The key is `None` if the line has no separator.
    ///
    /// # Errors
    /// Fails if a cell begins with a quote, and its closing quote is missing or not at its end.
    pub(crate) fn split(&self, line: &[u8]) -> Result<(Option<Bytes>, Bytes), LineError> {
        let separator = self.separator.as_deref().filter(|separator| !separator.is_empty());
        if self.quoted && line.starts_with(b"\"") {
            let (cell, rest) = unquoted(line)?;
            return match separator.and_then(|separator| rest.strip_prefix(separator)) {
                Some(value) => Ok((Some(cell), self.value(value, separator)?)),
                None if rest.is_empty() => Ok((None, cell)),
                None if separator.is_none() && begins_with_delimiter(rest) => {
                    Ok((None, Bytes::copy_from_slice(line)))
                }
                None => Err(LineError::TextBeforeSeparator),
            };
        }

        let at = separator
            .and_then(|of| Some((line.windows(of.len()).position(|some| some == of)?, of.len())));
        match at {
            Some((at, len)) => Ok((
                Some(Bytes::copy_from_slice(&line[..at])),
                self.value(&line[at + len..], separator)?,
            )),
            None => Ok((None, Bytes::copy_from_slice(line))),
        }
    }

    /// Returns the value of a line. If it has several columns, they keep their quotes: without
    /// them, a separator in a cell could not be told from one between cells.
    fn value(&self, cell: &[u8], separator: Option<&[u8]>) -> Result<Bytes, LineError> {
        if !self.quoted || !cell.starts_with(b"\"") {
            return Ok(Bytes::copy_from_slice(cell));
        }
        match unquoted(cell)? {
            (value, []) => Ok(value),
            (_, rest) if separator.is_some_and(|separator| rest.starts_with(separator)) => {
                Ok(Bytes::copy_from_slice(cell))
            }
            _ => Err(LineError::TextAfterQuote),
        }
    }
}

/// The characters that spreadsheets put between cells.
const DELIMITERS: [char; 4] = [',', ';', '\t', '|'];

fn begins_with_delimiter(bytes: &[u8]) -> bool {
    bytes.first().is_some_and(|byte| DELIMITERS.contains(&char::from(*byte)))
}

/// Returns the text of a cell that begins with a quote, and the bytes after its closing quote.
///
/// The `csv` crate does not fit records: it repairs wrong quotes in silence, and takes only
/// separators of one byte.
fn unquoted(cell: &[u8]) -> Result<(Bytes, &[u8]), LineError> {
    let mut text = Vec::new();
    let mut at = 1;
    loop {
        match (cell.get(at), cell.get(at + 1)) {
            (Some(b'"'), Some(b'"')) => {
                text.push(b'"');
                at += 2;
            }
            (Some(b'"'), _) => return Ok((text.into(), &cell[at + 1..])),
            (Some(byte), _) => {
                text.push(*byte);
                at += 1;
            }
            (None, _) => {
                return Err(LineError::UnclosedQuote);
            }
        }
    }
}

/// Returns whether a value can only have been quoted by a spreadsheet: it is in quotes, and all
/// quotes inside are doubled.
pub(crate) fn is_of_a_spreadsheet(value: &[u8]) -> bool {
    let inner = value.strip_prefix(b"\"").and_then(|value| value.strip_suffix(b"\""));
    inner.is_some_and(|inner| inner.contains(&b'"') && matches!(unquoted(value), Ok((_, []))))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(
        line: &str,
        separator: &str,
        quoted: bool,
    ) -> Result<(Option<String>, String), String> {
        let text = |bytes: Bytes| String::from_utf8(bytes.to_vec()).unwrap();
        let cells = Cells { separator: Some(Bytes::from(separator.to_string())), quoted };
        cells
            .split(line.as_bytes())
            .map(|(key, value)| (key.map(text), text(value)))
            .map_err(|error| error.to_string())
    }

    fn both(key: &str, value: &str) -> Result<(Option<String>, String), String> {
        Ok((Some(key.to_string()), value.to_string()))
    }

    #[test]
    fn line_is_split_at_the_first_separator() {
        assert_eq!(split("k:v:w", ":", false), both("k", "v:w"));
        assert_eq!(split("no key", ":", false), Ok((None, "no key".into())));
        assert_eq!(split("a=>b", "=>", false), both("a", "b"));
        assert_eq!(split("\"k\":\"v\"", ":", false), both("\"k\"", "\"v\""));
    }

    #[test]
    fn spreadsheet_quotes_are_removed_on_request() {
        for (line, expected) in [
            ("k\t\"{\"\"a\"\": 1}\"", both("k", "{\"a\": 1}")),
            ("\"k\t1\"\t\"v\tw\"", both("k\t1", "v\tw")),
            ("k\tsays \"no\"", both("k", "says \"no\"")),
            ("\"k\"\t\"a\"\t\"b\tc\"", both("k", "\"a\"\t\"b\tc\"")),
            ("\"alone\"", Ok((None, "alone".into()))),
            ("\"\"\t\"\"", both("", "")),
        ] {
            assert_eq!(split(line, "\t", true), expected, "{line}");
        }
        for broken in ["k\t\"a", "\"k\"x\tv", "k\t\"a\"b"] {
            assert!(split(broken, "\t", true).is_err(), "{broken}");
        }
    }

    #[test]
    fn doubled_quotes_identify_a_spreadsheet() {
        assert!(is_of_a_spreadsheet(b"\"{\"\"a\"\": 1}\""));
        for json in ["\"text\"", "\"\"", "\"a\\\"b\"", "{\"a\": \"\"}", "\"a\", \"b\"", "\""] {
            assert!(!is_of_a_spreadsheet(json.as_bytes()), "{json}");
        }
    }
}
