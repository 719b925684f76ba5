//! Translating character classes: those in brackets, and `\d`, `\s` and `\w`.

use super::cursor::{Cursor, literal};
use super::error::PatternError;

const POSIX_NAMES: [&str; 14] = [
    "alnum", "alpha", "ascii", "blank", "cntrl", "digit", "graph", "lower", "print", "punct",
    "space", "upper", "word", "xdigit",
];

/// Perl's classes, and what they are between brackets. RE2's `\s` has no vertical tab.
const PERL_CLASSES: [(&str, &str); 6] = [
    (r"\d", "[:digit:]"),
    (r"\D", "[:^digit:]"),
    (r"\w", "[:word:]"),
    (r"\W", "[:^word:]"),
    (r"\s", r"\t\n\f\r\x20"),
    (r"\S", r"\x00-\x08\x0b\x0e-\x1f\x21-\x{10ffff}"),
];

/// Whether an ASCII letter also matches in its other case.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Case {
    #[default]
    Matters,
    Ignored,
}

/// Takes one of Perl's classes if it comes next, and returns it as a part of a class in brackets.
pub(super) fn take_perl_class(cursor: &mut Cursor<'_>) -> Option<&'static str> {
    PERL_CLASSES.iter().find(|(name, _)| cursor.skip(name)).map(|(_, contents)| *contents)
}

/// Takes a class whose opening bracket was read. Returns it, and the number of its parts.
pub(super) fn take_bracketed(
    cursor: &mut Cursor<'_>,
    case: Case,
) -> Result<(String, usize), PatternError> {
    let mut class = String::from(if cursor.skip("^") { "[^" } else { "[" });
    let mut parts = 0;

    // A closing bracket at the beginning stands for itself.
    while parts == 0 || !cursor.skip("]") {
        class += &take_part(cursor, case)?;
        parts += 1;
    }

    Ok((class + "]", parts))
}

/// Takes a named class, a range or a character. A hyphen that is in no range stands for itself.
fn take_part(cursor: &mut Cursor<'_>, case: Case) -> Result<String, PatternError> {
    if let Some(contents) = take_perl_class(cursor) {
        return Ok(contents.to_owned());
    }

    let mut ahead = *cursor;
    if ahead.skip("[:")
        && let Some(name) = ahead.take_until(":]")
    {
        if !POSIX_NAMES.contains(&name.strip_prefix('^').unwrap_or(name)) {
            return Err(PatternError::Class);
        }
        *cursor = ahead;

        return Ok(match case {
            Case::Matters => format!("[:{name}:]"),
            Case::Ignored => {
                format!("[:{name}:]").replace("lower", "alpha").replace("upper", "alpha")
            }
        });
    }

    let first = take_character(cursor)?;
    if cursor.0.starts_with("-]") || !cursor.skip("-") {
        return Ok(range(first, first, case));
    }

    let last = take_character(cursor)?;
    if last < first {
        return Err(PatternError::Class);
    }
    Ok(range(first, last, case))
}

/// Returns a range of characters as a part of a class in brackets. It lists both cases itself,
/// because regex-lite refuses ranges of escaped letters when it ignores case.
pub(super) fn range(first: char, last: char, case: Case) -> String {
    let between = |first, last| format!("{}-{}", literal(first), literal(last));
    let mut text = between(first, last);
    if case == Case::Matters {
        return text;
    }

    for (a, z) in [('a', 'z'), ('A', 'Z')] {
        let from = first.max(a);
        let to = last.min(z);
        if from <= to {
            text += &between(from.to_ascii_lowercase(), to.to_ascii_lowercase());
            text += &between(from.to_ascii_uppercase(), to.to_ascii_uppercase());
        }
    }

    text
}

fn take_character(cursor: &mut Cursor<'_>) -> Result<char, PatternError> {
    match cursor.take().ok_or(PatternError::UnclosedClass)? {
        '\\' => cursor.take_escaped(),
        other => Ok(other),
    }
}
