//! Parses settings in TOML. Keys may be dotted or quoted; the names of nested tables are joined
//! with dots.

use std::path::Path;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::error::{SettingsError, TomlValueError};
use super::given::{Given, Origin};

/// Returns the settings of a TOML file.
pub(super) fn read(path: &Path, text: &str) -> Result<Vec<Given>, SettingsError> {
    let table = DeTable::parse(text).map_err(|e| {
        let line = e.span().map_or(1, |span| line_of(text, span.start));
        let is_blank = |c: char| c.is_whitespace() && !c.is_ascii();
        let hint = match text.lines().nth(line - 1) {
            Some(line) if line.contains(is_blank) => {
                " (the line has a blank that is no plain space, as text from a web page does)"
            }
            // In TOML, a key cannot have both a value and keys below it.
            _ if e.span().is_some_and(|span| is_in_key(text, span.start)) => {
                " (names that begin with another name, such as max.connections.per.ip, must be in \
                 quotes)"
            }
            Some(line) if is_bare_word(line) => " (a value that is text must be in quotes)",
            _ => "",
        };

        SettingsError::TomlSyntax {
            path: path.to_path_buf(),
            line,
            reason: e.message().trim().to_string(),
            hint,
        }
    })?;

    let mut out = Vec::new();
    flatten(table.get_ref(), "", &mut |name, value, at| {
        let line = line_of(text, at);
        let value = plain(value).map_err(|cause| SettingsError::TomlValue {
            path: path.to_path_buf(),
            line,
            name: name.to_string(),
            cause,
        })?;

        out.push(Given { name, value, origin: Origin::Line(path.to_path_buf(), line) });
        Ok(())
    })?;

    Ok(out)
}

type Each<'a> = dyn FnMut(String, &DeValue<'_>, usize) -> Result<(), SettingsError> + 'a;

/// Calls `each` with every value that is not a table. The parser limits the depth of nested tables.
fn flatten(table: &DeTable<'_>, prefix: &str, each: &mut Each<'_>) -> Result<(), SettingsError> {
    for (key, value) in table {
        let name = if prefix.is_empty() {
            key.get_ref().to_string()
        } else {
            format!("{prefix}.{}", key.get_ref())
        };

        match value.get_ref() {
            DeValue::Table(inner) => flatten(inner, &name, each)?,
            other => each(name, other, key.span().start)?,
        }
    }

    Ok(())
}

/// Formats a value as in a properties file. A list becomes its words, separated by commas.
fn plain(value: &DeValue<'_>) -> Result<String, TomlValueError> {
    match value {
        DeValue::String(text) => Ok(text.to_string()),
        DeValue::Integer(number) => {
            let read = i128::from_str_radix(number.as_str(), number.radix());
            read.map(|n| n.to_string()).map_err(|_| TomlValueError::TooLarge)
        }
        DeValue::Float(number) => Ok(number.as_str().to_string()),
        DeValue::Boolean(yes) => Ok(yes.to_string()),
        DeValue::Array(items) => {
            let words: Result<Vec<String>, TomlValueError> =
                items.iter().map(Spanned::get_ref).map(word).collect();
            Ok(words?.join(","))
        }
        DeValue::Datetime(_) => Err(TomlValueError::Date),
        DeValue::Table(_) => Err(TomlValueError::Table),
    }
}

fn word(value: &DeValue<'_>) -> Result<String, TomlValueError> {
    match value {
        DeValue::Array(_) | DeValue::Table(_) => Err(TomlValueError::NestedList),
        other => plain(other),
    }
}

/// Returns the line number of a byte in a text, counted from 1.
fn line_of(text: &str, at: usize) -> usize {
    text.as_bytes().iter().take(at).filter(|byte| **byte == b'\n').count() + 1
}

/// Returns whether a byte of the text is in front of the first `=` of its line.
fn is_in_key(text: &str, at: usize) -> bool {
    let Some((before, after)) = text.split_at_checked(at) else { return false };
    let line_before = before.rsplit('\n').next().unwrap_or_default();
    let line_after = after.lines().next().unwrap_or_default();

    !line_before.contains('=') && line_after.contains('=')
}

/// Returns whether the value in a line begins with a letter, and not with a quote.
fn is_bare_word(line: &str) -> bool {
    line.split_once('=')
        .is_some_and(|(_, value)| value.trim_start().starts_with(char::is_alphabetic))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::read;

    fn pairs(text: &str) -> Vec<(String, String)> {
        let mut all: Vec<_> = read(Path::new("q.toml"), text)
            .unwrap()
            .into_iter()
            .map(|g| (g.name, g.value))
            .collect();
        all.sort();
        all
    }

    #[test]
    fn dotted_quoted_and_nested_keys_are_equal() {
        let expected = [("log.retention.ms".to_string(), "5".to_string())];
        assert_eq!(pairs("log.retention.ms = 5"), expected);
        assert_eq!(pairs("\"log.retention.ms\" = \"5\""), expected);
        assert_eq!(pairs("[log]\nretention.ms = 5"), expected);
        assert_eq!(pairs("[log.retention]\nms = 5"), expected);
        assert_eq!(pairs("log = { retention = { ms = 0x5 } }"), expected);
    }

    #[test]
    fn toml_values_become_text() {
        let text = "a = true\nb = -1\nc = 0.25\nd = [\"x\", 1]\ne = 1_000\n";
        let expected = [("a", "true"), ("b", "-1"), ("c", "0.25"), ("d", "x,1"), ("e", "1000")];
        assert_eq!(pairs(text), expected.map(|(n, v)| (n.to_string(), v.to_string())));
    }

    #[test]
    fn invalid_toml_setting_is_reported_with_its_line() {
        let message = |text: &str| read(Path::new("q.toml"), text).unwrap_err().to_string();
        assert_eq!(
            message("\na = 1979-05-27"),
            "q.toml:2: a: a setting cannot be a date; put the value in quotes"
        );
        assert!(message("quipu.durability = none").contains("text must be in quotes"));
        assert!(message("a = [[1]]").contains("a list holds words"));
        let clash = message("max.connections = 5\nmax.connections.per.ip = 6\n");
        let pasted = message("a =\u{a0}1\nb\u{a0}= 2");
        assert!(pasted.contains("no plain space"), "{pasted}");
        assert!(!message("a = 1\n```").contains("quotes"), "{}", message("a = 1\n```"));
        assert!(clash.starts_with("q.toml:2: ") && clash.contains("must be in quotes"), "{clash}");
    }
}
