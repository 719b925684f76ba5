//! The syntax of JAAS: `KafkaServer { Module required name="value"; };`. No error quotes the text:
//! it has passwords.

use std::collections::BTreeMap;

const FLAGS: [&str; 4] = ["required", "requisite", "sufficient", "optional"];

/// The characters that end a name without quotes, and those that end such a value.
const AFTER_NAME: &str = "\"';\\={}";
const AFTER_VALUE: &str = "\"';\\";

/// The options of a login module, by name.
pub type Options = BTreeMap<String, String>;

/// A login module with its options.
pub struct Entry {
    /// The name of its Java class.
    pub module: String,
    /// Its options.
    pub options: Options,
}

/// Parses a text that is exactly one entry.
pub fn single_entry(text: &str) -> Option<Entry> {
    let mut parser = Parser { rest: text };

    parser.entry().filter(|_| parser.is_at_end())
}

/// Parses a file. Returns the entries of each section.
pub fn file(text: &str) -> Result<BTreeMap<String, Vec<Entry>>, JaasError> {
    let mut parser = Parser { rest: text };
    let mut sections = BTreeMap::new();

    while !parser.is_at_end() {
        let section = parser.section();
        let line = || 1 + text[..text.len() - parser.rest.len()].matches('\n').count();

        let (name, entries) = section.ok_or_else(|| JaasError::Syntax { line: line() })?;
        if sections.insert(name, entries).is_some() {
            return Err(JaasError::DuplicateSection { line: line() });
        }
    }

    Ok(sections)
}

struct Parser<'a> {
    rest: &'a str,
}

impl Parser<'_> {
    fn section(&mut self) -> Option<(String, Vec<Entry>)> {
        let name = self.word(AFTER_NAME)?;
        self.symbol('{')?;

        let mut entries = Vec::new();
        while self.symbol('}').is_none() {
            entries.push(self.entry()?);
        }

        self.symbol(';')?;
        Some((name, entries))
    }

    fn entry(&mut self) -> Option<Entry> {
        let module = self.word(AFTER_NAME)?;
        self.word(AFTER_NAME).filter(|flag| FLAGS.contains(&flag.to_ascii_lowercase().as_str()))?;

        let mut options = Options::new();
        while self.symbol(';').is_none() {
            let name = self.word(AFTER_NAME)?;
            self.symbol('=')?;
            options.insert(name, self.word(AFTER_VALUE)?);
        }
        Some(Entry { module, options })
    }

    fn symbol(&mut self, symbol: char) -> Option<()> {
        self.skip_blanks();
        self.rest = self.rest.strip_prefix(symbol)?;
        Some(())
    }

    fn word(&mut self, ends: &str) -> Option<String> {
        if let Some(quote) = ['"', '\''].into_iter().find(|quote| self.symbol(*quote).is_some()) {
            return self.quoted(quote);
        }

        let length = self.rest.find(|next: char| next.is_whitespace() || ends.contains(next))?;
        let (word, rest) = self.rest.split_at(length);
        self.rest = rest;

        (!word.is_empty()).then(|| word.to_owned())
    }

    fn quoted(&mut self, quote: char) -> Option<String> {
        let mut text = String::new();

        loop {
            match self.character()? {
                '\\' => text.push(self.escape()?),
                end if end == quote => return Some(text),
                other => text.push(other),
            }
        }
    }

    /// Reads what follows a backslash, as Java's `StreamTokenizer` does.
    fn escape(&mut self) -> Option<char> {
        let digits = self.rest.bytes().take(3).take_while(u8::is_ascii_digit).count();
        for length in (1..=digits).rev() {
            if let Ok(code) = u8::from_str_radix(&self.rest[..length], 8) {
                self.rest = &self.rest[length..];
                return Some(code.into());
            }
        }

        Some(match self.character()? {
            'a' => '\x07',
            'b' => '\x08',
            'f' => '\x0c',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\x0b',
            other => other,
        })
    }

    fn character(&mut self) -> Option<char> {
        let first = self.rest.chars().next()?;
        self.rest = &self.rest[first.len_utf8()..];
        Some(first)
    }

    fn is_at_end(&mut self) -> bool {
        self.skip_blanks();
        self.rest.is_empty()
    }

    /// Skips spaces, comments, and the backslashes with which compose files continue a line.
    fn skip_blanks(&mut self) {
        loop {
            self.rest = self.rest.trim_start();

            self.rest = if let Some(comment) = self.rest.strip_prefix("//") {
                comment.trim_start_matches(|next| next != '\n' && next != '\r')
            } else if let Some(comment) = self.rest.strip_prefix("/*") {
                comment.split_once("*/").map_or("", |(_, after)| after)
            } else if let Some(after) = self.rest.strip_prefix('\\')
                && after.starts_with(char::is_whitespace)
            {
                after
            } else {
                return;
            };
        }
    }
}

/// The reason why a file cannot be parsed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JaasError {
    /// Two sections have the same name.
    #[error("line {line}: the section that ends here has the name of an earlier one")]
    DuplicateSection {
        /// The number of the line, from 1.
        line: usize,
    },

    /// The text is not a list of sections.
    #[error("line {line}: expected SECTION {{ MODULE required NAME=\"VALUE\" NAME=\"VALUE\"; }};")]
    Syntax {
        /// The number of the line, from 1.
        line: usize,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_may_be_continued() {
        let entry = single_entry("Module required \\\r\n a=\"1\"\\\n b=2 \\ c=x=;\n").unwrap();

        assert_eq!(entry.options.into_values().collect::<Vec<_>>(), ["1", "2", "x="]);
    }

    #[test]
    fn error_in_a_file_names_only_the_line() {
        let error = file("A {\n Module required a=\"secret\"\n};").err().unwrap().to_string();

        assert!(error.starts_with("line 3: ") && !error.contains("secret"), "{error}");
        assert!(file("A {}; A {};").is_err());
    }
}
