//! Regular expressions with the syntax and the replacements of Java's `Pattern`. Backtracking is
//! bounded.

use fancy_regex::{Captures, Regex};

/// Java's classes that contain only ASCII, and their POSIX names.
const ASCII_CLASSES: [(&str, &str); 16] = [
    ("w", "word"),
    ("d", "digit"),
    ("s", "space"),
    ("p{Alnum}", "alnum"),
    ("p{Alpha}", "alpha"),
    ("p{ASCII}", "ascii"),
    ("p{Blank}", "blank"),
    ("p{Cntrl}", "cntrl"),
    ("p{Digit}", "digit"),
    ("p{Graph}", "graph"),
    ("p{Lower}", "lower"),
    ("p{Print}", "print"),
    ("p{Punct}", "punct"),
    ("p{Space}", "space"),
    ("p{Upper}", "upper"),
    ("p{XDigit}", "xdigit"),
];

/// The Kelvin sign and the long s. When case is ignored, they equal `k` and `s` here, but not in
/// Java.
const LIKE_ASCII: [char; 2] = ['\u{212a}', '\u{17f}'];

#[derive(Debug)]
pub(super) struct JavaRegex {
    anywhere: Regex,
    whole: Regex,
    ignores_case: bool,
}

impl JavaRegex {
    pub(super) fn new(pattern: &str) -> Result<JavaRegex, RegexError> {
        let flags_of =
            |group: &str| group.chars().take_while(char::is_ascii_alphabetic).collect::<String>();
        let flags: String = pattern.split("(?").skip(1).map(flags_of).collect();
        if flags.contains('U') {
            return Err(RegexError::UnicodeFlag);
        }

        let translated = translate(pattern)?;
        let compile = |text: &str| Regex::new(text).map_err(engine_error);

        Ok(JavaRegex {
            anywhere: compile(&translated)?,
            whole: compile(&format!(r"\A(?:{translated})\z"))?,
            ignores_case: flags.contains('i'),
        })
    }

    /// Fails if a replacement names a group that does not exist. Different texts would get the same
    /// result.
    pub(super) fn check_replacement(&self, replacement: &str) -> Result<(), RegexError> {
        let mut rest = replacement.chars();

        while let Some(character) = rest.next() {
            if character == '\\' {
                rest.next();
            } else if character == '$'
                && let Some((name, _)) = group_name(rest.as_str())
                && !self.has_group(name)
            {
                return Err(RegexError::UnknownGroup { name: name.to_string() });
            }
        }

        Ok(())
    }

    fn has_group(&self, name: &str) -> bool {
        let mut groups = self.anywhere.capture_names().enumerate();

        groups.any(|(number, known)| known == Some(name) || name.parse() == Ok(number))
    }

    /// Returns whether the whole text matches.
    pub(super) fn matches(&self, text: &str) -> Result<bool, RegexError> {
        if self.ignores_case && text.contains(LIKE_ASCII) {
            return Err(RegexError::LookalikeLetter);
        }

        self.whole.is_match(text).map_err(engine_error)
    }

    /// Replaces all matches. As in Java, an empty match counts also right behind another match.
    pub(super) fn replace_all(&self, text: &str, replacement: &str) -> Result<String, RegexError> {
        let mut out = String::new();
        let mut copied = 0;
        let mut from = 0;

        while from <= text.len()
            && let Some(groups) =
                self.anywhere.captures_from_pos(text, from).map_err(engine_error)?
        {
            let found = groups.get(0).expect("group 0 is the match").range();
            out += &text[copied..found.start];
            expand(replacement, &groups, &mut out);

            copied = found.end;
            from = found.end;
            if found.is_empty() {
                from += text[from..].chars().next().map_or(1, char::len_utf8);
            }
        }

        Ok(out + &text[copied..])
    }
}

