//! Patterns, with the results that RE2/J gives.

use proptest::prelude::*;
use regex_syntax::ast::ErrorKind;

use super::{MAX_PATTERN_BYTES, Pattern, PatternError};

/// Checks patterns, each with a name that it matches and one that it does not.
fn check(cases: &[(&str, &str, &str)]) {
    for (text, matched, unmatched) in cases {
        let pattern = Pattern::new(text).unwrap_or_else(|why| panic!("{text}: {why}"));

        assert!(pattern.matches(matched), "{text} matches {matched}");
        assert!(!pattern.matches(unmatched), "{text} does not match {unmatched}");
    }
}

#[test]
fn pattern_matches_whole_names() {
    check(&[
        ("orders", "orders", "orders-1"),
        ("orders-.*", "orders-", "my-orders-1"),
        ("a|b", "b", "ab"),
        ("(orders|bills)-.+", "bills-1", "bills-"),
        ("^a$", "a", "a\n"),
        (r"\Aa\b.\z", "a-", "ab"),
        ("", "", "a"),
    ]);
}

#[test]
fn quoted_text_and_escapes_are_literal() {
    check(&[
        (r"\Qorders.\E.*", "orders.eu", "orders-eu"),
        (r"\Qa(b\E+", "a(bb", "a(ba(b"),
        (r"\Q[a]\", r"[a]\", "a"),
        (r"a\<b\>\_\-", "a<b>_-", "ab"),
        (r"\x41\x{42}\103\0\t", "ABC\0\t", "ABC"),
        ("a{,3}{x}]{01}", "a{,3}{x}]{01}", "a"),
    ]);
}

#[test]
fn classes_are_those_of_re2() {
    check(&[
        (r"[\w-.]+", "a-b.c_1", "a/b"),
        (r"[\w-_]+", "a-_", "a.b"),
        ("[]a-]+", "]a-", "b"),
        ("[a&&b~~[]+", "a&b~[", "c"),
        ("[+--]", ",", "."),
        ("[[:alpha:]]+[[:^digit:]]", "ab-", "ab1"),
        (r"[^\d\s]", "\x0b", " "),
        (r"\S\D\W", "\x0ba-", " a-"),
    ]);
}

#[test]
fn repetitions_count_up_to_a_thousand() {
    let longest = "a".repeat(1000);
    let too_long = "a".repeat(1001);

    check(&[
        (r"[\w.-]{1,1000}", &longest, &too_long),
        ("(ab){2}c{2,}?", "ababccc", "ababc"),
        ("a{0}b", "b", "ab"),
    ]);
}

#[test]
fn flags_last_until_their_group_ends() {
    check(&[
        ("(?i)ORDERS-[^a]", "orders-b", "orders-A"),
        ("(?i)[a-c][X-b][[:upper:]]", "Bxq", "Bcq"),
        ("((?i)a|b)c", "Bc", "BC"),
        ("(?i)a(?-i:b)(?U)c*", "AbC", "AB"),
        ("(?s:.).", "\na", "\n\n"),
        ("(?m)a$\n^b", "a\nb", "ab"),
        ("(?P<first>a)(?<2nd>b)", "ab", "a"),
        ("(?)(?ii)a(?i-i)b+(?i)?c", "AC", "AB"),
    ]);
}

#[test]
fn characters_beyond_ascii_match_whole_and_keep_their_case() {
    check(&[
        (r".[^a]\W\S", "éééé", "éé"),
        ("(?i)é[à-ük]", "éK", "Ék"),
        (r"[\w\d\s]", "a", "é"),
        (r"é\ba", "éa", "aa"),
    ]);
}

#[test]
fn invalid_patterns_name_their_fault() {
    let refused = [
        (PatternError::Syntax(ErrorKind::GroupUnclosed), &["(a"][..]),
        (PatternError::Syntax(ErrorKind::GroupUnopened), &["a)|(b"]),
        (PatternError::Syntax(ErrorKind::ClassRangeInvalid), &["[b-a]", "[é-à]"]),
        (PatternError::Syntax(ErrorKind::RepetitionMissing), &["*", "a|+", "(?i)*", "(?i:*)"]),
        (PatternError::Syntax(ErrorKind::RepetitionCountInvalid), &["a{2,1}"]),
        (PatternError::UnclosedClass, &["[a", "[]", "[^]"]),
        (PatternError::ClassName, &["[[:letter:]]"]),
        (PatternError::Escape, &["\\", r"(a)\1", r"\Z", r"\x4", r"\x{}", r"[a-\d]", r"\E"]),
        (PatternError::UnicodeClass, &[r"\pL", r"[\P{Greek}]"]),
        (PatternError::Group, &["(?=a)a", "(?x)a", "(?u)a", "(?i-)", "(?i", "(?<>a)", "(?<!a)b"]),
        (PatternError::Repetition, &["a**", "a*+", "a{2}{3}"]),
        (PatternError::Count, &["a{1001}", "a{1001,}", "a{99999999999999999999}"]),
    ];

    for (error, patterns) in refused {
        for pattern in patterns {
            assert_eq!(Pattern::new(pattern).err().as_ref(), Some(&error), "{pattern}");
        }
    }
}

#[test]
fn large_patterns_are_refused() {
    let long = format!("[{}]", "a".repeat(MAX_PATTERN_BYTES));
    let deep = "(".repeat(5000) + &")".repeat(5000);
    let multiplied = "(".repeat(9) + "a" + &"){1000}".repeat(9);

    for pattern in [&long, &multiplied, "(a{1000}){1000}"] {
        assert_eq!(Pattern::new(pattern).err(), Some(PatternError::TooLarge));
    }
    let error = Pattern::new(&deep).unwrap_err();
    assert!(matches!(error, PatternError::Syntax(ErrorKind::NestLimitExceeded(_))));
}

#[test]
fn pattern_names_up_to_63_characters_beyond_ascii() {
    let class = |count| format!("[{}]", String::from_iter(('一'..).step_by(2).take(count)));

    check(&[(&class(63), "\u{4e7c}", "\u{4e7d}")]);
    assert_eq!(Pattern::new(&class(64)).err(), Some(PatternError::TooManyCharacters));
}

#[test]
fn counted_repetitions_multiply_the_work() {
    assert_eq!(Pattern::new("x(ab{10}){3,20}c*").unwrap().steps_per_byte(), 222);
}

proptest! {
    #[test]
    fn short_pattern_is_compiled_or_has_a_fault_of_its_own(text in r"(\(\?i\))?[]\[()|*+?{},12\\QEwib:^$.é-]{0,9}") {
        prop_assert_ne!(Pattern::new(&text).err(), Some(PatternError::TooLarge));
    }
}
