//! Formats consumed records: with the formats of kcat's `-f`, as kcat's JSON envelope, or as the
//! bare value.

use quipu_admin::envelope::envelope;
use quipu_admin::moment;
use quipu_client::{Fetched, TopicPartition};

/// The output format of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OutputFormat {
    /// A format string.
    Format(Vec<Piece>),
    /// One JSON object per line, as kcat's `-J`.
    Json,
}

/// A piece of a format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Piece {
    /// Literal bytes.
    Plain(Vec<u8>),
    /// `%t`
    Topic,
    /// `%p`
    Partition,
    /// `%o`
    Offset,
    /// `%k`
    Key,
    /// `%K`: the length of the key, or -1 if there is none.
    KeyLength,
    /// `%s`
    Value,
    /// `%S`: the length of the value, or -1 if there is none.
    ValueLength,
    /// `%T`: milliseconds since 1970, or -1 if there is no timestamp.
    Timestamp,
    /// `%d`: the date and time in UTC, or nothing if there is no timestamp.
    Date,
    /// `%h`: `name=value,name=value`.
    Headers,
    /// `%n`: the number of records written so far, including this one.
    Number,
}

/// The help text about formats.
pub(crate) const HELP: &str = "Formats (-f) as in kcat: %t topic, %p partition, %o offset, %T \
                               timestamp in ms, %d date and time, %k key, %s value, %h headers, \
                               %K and %S lengths of key and value (-1 for none), %n how many so \
                               far, %% a percent sign; \\n \\r \\t \\\\ \\0 \\xHH";

