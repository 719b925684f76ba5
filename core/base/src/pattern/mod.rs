//! Regular expressions that clients send: subscriptions (KIP-848) and filters of transactional ids
//! (KIP-1152). As in Kafka, they have the syntax of RE2/J, and must match a whole name.
//!
//! A pattern is translated for regex-lite, which takes time linear in the length of a name. It has
//! no Unicode tables: classes such as `\pL` are refused, and only ASCII letters can ignore case.

mod classes;
mod cursor;
mod error;
mod translation;

#[cfg(test)]
mod tests;

use regex_lite::{Regex, RegexBuilder};

pub use error::PatternError;

/// The size of the longest pattern, in bytes.
const MAX_PATTERN_BYTES: usize = 16 << 10;
/// The most memory of a compiled pattern, in bytes.
const MAX_COMPILED_BYTES: usize = 256 << 10;
/// The deepest nesting of groups, repetitions and alternatives. The engine recurses that deep.
const MAX_NESTING: u32 = 60;

/// A compiled pattern.
#[derive(Debug)]
pub struct Pattern {
    regex: Regex,
    steps_per_byte: usize,
}

impl Pattern {
    /// Compiles a pattern.
    pub fn new(text: &str) -> Result<Pattern, PatternError> {
        if text.len() > MAX_PATTERN_BYTES {
            return Err(PatternError::TooLarge);
        }

        let translated = translation::translate(text)?;
        let regex = RegexBuilder::new(&format!("^(?:{})$", translated.text))
            .size_limit(MAX_COMPILED_BYTES)
            .nest_limit(MAX_NESTING)
            .build()
            .map_err(|_| PatternError::TooLarge)?;

        Ok(Pattern { regex, steps_per_byte: translated.size.max(1) })
    }

    /// Returns whether the pattern matches a whole name.
    pub fn matches(&self, name: &str) -> bool {
        self.regex.is_match(name)
    }

    /// Returns the most comparisons that one byte of a name can cost. Callers bound their work with
    /// it.
    pub fn steps_per_byte(&self) -> usize {
        self.steps_per_byte
    }
}
