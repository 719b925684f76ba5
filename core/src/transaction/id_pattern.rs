//! The regular expression for transactional ids in ListTransactions (KIP-1152). As in Kafka, it has
//! the syntax of RE2, and matching takes time linear in the length of an id.

use regex_lite::{Regex, RegexBuilder};

/// The size of the longest pattern, in bytes.
const MAX_PATTERN_BYTES: usize = 4 << 10;
/// The most memory of a compiled pattern, in bytes. It also bounds the work for each character of
/// an id, which a short pattern could otherwise multiply with repetitions.
const MAX_COMPILED_BYTES: usize = 64 << 10;

/// A pattern that must match a whole transactional id.
#[derive(Debug)]
pub(crate) struct IdPattern(Regex);

impl IdPattern {
    /// Compiles a pattern. Returns `None` if it is invalid or too large.
    pub(crate) fn parse(text: &str) -> Option<IdPattern> {
        if text.len() > MAX_PATTERN_BYTES {
            return None;
        }
        let pattern = unescape_angle_brackets(text);

        // The pattern must be valid by itself: `a)|(b` would escape from the anchors.
        compile(&pattern)?;
        compile(&format!("^(?:{pattern})$")).map(IdPattern)
    }

    /// Returns whether the pattern matches an id.
    pub(crate) fn matches(&self, id: &str) -> bool {
        self.0.is_match(id)
    }
}

fn compile(pattern: &str) -> Option<Regex> {
    // An id may contain line breaks, and `.*` must list it too.
    RegexBuilder::new(pattern)
        .dot_matches_new_line(true)
        .size_limit(MAX_COMPILED_BYTES)
        .build()
        .ok()
}

/// Replaces `\<` and `\>` by the brackets. RE2 reads them so, and regex-lite as word boundaries.
fn unescape_angle_brackets(pattern: &str) -> String {
    let parts = pattern.split(r"\\").map(|part| part.replace(r"\<", "<").replace(r"\>", ">"));
    parts.collect::<Vec<_>>().join(r"\\")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pattern_matches_whole_ids() {
        for (pattern, id, matches) in [
            ("orders-1", "orders-1", true),
            ("orders", "orders-1", false),
            ("orders-.", "orders-1", true),
            ("orders-.*", "orders-", true),
            (".*-1.*", "orders-12", true),
            (".*-1", "orders-12", false),
            ("a\\.b", "a.b", true),
            ("a\\.b", "a-b", false),
            ("a\\<b\\>", "a<b>", true),
            ("a\\\\<", "a\\<", true),
            (".*", "two\nlines", true),
        ] {
            assert_eq!(IdPattern::parse(pattern).unwrap().matches(id), matches, "{pattern} {id}");
        }
    }

    #[test]
    fn pattern_has_classes_repetitions_and_alternatives() {
        for (pattern, matched, unmatched) in [
            ("a|b", "b", "ab"),
            ("a+", "aa", ""),
            ("[ab]", "a", "c"),
            ("(a)", "a", "(a)"),
            ("\\d", "7", "d"),
            ("^a$", "a", "a\n"),
            ("orders-[0-9]{1,2}", "orders-12", "orders-123"),
        ] {
            let compiled = IdPattern::parse(pattern).unwrap();
            assert!(compiled.matches(matched) && !compiled.matches(unmatched), "{pattern}");
        }
    }

    #[test]
    fn invalid_patterns_are_refused() {
        for pattern in ["*", "\\", "[a", "(a", "a)|(b", "(a)\\1", "(?=a)a"] {
            assert!(IdPattern::parse(pattern).is_none(), "{pattern}");
        }
    }

    #[test]
    fn large_patterns_are_refused() {
        assert!(IdPattern::parse(&"a".repeat(1_000)).is_some());
        assert!(IdPattern::parse(&format!("[{}]", "a".repeat(MAX_PATTERN_BYTES))).is_none());
        assert!(IdPattern::parse("(a{1000}){1000}").is_none());
    }
}
