//! A schema as lines for people, and the lines in which two versions differ.

use std::time::{Duration, Instant};

use quipu_registry::languages::SchemaType;
use similar::{Algorithm, ChangeTag, capture_diff_slices_deadline};

use crate::json_text;

/// The most bytes of a schema that is indented.
const INDENTED_BYTES: usize = 16 << 20;
/// After this time, the rest of two texts counts as different.
const COMPARISON_TIME: Duration = Duration::from_millis(200);
/// The lines that are shown before and after a change.
const CONTEXT_LINES: usize = 5;

/// A line of either version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Line<'a> {
    /// `-` if only the old version has it, `+` if only the new one has, and otherwise a space.
    pub mark: char,
    /// Its text.
    pub text: &'a str,
}

/// Returns a schema with one member a line.
pub fn readable(kind: SchemaType, text: &str) -> String {
    match kind != SchemaType::Protobuf && json_text::check(text).is_ok() {
        true => json_text::indented(text, INDENTED_BYTES),
        false => text.trim_end().to_owned(),
    }
}

/// Returns all lines of two readable versions.
pub fn compare<'a>(old: &'a str, new: &'a str) -> Vec<Line<'a>> {
    let old = Vec::from_iter(old.lines());
    let new = Vec::from_iter(new.lines());
    let deadline = Instant::now() + COMPARISON_TIME;

    let edits = capture_diff_slices_deadline(Algorithm::Patience, &old, &new, Some(deadline));
    let changes = edits.iter().flat_map(|edit| edit.iter_changes(&old, &new));
    changes.map(|change| Line { mark: mark(change.tag()), text: change.value() }).collect()
}

/// Returns the lines that differ, and a few around them. `…` stands for the others.
pub fn near_changes<'a>(lines: &[Line<'a>]) -> impl Iterator<Item = Line<'a>> {
    let is_near = |at: usize| {
        let around =
            &lines[at.saturating_sub(CONTEXT_LINES)..lines.len().min(at + CONTEXT_LINES + 1)];
        around.iter().any(|line| line.mark != ' ')
    };

    (0..lines.len()).filter_map(move |at| match is_near(at) {
        true => Some(lines[at]),
        false => (at == 0 || is_near(at - 1)).then_some(Line { mark: ' ', text: "…" }),
    })
}

fn mark(change: ChangeTag) -> char {
    match change {
        ChangeTag::Equal => ' ',
        ChangeTag::Delete => '-',
        ChangeTag::Insert => '+',
    }
}

#[test]
fn changed_member_is_one_line_of_each() {
    let [old, new] =
        [r#"{"a":1,"b":2}"#, r#"{"a": 1, "b": 3}"#].map(|it| readable(SchemaType::Json, it));

    assert_eq!(String::from_iter(compare(&old, &new).iter().map(|line| line.mark)), "  -+ ");
}
