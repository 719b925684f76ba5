//! The fields of one message as lines of text, which each message table adds to.

use crate::wire::field_context::At;

/// The lines of one message in one version, under construction.
#[derive(Default)]
pub(crate) struct Rows {
    prefix: String,
    lines: Vec<String>,
}

/// One field in one version.
pub(crate) struct Row {
    pub(crate) name: &'static str,
    pub(crate) kind: &'static str,
    pub(crate) array: bool,
    pub(crate) nullable: bool,
    pub(crate) tag: Option<u32>,
}

impl Rows {
    /// Adds a field and then, by calling `inside`, the fields of its structure. `inside` is a
    /// function pointer, because a generic function would be compiled for every field of every
    /// message, which made up a sixth of all code.
    pub(crate) fn field(&mut self, row: &Row, inside: fn(&mut Rows, At), at: At) {
        let outer = self.prefix.len();
        let brackets = if row.array { "[]" } else { "" };
        let path =
            format!("{}{}{brackets}", self.prefix, row.name.strip_prefix("r#").unwrap_or(row.name));
        let null = if row.nullable { "null" } else { "-" };
        let tag = row.tag.map_or("-".to_owned(), |tag| tag.to_string());

        self.lines.push(format!("{path} {brackets}{} {null} {tag}", row.kind));
        self.prefix = path + ".";
        inside(self, at);
        self.prefix.truncate(outer);
    }

    /// Returns the lines, each with the message's name and version in front.
    pub(crate) fn finish(self, message: &str, version: i16) -> Vec<String> {
        if self.lines.is_empty() {
            return vec![format!("{message} {version} -")];
        }
        self.lines.into_iter().map(|line| format!("{message} {version} {line}")).collect()
    }
}
