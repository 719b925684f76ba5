//! Translating a pattern from the syntax of RE2/J to that of regex-lite, which differs in its
//! escapes, classes and braces. The result has no capturing groups, and each of its atoms has its
//! own flags.

use std::collections::BTreeSet;

use super::classes::{Case, range, take_bracketed, take_perl_class};
use super::cursor::{Cursor, literal};
use super::error::PatternError;

/// The largest count of a repetition.
const MAX_COUNT: usize = 1000;
/// So many parts of a class are compared in the time of one atom.
const CLASS_PARTS_AN_ATOM: usize = 8;

/// A pattern in the syntax of regex-lite.
pub(super) struct Translated {
    pub(super) text: String,
    /// The number of its atoms, with all counted repetitions written out.
    pub(super) size: usize,
}

/// Translates a pattern.
pub(super) fn translate(pattern: &str) -> Result<Translated, PatternError> {
    let mut translation = Translation {
        cursor: Cursor(pattern),
        text: String::new(),
        group: Group::default(),
        outer: Vec::new(),
        names: BTreeSet::new(),
    };

    let mut follows_repetition = false;
    while !translation.cursor.0.is_empty() {
        let repetition = take_repetition(&mut translation.cursor)?;
        match repetition {
            Some(_) if follows_repetition => return Err(PatternError::Repetition),
            Some(repetition) => translation.repeat(repetition)?,
            None => translation.take_item()?,
        }
        follows_repetition = repetition.is_some();
    }

    if !translation.outer.is_empty() {
        return Err(PatternError::Parentheses);
    }
    Ok(Translated { text: translation.text, size: translation.group.size })
}

struct Translation<'a> {
    cursor: Cursor<'a>,
    text: String,
    /// The innermost open group, or the whole pattern.
    group: Group,
    /// The groups around it.
    outer: Vec<Group>,
    names: BTreeSet<&'a str>,
}

#[derive(Default)]
struct Group {
    flags: Flags,
    size: usize,
    /// The size of what a repetition would repeat, if there is anything.
    last_size: Option<usize>,
}

/// The flags that change which names match.
#[derive(Clone, Copy, Default)]
struct Flags {
    case: Case,
    is_multi_line: bool,
    dot_matches_new_line: bool,
}

#[derive(Clone, Copy)]
struct Repetition {
    least: usize,
    most: Option<usize>,
}

impl Translation<'_> {
    /// Translates the next part of the pattern, which is no repetition.
    fn take_item(&mut self) -> Result<(), PatternError> {
        if let Some(contents) = take_perl_class(&mut self.cursor) {
            self.push(&format!("[{contents}]"), 1);
            return Ok(());
        }

        let Flags { case, is_multi_line, dot_matches_new_line } = self.group.flags;
        match self.cursor.take().expect("the pattern has not ended") {
            '(' => self.open_group()?,
            ')' => self.close_group()?,
            '|' => {
                self.text.push('|');
                self.group.size = self.group.size.saturating_add(1);
                self.group.last_size = None;
            }
            '^' => self.push(if is_multi_line { "(?m:^)" } else { "^" }, 1),
            '$' => self.push(if is_multi_line { "(?m:$)" } else { "$" }, 1),
            '.' => self.push(if dot_matches_new_line { "(?s:.)" } else { "." }, 1),
            '[' => {
                let (class, parts) = take_bracketed(&mut self.cursor, case)?;
                self.push(&class, parts.div_ceil(CLASS_PARTS_AN_ATOM));
            }
            '\\' => self.take_escape()?,
            other => self.push_character(other),
        }

        Ok(())
    }

    /// Translates what follows a backslash.
    fn take_escape(&mut self) -> Result<(), PatternError> {
        if let Some(assertion) = ["A", "z", "b", "B"].into_iter().find(|c| self.cursor.skip(c)) {
            self.push(&format!("(?:\\{assertion})"), 1);
        } else if self.cursor.skip("Q") {
            let quoted = self.cursor.take_until(r"\E");
            let quoted = quoted.unwrap_or_else(|| std::mem::take(&mut self.cursor.0));
            quoted.chars().for_each(|character| self.push_character(character));
        } else {
            let character = self.cursor.take_escaped()?;
            self.push_character(character);
        }

        Ok(())
    }

    /// Translates what follows an opening parenthesis: a group, or only flags.
    fn open_group(&mut self) -> Result<(), PatternError> {
        let mut flags = self.group.flags;

        if self.cursor.skip("?P<") || self.cursor.skip("?<") {
            let name = self.cursor.take_until(">").unwrap_or_default();
            let is_word = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
            if name.is_empty() || !is_word || !self.names.insert(name) {
                return Err(PatternError::GroupName);
            }
        } else if self.cursor.skip("?") {
            flags = take_flags(&mut self.cursor, flags)?;
            if self.cursor.skip(")") {
                self.group.flags = flags;
                return Ok(());
            }
            if !self.cursor.skip(":") {
                return Err(PatternError::Flags);
            }
        }

        self.text.push_str("(?:");
        let inner = Group { flags, ..Group::default() };
        self.outer.push(std::mem::replace(&mut self.group, inner));
        Ok(())
    }

    fn close_group(&mut self) -> Result<(), PatternError> {
        let outer = self.outer.pop().ok_or(PatternError::Parentheses)?;
        let inner = std::mem::replace(&mut self.group, outer);

        self.push(")", inner.size.max(1));
        Ok(())
    }

    /// Repeats the last atom or group.
    fn repeat(&mut self, repetition: Repetition) -> Result<(), PatternError> {
        let Repetition { least, most } = repetition;
        let once = self.group.last_size.ok_or(PatternError::Repetition)?;
        let copies = most.unwrap_or(least).max(1);
        let most = most.map_or(String::new(), |most| most.to_string());

        self.group.size -= once;
        self.push(&format!("{{{least},{most}}}"), once.saturating_mul(copies));
        Ok(())
    }

    fn push_character(&mut self, character: char) {
        match self.group.flags.case {
            Case::Matters => self.push(&literal(character), 1),
            case @ Case::Ignored => {
                self.push(&format!("[{}]", range(character, character, case)), 1)
            }
        }
    }

    /// Adds text that ends something which can be repeated, and has this size.
    fn push(&mut self, text: &str, size: usize) {
        self.text.push_str(text);
        self.group.size = self.group.size.saturating_add(size);
        self.group.last_size = Some(size);
    }
}

