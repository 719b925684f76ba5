//! Indents JSON without parsing its values, so that every number and every escape stays as it is.

use serde::de::IgnoredAny;

/// The most bytes of JSON that a record is decoded to.
pub const DECODED_BYTES: usize = 4 << 20;
/// The most levels of a record that is decoded.
pub(crate) const DECODED_DEPTH: usize = 100;

/// Fails unless a text is one JSON value.
pub fn check(text: &str) -> Result<(), serde_json::Error> {
    serde_json::from_str::<IgnoredAny>(text).map(drop)
}

/// Returns valid JSON with one member a line. It stops after about `limit_bytes`.
pub fn indented(json: &str, limit_bytes: usize) -> String {
    let mut out = String::new();
    let mut depth = 0_usize;
    let mut is_in_string = false;
    let mut is_escaped = false;
    // A line ends only when the next token is known, so that `{}` and `[]` stay together.
    let mut has_just_opened = false;

    for c in json.chars() {
        if out.len() > limit_bytes {
            break;
        }
        if is_in_string {
            is_in_string = is_escaped || c != '"';
            is_escaped = !is_escaped && c == '\\';
            out.push(c);
            continue;
        }
        if c.is_ascii_whitespace() {
            continue;
        }

        let closes = matches!(c, '}' | ']');
        depth = depth.saturating_sub(usize::from(closes));
        if closes != has_just_opened {
            new_line(&mut out, depth);
        }

        out.push(c);
        has_just_opened = matches!(c, '{' | '[');
        match c {
            '{' | '[' => depth += 1,
            ',' => new_line(&mut out, depth),
            ':' => out.push(' '),
            '"' => is_in_string = true,
            _ => {}
        }
    }

    out
}

fn new_line(out: &mut String, depth: usize) {
    out.push('\n');
    out.extend(std::iter::repeat_n("  ", depth));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_are_kept() {
        let json = r#"{"b":9223372036854775807, "a":[1.10,{},[ ]],"s":"\"{,\\"}"#;
        let lines = [
            "{",
            r#"  "b": 9223372036854775807,"#,
            r#"  "a": ["#,
            "    1.10,",
            "    {},",
            "    []",
            "  ],",
            r#"  "s": "\"{,\\""#,
            "}",
        ];
        assert_eq!(indented(json, 1_000), lines.join("\n"));
    }

    #[test]
    fn deep_nesting_is_bounded() {
        let deep = "[".repeat(500_000) + &"]".repeat(500_000);
        assert!(check(&deep).is_ok());
        assert!(indented(&deep, 10_000).len() < 11_000);
    }
}
