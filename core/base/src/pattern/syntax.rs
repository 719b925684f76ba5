//! Rewrites the parts of a pattern that RE2/J and the `regex` crate read differently: escapes,
//! braces, flags, and the operators and nested classes that only the crate has.
//!
//! The result has no capturing groups, which would cost memory in each match.

use regex_syntax::ast::ClassAsciiKind;

use super::cursor::Cursor;
use super::error::PatternError;

/// The largest count of a repetition.
const MAX_COUNT: usize = 1000;

/// Perl's classes, which are ASCII in RE2. Its `\s` has no vertical tab.
const PERL_CLASSES: [(&str, &str); 6] = [
    (r"\d", "[[:digit:]]"),
    (r"\D", "[[:^digit:]]"),
    (r"\w", "[[:word:]]"),
    (r"\W", "[[:^word:]]"),
    (r"\s", r"[\t\n\f\r ]"),
    (r"\S", r"[^\t\n\f\r ]"),
];

/// Returns a pattern in the syntax of the `regex` crate.
pub(super) fn rewrite(pattern: &str) -> Result<String, PatternError> {
    let mut cursor = Cursor(pattern);
    let mut text = String::new();
    // Flags wait for the next item, because RE2 reads `a(?i)*` as `a*(?i)`.
    let mut flags = String::new();
    let mut follows_repetition = false;

    while !cursor.0.is_empty() {
        let repetition = take_repetition(&mut cursor)?;
        if let Some(counts) = &repetition {
            if follows_repetition {
                return Err(PatternError::Repetition);
            }
            text += counts;
        } else if cursor.skip("(") {
            let (opening, changes) = take_opening(&mut cursor)?;
            if !opening.is_empty() {
                text += &(std::mem::take(&mut flags) + opening);
            }
            flags += &changes;
        } else if !cursor.skip(r"\Q\E") {
            text += &(std::mem::take(&mut flags) + &take_item(&mut cursor)?);
        }
        follows_repetition = repetition.is_some();
    }

    Ok(text)
}

/// Takes the next part of the pattern, which is no repetition and opens no group.
fn take_item(cursor: &mut Cursor<'_>) -> Result<String, PatternError> {
    let common = [")", "|", ".", "^", "$", r"\A", r"\z", r"\b", r"\B"];

    if let Some(item) = common.into_iter().find(|item| cursor.skip(item)) {
        Ok(item.to_owned())
    } else if cursor.skip("[") {
        take_class(cursor)
    } else if let Some(class) = take_perl_class(cursor) {
        Ok(class.to_owned())
    } else if cursor.skip(r"\Q") {
        let quoted = cursor.take_until(r"\E").unwrap_or_else(|| std::mem::take(&mut cursor.0));
        Ok(quoted.chars().map(literal).collect())
    } else {
        cursor.take_character().map(literal)
    }
}

/// Takes what follows an opening parenthesis. Returns the opening of a group, which is empty for
/// `(?i)`, and the changes of flags. Each change stands alone, since RE2 allows a flag twice.
fn take_opening(cursor: &mut Cursor<'_>) -> Result<(&'static str, String), PatternError> {
    let mut changes = String::new();

    if cursor.skip("?P<") || cursor.skip("?<") {
        let is_word = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        let name = cursor.take_until(">").filter(|name| !name.is_empty() && is_word(name));
        name.ok_or(PatternError::Group)?;
    } else if cursor.skip("?") {
        let mut sign = "";
        while !cursor.skip(":") {
            match cursor.take() {
                Some(')') => return Ok(("", changes)),
                Some(flag @ ('i' | 'm' | 's' | 'U')) => changes += &format!("(?{sign}{flag})"),
                Some('-') if sign.is_empty() && !cursor.0.starts_with([':', ')']) => sign = "-",
                _ => return Err(PatternError::Group),
            }
        }
    }

    Ok(("(?:", changes))
}

/// Takes a repetition if one comes next, and returns it in braces. A brace that begins none stands
/// for itself.
fn take_repetition(cursor: &mut Cursor<'_>) -> Result<Option<String>, PatternError> {
    let mut ahead = *cursor;
    let counts = match ahead.take() {
        Some('*') => "0,",
        Some('+') => "1,",
        Some('?') => "0,1",
        Some('{') => ahead.take_until("}").unwrap_or_default(),
        _ => return Ok(None),
    };

    let (least, most) = counts.split_once(',').unwrap_or((counts, ""));
    if !is_count(least) || !most.is_empty() && !is_count(most) {
        return Ok(None);
    }

    let largest = if most.is_empty() { least } else { most };
    if !largest.parse().is_ok_and(|count: usize| count <= MAX_COUNT) {
        return Err(PatternError::Count);
    }

    // A lazy repetition matches the same whole names.
    ahead.skip("?");
    *cursor = ahead;
    Ok(Some(format!("{{{counts}}}")))
}

/// Returns whether a text is a number without leading zeros.
fn is_count(text: &str) -> bool {
    let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    text == "0" || is_number && !text.starts_with('0')
}

/// Takes a class whose opening bracket was read.
fn take_class(cursor: &mut Cursor<'_>) -> Result<String, PatternError> {
    let negation = if cursor.skip("^") { "^" } else { "" };

    // A closing bracket at the beginning stands for itself.
    let mut parts = take_class_part(cursor)?;
    while !cursor.skip("]") {
        parts += &take_class_part(cursor)?;
    }

    Ok(format!("[{negation}{parts}]"))
}

/// Takes a named class, a range or a character. A hyphen that is in no range stands for itself.
fn take_class_part(cursor: &mut Cursor<'_>) -> Result<String, PatternError> {
    if let Some(class) = take_perl_class(cursor) {
        return Ok(class.to_owned());
    }

    let mut ahead = *cursor;
    if ahead.skip("[:")
        && let Some(name) = ahead.take_until(":]")
    {
        *cursor = ahead;
        let known = ClassAsciiKind::from_name(name.strip_prefix('^').unwrap_or(name));
        return known.map(|_| format!("[:{name}:]")).ok_or(PatternError::ClassName);
    }

    let first = literal(cursor.take_character()?);
    if cursor.0.starts_with("-]") || !cursor.skip("-") {
        return Ok(first);
    }
    Ok(format!("{first}-{}", literal(cursor.take_character()?)))
}

fn take_perl_class(cursor: &mut Cursor<'_>) -> Option<&'static str> {
    PERL_CLASSES.iter().find(|(name, _)| cursor.skip(name)).map(|(_, class)| *class)
}

/// Returns a character as the crate reads it literally, inside and outside of classes.
fn literal(character: char) -> String {
    if character.is_ascii() { format!(r"\x{:02x}", u32::from(character)) } else { character.into() }
}
