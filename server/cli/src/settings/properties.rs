//! Parses Java properties, the format of Kafka's `server.properties` (`java.util.Properties.load`).

use std::path::Path;

use super::error::SettingsError;
use super::given::{Given, Origin};

/// Returns the settings of a properties file. Later ones override earlier ones, as in Java.
pub(super) fn read(path: &Path, text: &str) -> Result<Vec<Given>, SettingsError> {
    let mut out = Vec::new();
    for (number, line) in logical_lines(text) {
        let (name, value) = split(&line);
        let place = |InvalidCodePoint(digits)| SettingsError::InvalidEscape {
            origin: Origin::Line(path.into(), number),
            digits,
        };
        let name = unescape(name).map_err(place)?;
        let value = unescape(value).map_err(place)?;
        out.push(Given { name, value, origin: Origin::Line(path.to_path_buf(), number) });
    }

    Ok(out)
}

/// Returns the logical lines with their numbers, without comments and empty lines. A backslash at
/// the end of a line continues it on the next.
fn logical_lines(text: &str) -> Vec<(usize, String)> {
    let mut out: Vec<(usize, String)> = Vec::new();
    let mut open = false;
    for (index, line) in text.lines().enumerate() {
        let line = line.trim_start();
        if !open && (line.is_empty() || line.starts_with(['#', '!'])) {
            continue;
        }

        let continued = line.len() - line.trim_end_matches('\\').len();
        let goes_on = continued % 2 == 1;
        let kept = if goes_on { &line[..line.len() - 1] } else { line };

        match out.last_mut().filter(|_| open) {
            Some((_, begun)) => begun.push_str(kept),
            None => out.push((index + 1, kept.to_string())),
        }
        open = goes_on;
    }

    out
}

/// Splits a line into name and value at the first `=`, `:` or blank without a backslash before it.
fn split(line: &str) -> (&str, &str) {
    let mut escaped = false;
    for (at, c) in line.char_indices() {
        if !escaped && (c == '=' || c == ':' || c.is_whitespace()) {
            let value = line[at..].trim_start();
            let value = value.strip_prefix(['=', ':']).unwrap_or(value);
            return (&line[..at], value.trim_start());
        }
        escaped = c == '\\' && !escaped;
    }

    (line, "")
}

/// The digits of a `\u` that stand for no character.
struct InvalidCodePoint(String);

fn unescape(text: &str) -> Result<String, InvalidCodePoint> {
    let mut out = String::with_capacity(text.len());
    let mut rest = text.chars();
    while let Some(c) = rest.next() {
        if c != '\\' {
            out.push(c);
            continue;
        }

        match rest.next() {
            Some('t') => out.push('\t'),
            Some('n') => out.push('\n'),
            Some('r') => out.push('\r'),
            Some('f') => out.push('\u{c}'),
            Some('u') => {
                let digits: String = rest.by_ref().take(4).collect();
                let code = u32::from_str_radix(&digits, 16).ok().filter(|_| digits.len() == 4);
                let c = code.and_then(char::from_u32);
                out.push(c.ok_or(InvalidCodePoint(digits))?);
            }
            Some(other) => out.push(other),
            None => {}
        }
    }

    Ok(out)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::read;
    use crate::settings::Origin;

    fn pairs(text: &str) -> Vec<(String, String)> {
        read(Path::new("p"), text).unwrap().into_iter().map(|g| (g.name, g.value)).collect()
    }

    fn owned(expected: &[(&str, &str)]) -> Vec<(String, String)> {
        expected.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect()
    }

    #[test]
    fn properties_are_split_as_in_java() {
        let text = "a=1\n  b : 2\nc 3\nd=\ne\n f\\ g = x=y\n";
        let expected =
            owned(&[("a", "1"), ("b", "2"), ("c", "3"), ("d", ""), ("e", ""), ("f g", "x=y")]);
        assert_eq!(pairs(text), expected);
    }

    #[test]
    fn properties_support_comments_and_continued_lines() {
        let text = "# one\n! two\n\nlisteners=PLAINTEXT://a:1,\\\n   \
                    PLAINTEXT://b:2\r\npath=C:\\\\x\\\\\nz=\\u00e9\\t\n";
        let expected = owned(&[
            ("listeners", "PLAINTEXT://a:1,PLAINTEXT://b:2"),
            ("path", "C:\\x\\"),
            ("z", "é\t"),
        ]);
        assert_eq!(pairs(text), expected);
    }

    #[test]
    fn bad_escape_is_reported_with_its_line() {
        let given = read(Path::new("p"), "# c\na=1\n").unwrap();
        assert_eq!(given[0].origin, Origin::Line("p".into(), 2));
        assert_eq!(
            read(Path::new("p"), "\nx=\\u12").unwrap_err().to_string(),
            "p:2: \\u12 is no character"
        );
    }
}
