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

/// Takes one of Perl's classes if it comes next, and returns it as a part of a class in brackets.
pub(super) fn take_perl_class(cursor: &mut Cursor<'_>) -> Option<&'static str> {
    PERL_CLASSES.iter().find(|(name, _)| cursor.skip(name)).map(|(_, contents)| *contents)
}

/// Takes a class whose opening bracket was read. Returns it, and the number of its parts.
pub(super) fn take_bracketed(cursor: &mut Cursor<'_>) -> Result<(String, usize), PatternError> {
    let mut class = String::from(if cursor.skip("^") { "[^" } else { "[" });
    let mut parts = 0;

    // A closing bracket at the beginning stands for itself.
    while parts == 0 || !cursor.skip("]") {
        class += &take_part(cursor)?;
        parts += 1;
    }

    Ok((class + "]", parts))
}

/// Takes a named class, a range or a character. A hyphen that is in no range stands for itself.
fn take_part(cursor: &mut Cursor<'_>) -> Result<String, PatternError> {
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
        return Ok(format!("[:{name}:]"));
    }

    let first = take_character(cursor)?;
    if cursor.0.starts_with("-]") || !cursor.skip("-") {
        return Ok(literal(first));
    }

    let last = take_character(cursor)?;
    if last < first {
        return Err(PatternError::Class);
    }
    Ok(format!("{}-{}", literal(first), literal(last)))
}

fn take_character(cursor: &mut Cursor<'_>) -> Result<char, PatternError> {
    match cursor.take().ok_or(PatternError::UnclosedClass)? {
        '\\' => cursor.take_escaped(),
        other => Ok(other),
    }
}