/// Takes flags such as `i-s`, and returns `flags` with these changes.
fn take_flags(cursor: &mut Cursor<'_>, mut flags: Flags) -> Result<Flags, PatternError> {
    let mut is_set = true;

    while !cursor.0.starts_with([':', ')']) {
        match cursor.take() {
            Some('i') => flags.case = if is_set { Case::Ignored } else { Case::Matters },
            Some('m') => flags.is_multi_line = is_set,
            Some('s') => flags.dot_matches_new_line = is_set,
            // Greed does not change whether a whole name matches.
            Some('U') => {}
            Some('-') if is_set && !cursor.0.starts_with([':', ')']) => is_set = false,
            _ => return Err(PatternError::Flags),
        }
    }

    Ok(flags)
}

/// Takes a repetition if one comes next. A brace that begins none stands for itself.
fn take_repetition(cursor: &mut Cursor<'_>) -> Result<Option<Repetition>, PatternError> {
    let mut ahead = *cursor;
    let repetition = match ahead.take() {
        Some('*') => Some(Repetition { least: 0, most: None }),
        Some('+') => Some(Repetition { least: 1, most: None }),
        Some('?') => Some(Repetition { least: 0, most: Some(1) }),
        Some('{') => take_counts(&mut ahead),
        _ => None,
    };
    let Some(Repetition { least, most }) = repetition else { return Ok(None) };

    if !(least..=MAX_COUNT).contains(&most.unwrap_or(least)) {
        return Err(PatternError::Counts);
    }

    // A lazy repetition matches the same whole names.
    ahead.skip("?");
    *cursor = ahead;
    Ok(repetition)
}

/// Takes `n}`, `n,}` or `n,m}`.
fn take_counts(cursor: &mut Cursor<'_>) -> Option<Repetition> {
    let least = take_count(cursor)?;
    if cursor.skip(",}") {
        return Some(Repetition { least, most: None });
    }

    let most = if cursor.skip(",") { take_count(cursor)? } else { least };
    cursor.skip("}").then_some(Repetition { least, most: Some(most) })
}

/// Takes a number without leading zeros.
fn take_count(cursor: &mut Cursor<'_>) -> Option<usize> {
    let digits = cursor.take_digits(10, usize::MAX);
    let is_number = digits == "0" || !digits.is_empty() && !digits.starts_with('0');

    is_number.then(|| digits.parse().unwrap_or(usize::MAX))
}
