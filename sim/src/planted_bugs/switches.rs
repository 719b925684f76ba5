//! Merges the patched versions of a source file into one, in which a switch selects the bug.
//!
//! A function that a bug changes begins with a test of the switch, and returns the result of the
//! patched body if it is on. The test shares the line of the opening brace, and the patched body is
//! in a file of its own, so a panic names the same line as in the checkout.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};

/// The environment variable that has the id of the bug to switch on.
pub(super) const SWITCH: &str = "QUIPU_PLANTED_BUG";

/// A source file, and the bugs in it.
pub(super) struct SwitchedFile {
    name: PathBuf,
    original: String,
    /// The tests of the switch, by the position in `original` at which they are inserted.
    tests: BTreeMap<usize, String>,
    /// The patched bodies, by the names of their files.
    bodies: BTreeMap<PathBuf, String>,
}

impl SwitchedFile {
    /// Returns a file without bugs.
    pub(super) fn new(name: &Path, original: String) -> SwitchedFile {
        let name = name.to_path_buf();
        SwitchedFile { name, original, tests: BTreeMap::new(), bodies: BTreeMap::new() }
    }

    /// Adds a bug. `patched` is the text of the file with only this bug.
    pub(super) fn add(&mut self, id: &str, patched: &str) -> Result<(), String> {
        if outline(&self.original) != outline(patched) {
            let name = self.name.display();
            return Err(format!("{id} changes {name} outside the bodies of its functions"));
        }

        let pairs = bodies(&self.original).into_iter().zip(bodies(patched));
        for (index, (before, after)) in pairs.enumerate() {
            let body = &patched[after];
            if self.original[before.clone()] == *body {
                continue;
            }

            let path = self.name.with_extension(format!("{id}.{index}.rs"));
            let file = path.file_name().unwrap_or_default().display();
            let test = format!(
                " if {{ static ON: std::sync::LazyLock<bool> = std::sync::LazyLock::new(|| \
                 std::env::var(\"{SWITCH}\").is_ok_and(|id| id == \"{id}\")); *ON }} \
                 {{ return include!(\"{file}\"); }}"
            );

            self.tests.entry(before.start).or_default().push_str(&test);
            self.bodies.insert(path, format!("{{{body}}}\n"));
        }
        Ok(())
    }

    /// Returns the merged file and the files that it includes, by name.
    pub(super) fn into_files(self) -> BTreeMap<PathBuf, String> {
        let mut merged = self.original;
        for (position, tests) in self.tests.iter().rev() {
            merged.insert_str(*position, tests);
        }

        let mut files = self.bodies;
        files.insert(self.name, merged);
        files
    }
}

/// Returns the text without the bodies of its functions.
fn outline(text: &str) -> String {
    let mut outline = text.to_string();
    for body in bodies(text).into_iter().rev() {
        outline.replace_range(body, "");
    }
    outline
}

/// Returns what is between the braces of each outermost function. It relies on rustfmt, which
/// indents the closing brace like the first line of the function.
fn bodies(text: &str) -> Vec<Range<usize>> {
    let mut bodies = Vec::new();
    let mut function_indent = None;
    let mut body_start = None;
    let mut position = 0;

    for line in text.split_inclusive('\n') {
        let code = line.trim();
        let indent = line.len() - line.trim_start().len();
        if function_indent.is_none() && begins_function(code) {
            function_indent = Some(indent);
        }

        match (function_indent, body_start) {
            (Some(_), None) if code.ends_with('{') => {
                body_start = Some(position + line.trim_end().len());
            }
            (Some(_), None) if code.ends_with([';', '}']) => function_indent = None,
            (Some(expected), Some(start)) if code == "}" && indent == expected => {
                bodies.push(start..position);
                function_indent = None;
                body_start = None;
            }
            _ => {}
        }
        position += line.len();
    }
    bodies
}

/// Returns true for the first line of a function. A `const fn` cannot test a switch, and does not
/// count.
fn begins_function(code: &str) -> bool {
    let rest = match code.strip_prefix("pub(") {
        Some(restricted) => restricted.split_once(") ").map_or("", |(_, rest)| rest),
        None => code.trim_start_matches("pub "),
    };
    rest.trim_start_matches("async ").starts_with("fn ")
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOURCE: &str = "\
const LIMIT: u8 = 7;
trait Shape {
    fn declared(&self);
    fn empty(&self) {}
}
impl Square {
    pub(in crate::shapes) async fn side(
        &self,
    ) -> u8 {
        fn inner() {
        }
        1
    }
}
";

    fn file() -> SwitchedFile {
        SwitchedFile::new(Path::new("src/a.rs"), SOURCE.to_string())
    }

    #[test]
    fn two_bugs_share_a_function_and_move_no_line() {
        let mut file = file();
        file.add("X01", &SOURCE.replace('1', "2")).expect("a change of a body");
        file.add("X02", &SOURCE.replace('1', "3")).expect("a change of a body");
        let files = file.into_files();

        let merged = &files[Path::new("src/a.rs")];
        let brace = merged.lines().find(|line| line.contains("-> u8 {")).expect("the signature");
        assert!(brace.contains("a.X01.0.rs") && brace.contains("a.X02.0.rs"), "{merged}");
        assert_eq!(merged.lines().count(), SOURCE.lines().count());

        let body = "{\n        fn inner() {\n        }\n        3\n}\n";
        assert_eq!(files[Path::new("src/a.X02.0.rs")], body);
    }

    #[test]
    fn change_outside_a_body_is_refused() {
        for patched in [SOURCE.replace('7', "8"), SOURCE.replace("-> u8", "-> u16")] {
            assert!(file().add("X01", &patched).is_err_and(|why| why.contains("outside")));
        }
    }
}
