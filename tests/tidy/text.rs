//! Rules for the text of all files in the repository.

use crate::source::House;

/// Returns Rust files whose first line does not describe them.
pub(crate) fn missing_captions(house: &House) -> Vec<String> {
    let mut out = Vec::new();
    for file in house.rust() {
        let first = file.text.lines().next().unwrap_or("");
        // `cfg` for a whole file must come first. The description follows it.
        let caption =
            if first.starts_with("#![") { file.text.lines().nth(1).unwrap_or("") } else { first };
        let sentence = caption.strip_prefix("//! ").unwrap_or("");
        if sentence.len() < 15 {
            out.push(format!(
                "{}:1: open with a `//!` sentence that could be its caption in a drawing",
                file.path
            ));
        }
    }
    out
}

/// Returns absolute paths that exist on one machine only. The names are put together here, so that
/// this file does not contain them.
pub(crate) fn machine_paths(house: &House) -> Vec<String> {
    let roots = [["/wo", "rk/"], ["/ho", "me/"], ["/ro", "ot/"], ["/Us", "ers/"]]
        .map(|parts| parts.concat());
    let mut out = Vec::new();
    for file in &house.files {
        for root in &roots {
            for (at, _) in file.text.match_indices(root.as_str()) {
                let before = file.text[..at].chars().next_back().unwrap_or(' ');
                if !before.is_alphanumeric() && !matches!(before, '.' | '-' | '_' | '/' | '}' | '*')
                {
                    out.push(format!("{}: `{root}` is a path of one machine", file.at(at)));
                }
            }
        }
    }
    out
}
