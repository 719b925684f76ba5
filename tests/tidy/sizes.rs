//! The limit for the length of a file.

use crate::repository::Repository;

const MAX_LINES_OF_CODE: usize = 450;
/// Returns files with too many lines of code. Blank lines and comment lines do not count.
pub(crate) fn long_files(repository: &Repository) -> Vec<String> {
    let mut violations = Vec::new();

    for file in repository.rust() {
        let lines = file.text.lines().map(str::trim);
        let count = lines.filter(|line| !line.is_empty() && !line.starts_with("//")).count();

        if count > MAX_LINES_OF_CODE {
            violations.push(format!(
                "{}: {count} lines of code, {MAX_LINES_OF_CODE} allowed; split it by its jobs",
                file.at(1)
            ));
        }
    }

    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lines_of_code_count() {
        let count = |lines: usize| {
            let text = "/// A comment.\nfn f() {}\n\n".repeat(lines);
            long_files(&Repository::of(&[("core/src/a.rs", &text)])).len()
        };

        assert_eq!([count(450), count(451)], [0, 1]);
    }
}