/// Parses a format string.
pub(crate) fn parse(text: &str) -> Result<OutputFormat, FormatError> {
    let mut pieces = Vec::new();
    let mut plain = Vec::new();
    let mut rest = text.chars();

    while let Some(c) = rest.next() {
        match c {
            '%' => {
                let name = rest.next().ok_or(FormatError::TrailingPercent)?;
                if name == '%' {
                    plain.push(b'%');
                    continue;
                }

                let piece = piece(name).ok_or(FormatError::UnknownField { name })?;
                if !plain.is_empty() {
                    pieces.push(Piece::Plain(std::mem::take(&mut plain)));
                }
                pieces.push(piece);
            }
            '\\' => plain.push(escaped(&mut rest)?),
            c => plain.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }

    if !plain.is_empty() {
        pieces.push(Piece::Plain(plain));
    }
    Ok(OutputFormat::Format(pieces))
}

fn piece(name: char) -> Option<Piece> {
    Some(match name {
        't' => Piece::Topic,
        'p' => Piece::Partition,
        'o' => Piece::Offset,
        'k' => Piece::Key,
        'K' => Piece::KeyLength,
        's' => Piece::Value,
        'S' => Piece::ValueLength,
        'T' => Piece::Timestamp,
        'd' => Piece::Date,
        'h' => Piece::Headers,
        'n' => Piece::Number,
        _ => return None,
    })
}

/// Replaces the escapes in a separator as kcat does. Any other backslash stands for itself, even
/// before another one.
pub(crate) fn unescaped(text: &str) -> Vec<u8> {
    let mut out = Vec::new();
    let mut rest = text.chars();
    while let Some(c) = rest.next() {
        let mut after = rest.clone();
        match escaped(&mut after) {
            Ok(byte) if c == '\\' && !rest.as_str().starts_with('\\') => {
                out.push(byte);
                rest = after;
            }
            _ => out.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }

    out
}

fn escaped(rest: &mut std::str::Chars<'_>) -> Result<u8, FormatError> {
    match rest.next() {
        Some('n') => Ok(b'\n'),
        Some('r') => Ok(b'\r'),
        Some('t') => Ok(b'\t'),
        Some('0') => Ok(0),
        Some('\\') => Ok(b'\\'),
        Some('x') => {
            let digits: String = rest.by_ref().take(2).collect();
            u8::from_str_radix(&digits, 16)
                .map_err(|_| FormatError::InvalidByte { digits: digits.to_string() })
        }
        Some(other) => Err(FormatError::UnknownEscape { letter: other }),
        None => Err(FormatError::TrailingBackslash),
    }
}

impl OutputFormat {
    /// Returns the default format: the value and a line feed.
    pub(crate) fn plain() -> OutputFormat {
        OutputFormat::Format(vec![Piece::Value, Piece::Plain(vec![b'\n'])])
    }

    /// Returns whether it writes the same for every record.
    pub(crate) fn has_no_field(&self) -> bool {
        matches!(self, OutputFormat::Format(pieces) if pieces.iter().all(|it| matches!(it, Piece::Plain(_))))
    }

    /// Writes a record. `number` counts the records written, including this one.
    pub(crate) fn write(
        &self,
        out: &mut Vec<u8>,
        of: &TopicPartition,
        fetched: &Fetched,
        number: u64,
    ) {
        match self {
            OutputFormat::Format(pieces) => {
                pieces.iter().for_each(|piece| piece.write(out, of, fetched, number))
            }
            OutputFormat::Json => {
                out.extend_from_slice(envelope(of, fetched).to_string().as_bytes());
                out.push(b'\n');
            }
        }
    }
}

impl Piece {
    fn write(&self, out: &mut Vec<u8>, of: &TopicPartition, fetched: &Fetched, number: u64) {
        let record = &fetched.record;
        let length = |bytes: &Option<bytes::Bytes>| {
            bytes.as_ref().map_or(-1, |b| b.len() as i64).to_string()
        };

        match self {
            Piece::Plain(bytes) => out.extend_from_slice(bytes),
            Piece::Topic => out.extend_from_slice(of.topic.as_bytes()),
            Piece::Partition => out.extend_from_slice(of.partition.to_string().as_bytes()),
            Piece::Offset => out.extend_from_slice(record.offset.to_string().as_bytes()),
            Piece::Key => out.extend_from_slice(record.key.as_deref().unwrap_or_default()),
            Piece::KeyLength => out.extend_from_slice(length(&record.key).as_bytes()),
            Piece::Value => out.extend_from_slice(record.value.as_deref().unwrap_or_default()),
            Piece::ValueLength => out.extend_from_slice(length(&record.value).as_bytes()),
            Piece::Timestamp => out.extend_from_slice(record.timestamp.0.to_string().as_bytes()),
            Piece::Date if record.timestamp.0 < 0 => {}
            Piece::Date => out.extend_from_slice(moment::text(record.timestamp).as_bytes()),
            Piece::Number => out.extend_from_slice(number.to_string().as_bytes()),
            Piece::Headers => {
                for (i, header) in record.headers.iter().enumerate() {
                    out.extend_from_slice(if i > 0 { b"," } else { b"" });
                    out.extend_from_slice(&header.key);
                    out.push(b'=');
                    out.extend_from_slice(header.value.as_deref().unwrap_or(b"NULL"));
                }
            }
        }
    }
}

/// The mistake in the format of `--print`.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FormatError {
    #[error("the format ends after a %")]
    TrailingPercent,
    #[error("%{name} is no format; {HELP}")]
    UnknownField { name: char },
    #[error("\\x{digits} is no byte in hexadecimal")]
    InvalidByte { digits: String },
    #[error("\\{letter} is no escape; {HELP}")]
    UnknownEscape { letter: char },
    #[error("the format ends after a \\")]
    TrailingBackslash,
}

#[cfg(test)]
mod tests {
    use base64ct::{Base64, Encoding};
    use bytes::Bytes;
    use quipu_protocol::ids::{LeaderEpoch, Offset};
    use quipu_protocol::record::{Record, RecordHeader};
    use quipu_protocol::time::Timestamp;
    use serde_json::{Value, json};

    use super::*;

    fn record(value: &'static [u8]) -> Fetched {
        let header = |key: &'static str, value: &'static [u8]| RecordHeader {
            key: Bytes::from_static(key.as_bytes()),
            value: Some(Bytes::from_static(value)),
        };
        let record = Record {
            offset: Offset(7),
            timestamp: Timestamp(1000),
            key: None,
            value: Some(Bytes::from_static(value)),
            headers: vec![header("a", b"1"), header("a", b"2")],
        };
        Fetched {
            record,
            append_time: false,
            leader_epoch: LeaderEpoch(3),
            is_transactional: false,
        }
    }

    fn shown(format: &str) -> String {
        let mut out = Vec::new();
        parse(format).unwrap().write(
            &mut out,
            &TopicPartition::new("t", 2),
            &record(b"v\xc3\xa9"),
            5,
        );
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn formats_match_kcat() {
        assert_eq!(
            shown("%t[%p] at %o, %T: key %k (%K) value %s (%S) %h #%n"),
            "t[2] at 7, 1000: key  (-1) value vé (3) a=1,a=2 #5"
        );
        assert_eq!(shown("%d"), "1970-01-01T00:00:01.000Z");
        assert_eq!(shown("100%%\\t\\x41é\\n"), "100%\tAé\n");
    }

    #[test]
    fn known_escapes_in_separators_are_replaced() {
        for (text, bytes) in [
            ("\\t", &b"\t"[..]),
            ("\\x1f\\x5c", b"\x1f\\"),
            ("=\\n\\r\\0", b"=\n\r\0"),
            ("\\\\", b"\\\\"),
            ("\\", b"\\"),
            ("\\q:", b"\\q:"),
            ("é", "é".as_bytes()),
            (":", b":"),
        ] {
            assert_eq!(unescaped(text), bytes, "{text}");
        }
    }

    #[test]
    fn invalid_formats_are_refused() {
        for bad in ["%", "%z", "\\", "\\q", "\\xg1"] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn json_envelope_matches_kcat_and_loses_no_bytes() {
        let of = TopicPartition::new("t", 2);
        let text = envelope(&of, &record(b"v"));
        assert_eq!(
            (&text["payload"], &text["key"], &text["headers"]),
            (&json!("v"), &Value::Null, &json!(["a", "1", "a", "2"]))
        );
        let binary = envelope(&of, &record(b"\xff\x00\x01\x02"));
        assert_eq!(binary["payload_base64"], json!("/wABAg=="));
    }

    #[test]
    fn base64_is_padded() {
        for (bytes, text) in [
            (&b""[..], ""),
            (b"f", "Zg=="),
            (b"fo", "Zm8="),
            (b"foo", "Zm9v"),
            (b"foob", "Zm9vYg=="),
        ] {
            assert_eq!(Base64::encode_string(bytes), text);
        }
    }
}
