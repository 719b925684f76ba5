//! Decodes config files as editors save them: with a byte-order mark, in UTF-8, UTF-16 or Latin-1,
//! and with any line endings.

use std::borrow::Cow;

/// The encoding of lines that are not UTF-8.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fallback {
    Latin1,
    None,
}

/// Returns the text of a file, with `\n` as line endings. Java properties are Latin-1, but are read
/// as UTF-8 if they are valid UTF-8.
///
/// # Errors
/// Fails if the file is not UTF-8 and there is no fallback.
pub(crate) fn decode(bytes: &[u8], fallback: Fallback) -> Result<String, DecodeError> {
    let text = match bytes {
        [0xef, 0xbb, 0xbf, rest @ ..] => utf8(rest, fallback)?,
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes)?.into(),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes)?.into(),
        _ => utf8(bytes, fallback)?,
    };
    Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
}

/// Decodes UTF-8 or, line by line, Latin-1: Java reads Latin-1, but many users save UTF-8. A line
/// with letters in both encodings is refused as an editor's mistake.
fn utf8(bytes: &[u8], fallback: Fallback) -> Result<Cow<'_, str>, DecodeError> {
    if let Ok(text) = std::str::from_utf8(bytes) {
        return Ok(text.into());
    }

    let mut out = String::with_capacity(bytes.len());
    for line in bytes.split_inclusive(|byte| matches!(byte, b'\n' | b'\r')) {
        let is_comment = line.trim_ascii_start().starts_with(b"#");
        match std::str::from_utf8(line) {
            Ok(text) => out.push_str(text),
            Err(_) if fallback == Fallback::Latin1 && (is_comment || !has_utf8_letters(line)) => {
                out.extend(line.iter().map(|byte| char::from(*byte)));
            }
            Err(_) => {
                let number = out.replace("\r\n", "\n").matches(['\n', '\r']).count() + 1;
                return Err(DecodeError::NotUtf8 { line: number });
            }
        }
    }

    Ok(out.into())
}

fn has_utf8_letters(line: &[u8]) -> bool {
    line.utf8_chunks().any(|chunk| !chunk.valid().is_ascii())
}

fn utf16(bytes: &[u8], unit: impl Fn([u8; 2]) -> u16) -> Result<String, DecodeError> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let text =
        char::decode_utf16(pairs.iter().map(|pair| unit(*pair))).collect::<Result<String, _>>();
    text.ok().filter(|_| rest.is_empty()).ok_or(DecodeError::NotUtf16)
}

/// The reason why the bytes of a file are not text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    #[error("line {line} is not UTF-8: save the file as UTF-8")]
    NotUtf8 { line: usize },
    #[error("it is not UTF-16, as its first bytes say")]
    NotUtf16,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn config_files_are_read_in_common_encodings() {
        let wide = |unit: fn(u16) -> [u8; 2]| {
            "\u{feff}a=é\r\nb".encode_utf16().flat_map(unit).collect::<Vec<u8>>()
        };
        for bytes in [
            "a=é\nb".as_bytes(),
            "\u{feff}a=é\r\nb".as_bytes(),
            "a=é\rb".as_bytes(),
            b"a=\xe9\nb",
            &wide(u16::to_le_bytes),
            &wide(u16::to_be_bytes),
        ] {
            assert_eq!(decode(bytes, Fallback::Latin1).as_deref(), Ok("a=é\nb"), "{bytes:?}");
        }
        assert!(
            decode(b"a\r\nb=\xe9", Fallback::None)
                .is_err_and(|why| why.to_string().contains("line 2 is not UTF-8"))
        );
        let mixed = "# é\na=é\n".as_bytes();
        assert_eq!(
            decode(&[mixed, b"b=\xe9\n# \xe9 \xc3\xa9"].concat(), Fallback::Latin1).as_deref(),
            Ok("# é\na=é\nb=é\n# é Ã©")
        );
        assert!(
            decode(b"a\nb=\xe9\xc3\xa9", Fallback::Latin1)
                .is_err_and(|why| why.to_string().contains("line 2 is not UTF-8"))
        );
        assert!(
            decode(&[0xff, 0xfe, b'a'], Fallback::Latin1).is_err()
                && decode(&[0xff, 0xfe, 0, 0xd8], Fallback::Latin1).is_err()
        );
    }
}
