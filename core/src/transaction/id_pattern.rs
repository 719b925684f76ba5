//! The pattern for transactional ids in ListTransactions (KIP-1152). Of the regular expressions
//! that Kafka knows, only the simplest are supported: characters, `.` for any character, and `.*`
//! for any number of them.

/// A pattern that must match a whole transactional id.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct IdPattern(Vec<Piece>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Piece {
    One(char),
    Any,
    AnyNumber,
}

impl IdPattern {
    /// Parses a pattern. Returns `None` if it is not supported.
    pub(crate) fn parse(text: &str) -> Option<IdPattern> {
        let mut pieces = Vec::new();
        let mut rest = text.chars().peekable();
        while let Some(next) = rest.next() {
            pieces.push(match next {
                '.' if rest.next_if_eq(&'*').is_some() => Piece::AnyNumber,
                '.' => Piece::Any,
                '\\' => Piece::One(rest.next().filter(char::is_ascii_punctuation)?),
                '^' | '$' | '*' | '+' | '?' | '(' | ')' | '[' | ']' | '{' | '}' | '|' => {
                    return None;
                }
                one => Piece::One(one),
            });
        }
        Some(IdPattern(pieces))
    }

    /// Returns whether the pattern matches an id.
    pub(crate) fn matches(&self, id: &str) -> bool {
        // The positions in the pattern that are reached after the characters so far.
        let mut reached = vec![false; self.0.len() + 1];
        reached[0] = true;
        self.skip(&mut reached);
        for next in id.chars() {
            let mut then = vec![false; reached.len()];
            for (at, piece) in self.0.iter().enumerate().filter(|(at, _)| reached[*at]) {
                match piece {
                    Piece::One(one) => then[at + 1] |= *one == next,
                    Piece::Any => then[at + 1] = true,
                    Piece::AnyNumber => then[at] = true,
                }
            }
            self.skip(&mut then);
            reached = then;
        }
        reached[self.0.len()]
    }

    /// Adds the positions behind pieces that match nothing.
    fn skip(&self, reached: &mut [bool]) {
        for (at, piece) in self.0.iter().enumerate() {
            reached[at + 1] |= reached[at] && *piece == Piece::AnyNumber;
        }
    }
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
        ] {
            assert_eq!(IdPattern::parse(pattern).unwrap().matches(id), matches, "{pattern} {id}");
        }
    }

    #[test]
    fn other_expressions_are_not_supported() {
        for pattern in ["a|b", "a+", "*", "[ab]", "(a)", "\\d", "^a$", "\\"] {
            assert_eq!(IdPattern::parse(pattern), None, "{pattern}");
        }
    }
}
