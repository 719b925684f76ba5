//! Gives each character one byte, so that the engine needs only its ASCII mode. In UTF-8, each `.`
//! would take a kilobyte once compiled, and ignoring the case of a wide class milliseconds.

use std::borrow::Cow;
use std::collections::BTreeSet;

use super::error::PatternError;

/// The most different characters beyond ASCII. With the gaps around them, they fit 128 bytes.
const MAX_CHARACTERS: usize = 63;

/// The characters beyond ASCII that a pattern names, in order. The pattern cannot tell the
/// characters between two of them apart, so those share a byte.
#[derive(Debug)]
pub(super) struct Alphabet(Vec<char>);

impl Alphabet {
    pub(super) fn of(pattern: &str) -> Result<Alphabet, PatternError> {
        let named: BTreeSet<char> = pattern.chars().filter(|it| !it.is_ascii()).collect();
        if named.len() > MAX_CHARACTERS {
            return Err(PatternError::TooManyCharacters);
        }
        Ok(Alphabet(named.into_iter().collect()))
    }

    /// Returns a pattern with the escapes of bytes for its characters beyond ASCII.
    pub(super) fn pattern(&self, text: &str) -> String {
        let escaped = |character: char| match character.is_ascii() {
            true => character.to_string(),
            false => format!(r"\x{:x}", self.byte(character)),
        };
        text.chars().map(escaped).collect()
    }

    /// Returns the bytes of a name.
    pub(super) fn name<'a>(&self, text: &'a str) -> Cow<'a, [u8]> {
        if text.is_ascii() {
            return text.as_bytes().into();
        }
        text.chars().map(|character| self.byte(character)).collect()
    }

    /// Returns the byte of a character. Bytes keep the order of characters, so ranges still hold.
    fn byte(&self, character: char) -> u8 {
        match self.0.binary_search(&character) {
            _ if character.is_ascii() => character as u8,
            Ok(index) => 0x81 + 2 * index as u8,
            Err(gap) => 0x80 + 2 * gap as u8,
        }
    }
}
