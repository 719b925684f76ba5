//! Reads a filter.
//!
//! ```text
//! any  = all { "or" all }        one   = "not" one | "(" any ")" | field operator value
//! all  = one { "and" one }       field = name { "." name | "[" index "]" }
//! ```

use std::str::FromStr;

use serde_json::Value;

use super::{Condition, Field, Filter, Operator};

const MOST_BYTES: usize = 1_000;
const MOST_DEPTH: usize = 32;
/// The longer spellings come first.
const OPERATORS: [(&str, Operator); 9] = [
    ("==", Operator::Equal),
    ("!=", Operator::Unequal),
    ("<>", Operator::Unequal),
    ("<=", Operator::AtMost),
    (">=", Operator::AtLeast),
    ("=", Operator::Equal),
    ("<", Operator::Less),
    (">", Operator::Greater),
    ("contains ", Operator::Contains),
];

/// The reason why a text is no filter.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "expected {expected} at character {at}; a filter looks like status = \"failed\" and total > 100"
)]
pub struct FilterError {
    expected: &'static str,
    at: usize,
}

struct Parser<'a> {
    whole: &'a str,
    rest: &'a str,
}

impl FromStr for Filter {
    type Err = FilterError;

    fn from_str(text: &str) -> Result<Filter, FilterError> {
        if text.len() > MOST_BYTES {
            return Err(FilterError { expected: "the end", at: MOST_BYTES });
        }

        let mut parser = Parser { whole: text, rest: text };
        let condition = parser.any(0)?;
        if parser.rest.trim().is_empty() {
            Ok(Filter(condition))
        } else {
            Err(parser.expected("`and` or `or`"))
        }
    }
}

impl<'a> Parser<'a> {
    fn any(&mut self, depth: usize) -> Result<Condition, FilterError> {
        let mut all = vec![self.all(depth)?];
        while self.takes_word("or") {
            all.push(self.all(depth)?);
        }
        Ok(Condition::Any(all))
    }

    fn all(&mut self, depth: usize) -> Result<Condition, FilterError> {
        let mut all = vec![self.one(depth)?];
        while self.takes_word("and") {
            all.push(self.one(depth)?);
        }
        Ok(Condition::All(all))
    }

    fn one(&mut self, depth: usize) -> Result<Condition, FilterError> {
        if depth > MOST_DEPTH {
            return Err(self.expected("less nesting"));
        }
        if self.takes_word("not") {
            return Ok(Condition::Not(self.one(depth + 1)?.into()));
        }
        if self.takes("(") {
            let inner = self.any(depth + 1)?;
            return if self.takes(")") { Ok(inner) } else { Err(self.expected("`)`")) };
        }

        let field = self.field()?;
        let operator = OPERATORS.into_iter().find(|(spelling, _)| self.takes(spelling));
        let (_, operator) = operator.ok_or(self.expected("=, !=, <, <=, >, >= or `contains`"))?;
        Ok(Condition::Compare(field, operator, self.value()?))
    }

    fn field(&mut self) -> Result<Field, FilterError> {
        let is_special = self.takes("$");
        let unknown = self.expected("$key, $value or $header.NAME");
        let mut path = vec![self.name()?];

        loop {
            if self.takes(".") {
                path.push(self.name()?);
            } else if self.takes("[") {
                path.push(self.name()?);
                self.takes("]").then_some(()).ok_or(self.expected("`]`"))?;
            } else {
                break;
            }
        }

        match (is_special, path[0].as_str(), &path[1..]) {
            (false, ..) => Ok(Field::Value(path)),
            (_, "key", rest) => Ok(Field::Key(rest.to_vec())),
            (_, "value", rest) => Ok(Field::Value(rest.to_vec())),
            (_, "header", rest @ [_, ..]) => Ok(Field::Header(rest.join("."))),
            _ => Err(unknown),
        }
    }

    fn name(&mut self) -> Result<String, FilterError> {
        match self.quoted()? {
            Some(name) => Ok(name),
            None => self.word("_-@").map(str::to_owned).ok_or(self.expected("the name of a field")),
        }
    }

    /// A word that is no number, `true`, `false` or `null` is a text.
    fn value(&mut self) -> Result<Value, FilterError> {
        if let Some(text) = self.quoted()? {
            return Ok(text.into());
        }

        let word = self.word("_-+.:@/").ok_or(self.expected("a value"))?;
        Ok(serde_json::from_str(word).unwrap_or_else(|_| word.into()))
    }

    /// Reads a string of JSON, or a text in single quotes, which has no escapes.
    fn quoted(&mut self) -> Result<Option<String>, FilterError> {
        if self.takes("'") {
            let (text, rest) = self.rest.split_once('\'').ok_or(self.expected("a closing '"))?;
            self.rest = rest;
            return Ok(Some(text.into()));
        }
        if !self.rest.starts_with('"') {
            return Ok(None);
        }

        let mut strings = serde_json::Deserializer::from_str(self.rest).into_iter::<String>();
        let text =
            strings.next().and_then(Result::ok).ok_or(self.expected("a whole string of JSON"))?;
        self.rest = &self.rest[strings.byte_offset()..];
        Ok(Some(text))
    }

    fn word(&mut self, signs: &str) -> Option<&'a str> {
        let end = self.rest.find(|c: char| !c.is_alphanumeric() && !signs.contains(c));
        let (word, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));

        self.rest = rest;
        Some(word).filter(|word| !word.is_empty())
    }

    /// Skips spaces, and then this text in upper or lower case, if it follows.
    fn takes(&mut self, wanted: &str) -> bool {
        self.rest = self.rest.trim_start();
        let found = self.rest.split_at_checked(wanted.len());
        let found = found.filter(|(first, _)| first.eq_ignore_ascii_case(wanted));

        found.map(|(_, rest)| self.rest = rest).is_some()
    }

    fn takes_word(&mut self, wanted: &str) -> bool {
        let before = self.rest.trim_start();
        let is_word = self.takes(wanted) && self.rest.starts_with([' ', '(', '\t', '\n']);

        if !is_word {
            self.rest = before;
        }
        is_word
    }

    fn expected(&self, expected: &'static str) -> FilterError {
        let read = &self.whole[..self.whole.len() - self.rest.len()];
        FilterError { expected, at: read.chars().count() + 1 }
    }
}

#[test]
fn mistakes_are_named_with_their_place() {
    for (text, words) in [
        ("", "the name of a field at character 1"),
        ("é", "`contains` at character 2"),
        ("a = ", "a value"),
        ("a = 1 b = 2", "`and` or `or` at character 7"),
        ("a = 1 && b = 2", "`and` or `or`"),
        ("a = \"x", "a whole string"),
        ("(a = 1", "`)`"),
        ("$offset = 1", "$key"),
        (&"(".repeat(999), "less nesting"),
        (&"a".repeat(1_001), "the end"),
    ] {
        let error = text.parse::<Filter>().unwrap_err().to_string();
        assert!(error.contains(words), "{text}: {error}");
    }
    assert!("notes = 1 or order = 2".parse::<Filter>().is_ok());
}
