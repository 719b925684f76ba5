//! Why a pattern is refused.

#![allow(missing_docs, reason = "the message of each error says what it is")]

/// The reason why a pattern cannot be compiled.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PatternError {
    #[error("{0}")]
    Syntax(regex_syntax::ast::ErrorKind),
    #[error("a character class lacks its closing bracket")]
    UnclosedClass,
    #[error("a character class has an unknown name")]
    ClassName,
    #[error("it has an invalid escape sequence; RE2 has no backreferences")]
    Escape,
    #[error("Unicode classes are not supported; list the characters, as in [a-zA-Z]")]
    UnicodeClass,
    #[error("a group has an invalid name or flag; RE2 has i, m, s and U, and no look-around")]
    Group,
    #[error("a repetition follows another repetition")]
    Repetition,
    #[error("the count of a repetition must be at most 1000")]
    Count,
    #[error("it names more than 63 different characters beyond ASCII; use ranges or .")]
    TooManyCharacters,
    #[error("it is too large or nested too deeply; use fewer alternatives or smaller counts")]
    TooLarge,
}

impl From<regex_syntax::Error> for PatternError {
    fn from(error: regex_syntax::Error) -> PatternError {
        match error {
            regex_syntax::Error::Parse(error) => PatternError::Syntax(error.kind().clone()),
            _ => PatternError::UnicodeClass,
        }
    }
}
