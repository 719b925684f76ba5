//! Regular expressions that clients send: subscriptions (KIP-848) and filters of transactional ids
//! (KIP-1152). As in Kafka, they have the syntax of RE2/J, and must match a whole name.
//!
//! Matching takes time linear in the length of a name. Unicode classes such as `\pL` are refused,
//! and only ASCII letters can ignore case.

mod alphabet;
mod cursor;
mod error;
mod syntax;

#[cfg(test)]
mod tests;

use regex::bytes::{Regex, RegexBuilder};
use regex_syntax::ParserBuilder;
use regex_syntax::hir::{Hir, HirKind};

use alphabet::Alphabet;
pub use error::PatternError;

/// The size of the longest pattern, in bytes.
const MAX_PATTERN_BYTES: usize = 16 << 10;
/// The most memory of a compiled pattern, in bytes.
const MAX_COMPILED_BYTES: usize = 1 << 20;
/// The most memory that matching keeps between names, in bytes.
const MAX_CACHE_BYTES: usize = 256 << 10;

/// A compiled pattern.
#[derive(Debug)]
pub struct Pattern {
    regex: Regex,
    alphabet: Alphabet,
    steps_per_byte: usize,
}

impl Pattern {
    /// Compiles a pattern.
    pub fn new(text: &str) -> Result<Pattern, PatternError> {
        if text.len() > MAX_PATTERN_BYTES {
            return Err(PatternError::TooLarge);
        }

        let text = syntax::rewrite(text)?;
        let alphabet = Alphabet::of(&text)?;
        let text = alphabet.pattern(&text);

        // It is parsed without the anchors, whose parentheses would make `a)|(b` valid.
        let parsed = ParserBuilder::new().unicode(false).utf8(false).build().parse(&text)?;

        let regex = RegexBuilder::new(&format!("^(?:{text})$"))
            .unicode(false)
            .size_limit(MAX_COMPILED_BYTES)
            .dfa_size_limit(MAX_CACHE_BYTES)
            .build()
            .map_err(|_| PatternError::TooLarge)?;

        Ok(Pattern { regex, alphabet, steps_per_byte: atoms(&parsed) })
    }

    /// Returns whether the pattern matches a whole name.
    pub fn matches(&self, name: &str) -> bool {
        self.regex.is_match(&self.alphabet.name(name))
    }

    /// Returns the most comparisons that one byte of a name can cost. Callers bound their work with
    /// it.
    pub fn steps_per_byte(&self) -> usize {
        self.steps_per_byte
    }
}

/// Returns the number of atoms in a pattern, with all counted repetitions written out.
fn atoms(pattern: &Hir) -> usize {
    match pattern.kind() {
        HirKind::Literal(literal) => literal.0.len(),
        HirKind::Empty | HirKind::Class(_) | HirKind::Look(_) => 1,
        HirKind::Capture(group) => atoms(&group.sub),
        HirKind::Concat(parts) | HirKind::Alternation(parts) => parts.iter().map(atoms).sum(),
        HirKind::Repetition(repetition) => {
            let copies = repetition.max.unwrap_or(repetition.min).max(1);
            atoms(&repetition.sub) * copies as usize
        }
    }
}
