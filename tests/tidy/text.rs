//! Rules for the text of all files in the repository.

use crate::repository::Repository;

/// The first directories of paths that exist on one machine only.
const LOCAL_DIRECTORIES: [&str; 4] = ["work", "home", "root", "Users"];

/// Returns Rust files whose first line does not describe them.
pub(crate) fn missing_captions(repository: &Repository) -> Vec<String> {
    let mut violations = Vec::new();

    for file in repository.rust() {
        // A `cfg` for the whole file may come before the description.
        let skipped = usize::from(file.text.starts_with("#!["));
        let caption = file.text.lines().nth(skipped).and_then(|line| line.strip_prefix("//! "));

        if caption.is_none_or(|sentence| sentence.len() < 15) {
            let place = file.at(1);
            violations.push(format!("{place}: open with a `//!` sentence that says what this is"));
        }
    }

    violations
}

/// Returns absolute paths that exist on one machine only.
pub(crate) fn machine_paths(repository: &Repository) -> Vec<String> {
    let prefixes = LOCAL_DIRECTORIES.map(|name| format!("/{name}/"));
    let mut violations = Vec::new();

    for file in &repository.files {
        for prefix in &prefixes {
            for (at, _) in file.text.match_indices(prefix) {
                let before = &file.text[..at];
                if before.ends_with(|c: char| c.is_alphanumeric() || ".-_/}*".contains(c)) {
                    continue;
                }

                let place = file.at(before.matches('\n').count() + 1);
                violations.push(format!("{place}: `{prefix}` is a path of one machine"));
            }
        }
    }

    violations
}

#[test]
fn missing_caption_is_found() {
    let count = |text| missing_captions(&Repository::of(&[("net/src/a.rs", text)])).len();

    assert_eq!([count("fn f() {}"), count("//! A sentence that is long enough.")], [1, 0]);
}

#[test]
fn path_of_one_machine_is_found() {
    let count = |start: &str| {
        let text = format!("cd {start}/{}/me", LOCAL_DIRECTORIES[1]);
        machine_paths(&Repository::of(&[("README.md", &text)])).len()
    };

    assert_eq!([count(""), count("docs")], [1, 0]);
}
