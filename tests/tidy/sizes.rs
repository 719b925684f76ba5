//! The limits for the length of a file, and for the number of files with the methods of one type.

use std::collections::{BTreeMap, BTreeSet};

use crate::repository::{Repository, Source};

const MAX_LINES_OF_CODE: usize = 450;
const MAX_FILES_OF_A_TYPE: usize = 12;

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

/// Returns types that have inherent methods in too many files.
pub(crate) fn scattered_types(repository: &Repository) -> Vec<String> {
    let mut definitions: BTreeMap<_, Vec<&Source>> = BTreeMap::new();
    for file in repository.rust_without_tests() {
        for name in &file.tokens.definitions {
            definitions.entry((file.package(), &name.text)).or_default().push(file);
        }
    }

    // Several types of a package may have the same name. An `impl` belongs to the nearest one.
    let mut types: BTreeMap<_, BTreeSet<&str>> = BTreeMap::new();
    for file in repository.rust_without_tests() {
        for name in &file.syntax.inherent_impls {
            let candidates = definitions.get(&(file.package(), &name.text)).into_iter().flatten();
            let nearest = candidates.max_by_key(|other| shared_directories(file, other));

            // A type that a macro defines has no definition here.
            let home = nearest.map_or(file.package(), |other| Some(&other.path));
            types.entry((home.unwrap_or_default(), &name.text)).or_default().insert(&file.path);
        }
    }

    let scattered = types.into_iter().filter(|(_, files)| files.len() > MAX_FILES_OF_A_TYPE);
    scattered
        .map(|((home, name), files)| {
            format!(
                "{home}: `{name}` has methods in {} files, {MAX_FILES_OF_A_TYPE} allowed; give \
                 its parts types of their own",
                files.len()
            )
        })
        .collect()
}

/// Returns how many leading parts the paths of two files have in common.
fn shared_directories(one: &Source, other: &Source) -> usize {
    one.path.split('/').zip(other.path.split('/')).take_while(|(a, b)| a == b).count()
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

    /// Checks a package in which each directory defines `A`, and has `text` in `count` files.
    fn scattered(directories: &[&str], count: usize, text: &str) -> usize {
        let mut files = Vec::new();
        for directory in directories {
            files.push((format!("core/src/{directory}/mod.rs"), "struct A;"));
            files.extend((0..count).map(|n| (format!("core/src/{directory}/f{n}.rs"), text)));
        }

        let files: Vec<_> = files.iter().map(|(path, text)| (path.as_str(), *text)).collect();
        scattered_types(&Repository::of(&files)).len()
    }

    #[test]
    fn methods_in_13_files_are_too_many() {
        assert_eq!(scattered(&["a"], 12, "impl A { fn f() {} }"), 0);
        assert_eq!(scattered(&["a"], 13, "impl<T> A<T> { fn f() {} }"), 1);
        assert_eq!(scattered(&["a"], 13, "impl Trait for A { fn f() {} }"), 0);
    }

    #[test]
    fn types_of_one_name_are_counted_apart() {
        assert_eq!(scattered(&["a", "b"], 12, "impl A { fn f() {} }"), 0);
    }
}
