//! Reading the characters and escape sequences of a pattern.

use super::error::PatternError;

/// The part of a pattern that is not read yet.
#[derive(Clone, Copy)]
pub(super) struct Cursor<'a>(pub(super) &'a str);

impl<'a> Cursor<'a> {
    /// Takes the next character.
    pub(super) fn take(&mut self) -> Option<char> {
        let mut chars = self.0.chars();
        let next = chars.next();
        self.0 = chars.as_str();
        next
    }

    /// Takes `prefix` if it comes next, and returns whether it did.
    pub(super) fn skip(&mut self, prefix: &str) -> bool {
        let rest = self.0.strip_prefix(prefix);
        self.0 = rest.unwrap_or(self.0);
        rest.is_some()
    }

    /// Takes everything up to and including `end`, and returns the text before it. Takes nothing if
    /// `end` does not follow.
    pub(super) fn take_until(&mut self, end: &str) -> Option<&'a str> {
        let (before, rest) = self.0.split_once(end)?;
        self.0 = rest;
        Some(before)
    }

    /// Takes a character or its escape sequence. Only in a class can the pattern end before it.
    pub(super) fn take_character(&mut self) -> Result<char, PatternError> {
        match self.take().ok_or(PatternError::UnclosedClass)? {
            '\\' => self.take_escaped(),
            other => Ok(other),
        }
    }

    /// Takes up to `most` digits.
    fn take_digits(&mut self, radix: u32, most: usize) -> &'a str {
        let count = self.0.chars().take(most).take_while(|c| c.is_digit(radix)).count();
        let (digits, rest) = self.0.split_at(count);
        self.0 = rest;
        digits
    }

    /// Takes what follows a backslash, and returns the character that it stands for.
    fn take_escaped(&mut self) -> Result<char, PatternError> {
        match self.take_digits(8, 3) {
            "" => {}
            // A single digit would be a backreference.
            digit if digit.len() == 1 && digit != "0" => return Err(PatternError::Escape),
            digits => return character(digits, 8),
        }

        match self.take().ok_or(PatternError::Escape)? {
            'a' => Ok('\x07'),
            'f' => Ok('\x0c'),
            'n' => Ok('\n'),
            'r' => Ok('\r'),
            't' => Ok('\t'),
            'v' => Ok('\x0b'),
            'x' => self.take_hexadecimal(),
            'p' | 'P' => Err(PatternError::UnicodeClass),
            other if other.is_ascii_alphanumeric() => Err(PatternError::Escape),
            other => Ok(other),
        }
    }

    /// Takes two digits, or any number of them in braces.
    fn take_hexadecimal(&mut self) -> Result<char, PatternError> {
        let has_braces = self.skip("{");
        let digits = self.take_digits(16, if has_braces { usize::MAX } else { 2 });
        let is_complete = if has_braces { self.skip("}") } else { digits.len() == 2 };

        if is_complete { character(digits, 16) } else { Err(PatternError::Escape) }
    }
}

fn character(digits: &str, radix: u32) -> Result<char, PatternError> {
    u32::from_str_radix(digits, radix).ok().and_then(char::from_u32).ok_or(PatternError::Escape)
}
