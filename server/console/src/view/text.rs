//! Names, values and numbers as pages show them.

use std::time::Duration;

/// What stands for a figure that is not known.
pub(crate) const UNKNOWN: &str = "–";
/// The most bytes of a name. No valid topic name is longer.
const NAME_BYTES: usize = 256;

/// Returns a name from outside as one line of visible characters.
pub(crate) fn shown(name: &str) -> String {
    visible(name, NAME_BYTES, &[])
}

/// Escapes the characters that are invisible or turn the text around them, except those in `kept`.
/// Shortens the result to about `limit_bytes`.
pub(crate) fn visible(text: &str, limit_bytes: usize, kept: &[char]) -> String {
    let mut out = String::new();
    for c in text.chars() {
        if out.len() >= limit_bytes {
            return out + "…";
        }

        if is_invisible(c) && !kept.contains(&c) {
            out.extend(c.escape_default());
        } else {
            out.push(c);
        }
    }

    out
}

fn is_invisible(c: char) -> bool {
    let steers_text = matches!(
        c,
        '\u{61c}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}'
            | '\u{2060}'..='\u{2069}' | '\u{feff}'
    );
    c.is_control() || steers_text
}

/// Formats a count exactly, with a comma between thousands.
pub(crate) fn count(number: impl ToString) -> String {
    let digits = number.to_string();
    let mut out = String::new();
    for (at, digit) in digits.char_indices() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) && !out.ends_with('-') {
            out.push(',');
        }
        out.push(digit);
    }

    out
}

/// Formats a count with a noun whose plural ends in s.
pub(crate) fn counted(number: impl ToString, noun: &str) -> String {
    quipu_base::text::counted(count(number), noun)
}

/// Formats a measured figure with about three digits: `0.5`, `12`, `3.4 k`, `1.2 M`.
pub(crate) fn rounded(figure: f64) -> String {
    match figure {
        1e9.. => format!("{:.1} G", figure / 1e9),
        1e6.. => format!("{:.1} M", figure / 1e6),
        1e4.. => format!("{:.1} k", figure / 1e3),
        10.0.. | 0.0 => count(figure.round() as i64),
        _ => format!("{figure:.1}"),
    }
}

/// Formats a duration in its largest unit that fits twice.
pub(crate) fn duration(length: Duration) -> String {
    match length.as_secs() {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7_200 => format!("{} min", seconds / 60),
        seconds @ ..172_800 => format!("{:.1} h", seconds as f64 / 3_600.0),
        seconds => format!("{:.1} days", seconds as f64 / 86_400.0),
    }
}

/// Joins the first names, and counts the others.
pub(crate) fn some_of<T: AsRef<str>>(names: &[T], most: usize) -> String {
    let first: Vec<String> = names.iter().take(most).map(|name| shown(name.as_ref())).collect();
    match names.len() - first.len() {
        0 => first.join(", "),
        more => format!("{} and {} more", first.join(", "), count(more)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invisible_characters_are_escaped_and_long_names_shortened() {
        assert_eq!(shown("a\n\0\u{202e}é"), "a\\n\\u{0}\\u{202e}é");
        assert!(shown(&"\0".repeat(30_000)).len() < 300);
        assert_eq!(shown(&"x".repeat(249)).len(), 249);
    }

    #[test]
    fn counts_are_exact() {
        assert_eq!(count(i64::MAX), "9,223,372,036,854,775,807");
        assert_eq!([count(-123), count(0), count(1000)], ["-123", "0", "1,000"]);
    }
}