/// Rewrites the escapes that have another meaning in fancy-regex.
fn translate(mut rest: &str) -> Result<String, RegexError> {
    let mut out = String::new();

    while let Some((before, escape)) = rest.split_once('\\') {
        let letter = escape.chars().next().ok_or(RegexError::TrailingBackslash)?;
        out += before;
        rest = &escape[letter.len_utf8()..];

        let class = ASCII_CLASSES.iter().find_map(|(java, posix)| {
            Some((posix, rest.strip_prefix(java.strip_prefix(letter.to_ascii_lowercase())?)?))
        });

        if let Some((posix, after)) = class {
            out += &format!("[{}[:{posix}:]]", if letter.is_uppercase() { "^" } else { "" });
            rest = after;
        } else if letter == 'Q' {
            let (quoted, after) = rest.split_once(r"\E").unwrap_or((rest, ""));
            out.extend(quoted.chars().map(literal));
            rest = after;
        } else if "hHvVK".contains(letter) {
            return Err(RegexError::UnsupportedEscape { letter });
        } else if letter.is_ascii_alphanumeric() {
            out.extend(['\\', letter]);
        } else {
            out += &literal(letter);
        }
    }

    Ok(out + rest)
}

fn engine_error(error: fancy_regex::Error) -> RegexError {
    RegexError::Engine { reason: error.to_string() }
}

fn literal(character: char) -> String {
    format!(r"\x{{{:x}}}", u32::from(character))
}

/// Appends a replacement. As in Kafka, the number of a group that does not exist stays text.
fn expand(replacement: &str, groups: &Captures<'_, str>, out: &mut String) {
    let mut rest = replacement.chars();

    while let Some(character) = rest.next() {
        if character == '\\' {
            out.extend(rest.next());
        } else if character == '$'
            && let Some((text, after)) = reference(rest.as_str(), groups)
        {
            out.push_str(text);
            rest = after.chars();
        } else {
            out.push(character);
        }
    }
}

/// Reads a name, or the longest number that is a group. Returns the group's text, and what follows
/// the reference.
fn reference<'r, 't>(rest: &'r str, groups: &Captures<'t, str>) -> Option<(&'t str, &'r str)> {
    let (group, after) = if let Some((name, after)) = group_name(rest) {
        (name.parse().map_or_else(|_| groups.name(name), |number| groups.get(number)), after)
    } else {
        let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
        (1..=digits).rev().find_map(|length| {
            let number = rest[..length].parse().ok().filter(|number| *number < groups.len())?;
            Some((groups.get(number), &rest[length..]))
        })?
    };

    Some((group.map_or("", |group| group.as_str()), after))
}

/// Splits off `{name}`, or a name without braces. Java has only the first form, but earlier
/// releases took both.
fn group_name(text: &str) -> Option<(&str, &str)> {
    if let Some(braced) = text.strip_prefix('{') {
        return braced.split_once('}');
    }

    let is_letter = |next: char| next.is_ascii_alphabetic() || next == '_';
    let length = text.chars().take_while(|next| is_letter(*next) || next.is_ascii_digit()).count();
    text.starts_with(is_letter).then(|| text.split_at(length))
}

/// The reason why a pattern or its replacement cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RegexError {
    /// The pattern has Java's flag `UNICODE_CHARACTER_CLASS`.
    #[error(r"the flag U is not supported; write \p{{L}} for any letter")]
    UnicodeFlag,

    /// The replacement names a group that does not exist.
    #[error("the pattern has no group {name}")]
    UnknownGroup {
        /// The name.
        name: String,
    },

    /// The text has a letter that would match here, but not in Java.
    #[error("it has a letter that only resembles k or s")]
    LookalikeLetter,

    /// The last escape is incomplete.
    #[error("the pattern ends with a backslash")]
    TrailingBackslash,

    /// The escape has another meaning here than in Java.
    #[error(r"\{letter} is not supported")]
    UnsupportedEscape {
        /// The letter after the backslash.
        letter: char,
    },

    /// The pattern is invalid, or has exceeded the limit on backtracking.
    #[error("{reason}")]
    Engine {
        /// The message of fancy-regex.
        reason: String,
    },
}
