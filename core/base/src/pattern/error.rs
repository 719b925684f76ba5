//! Why a pattern is refused.

#![allow(missing_docs, reason = "the message of each error says what it is")]

/// The reason why a pattern cannot be compiled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PatternError {
    #[error("its parentheses do not match")]
    Parentheses,
    #[error("a character class lacks its closing bracket")]
    UnclosedClass,
    #[error("a character class has an invalid range or an unknown name")]
    Class,
    #[error("it has an invalid escape sequence; RE2 has no backreferences")]
    Escape,
    #[error("Unicode classes are not supported; list the characters, as in [a-zA-Z]")]
    UnicodeClass,
    #[error("a group begins with unknown flags; RE2 has i, m, s and U, and no look-around")]
    Flags,
    #[error("the name of a group is invalid or used twice")]
    GroupName,
    #[error("a repetition follows nothing, or another repetition; for any text, write .*")]
    Repetition,
    #[error("the counts of a repetition must ascend, and be at most 1000")]
    Counts,
    #[error("it is too large or nested too deeply; use fewer alternatives or smaller counts")]
    TooLarge,
}
