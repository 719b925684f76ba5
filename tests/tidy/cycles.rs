//! Import cycles: files of one package that import each other, directly or over other files. To
//! understand one of them, a reader has to know all of them.
//!
//! A file imports another if it names an item of it by a `crate::` or `super::` path. `mod x;` is
//! no import, and tests do not count.
//!
//! Each part of the broker in [`PARTS`] is one type, whose files each have some of its state with the
//! functions for that. They all name the type, and it names their state.
//! So they count as one file; the compiler keeps the parts apart.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::repository::Repository;
use crate::syntax::{Anchor, Usage};

/// The roots of the packages that are parts of the broker.
const PARTS: [&str; 5] = [
    "core/controller/src/lib.rs",
    "core/coordinators/src/lib.rs",
    "core/membership/src/lib.rs",
    "core/metadata/src/lib.rs",
    "core/remote/src/lib.rs",
];

/// For each file, the files that it imports from, each with the line of the first such import.
type Imports<'a> = BTreeMap<&'a str, BTreeMap<&'a str, usize>>;

/// Returns the shortest cycle through each file that is in one.
pub(crate) fn import_cycles(repository: &Repository) -> Vec<String> {
    let mut imports = imports(repository);
    for imported in
        imports.values_mut().filter(|imported| PARTS.iter().any(|part| imported.contains_key(part)))
    {
        imported.clear();
    }

    let mut reported = BTreeSet::new();
    let mut violations = Vec::new();

    for (file, imported) in &imports {
        let Some(cycle) = shortest_cycle(&imports, file) else { continue };

        if reported.insert(cycle.iter().copied().collect::<BTreeSet<&str>>()) {
            violations.push(format!(
                "{file}:{}: import cycle {}; move what both sides need to a file of its own",
                imported[cycle[1]],
                cycle.join(" -> ")
            ));
        }
    }

    violations
}

fn imports(repository: &Repository) -> Imports<'_> {
    // Where a package has both roots, `lib.rs` comes first and keeps the place.
    let mut modules = BTreeMap::new();
    for file in repository.rust_without_tests() {
        modules.entry((file.package(), file.module())).or_insert(file.path.as_str());
    }

    let mut imports = Imports::new();
    for file in repository.rust_without_tests() {
        let imported = imports.entry(&file.path).or_default();

        for path in &file.syntax.paths {
            if path.anchor == Anchor::Other || path.usage != Usage::Code {
                continue;
            }

            // The first names of a path are modules, and the others are items in them.
            let mut prefixes = (0..=path.names.len()).rev().map(|count| &path.names[..count]);
            let found = prefixes.find_map(|names| modules.get(&(file.package(), names.to_vec())));
            if let Some(other) = found.filter(|other| **other != file.path) {
                imported.entry(other).or_insert(path.line);
            }
        }
    }

    imports
}

/// Returns the shortest way over imports from a file back to it, with that file at both ends.
fn shortest_cycle<'a>(imports: &Imports<'a>, start: &'a str) -> Option<Vec<&'a str>> {
    let mut queue = VecDeque::from([vec![start]]);
    let mut seen = BTreeSet::new();

    while let Some(way) = queue.pop_front() {
        for next in imports[way[way.len() - 1]].keys().filter(|next| seen.insert(**next)) {
            let longer = [way.as_slice(), &[next]].concat();
            if *next == start {
                return Some(longer);
            }
            queue.push_back(longer);
        }
    }

    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cycles(files: &[(&str, &str)]) -> Vec<String> {
        import_cycles(&Repository::of(files))
    }

    #[test]
    fn cycle_of_two_files_is_reported_once() {
        let found = cycles(&[
            ("net/src/a.rs", "\nuse crate::{ids::Id, b::B};"),
            ("net/src/b.rs", "fn f() { crate::a::g() }"),
        ]);

        let expected = "net/src/a.rs:2: import cycle net/src/a.rs -> net/src/b.rs -> net/src/a.rs";
        assert!(matches!(&found[..], [one] if one.starts_with(expected)), "{found:?}");
    }

    #[test]
    fn cycle_over_a_parent_is_found() {
        let found = cycles(&[
            ("core/src/a/mod.rs", "use crate::a::b::B;"),
            ("core/src/a/b.rs", "use super::c::C;"),
            ("core/src/a/c.rs", "use super::A;"),
        ]);

        assert_eq!(found.len(), 1);
    }

    #[test]
    fn chains_tests_and_other_packages_make_no_cycle() {
        let found = cycles(&[
            ("core/src/a/mod.rs", "mod b; use crate::a::{b::B, c};"),
            ("core/src/a/b.rs", "use super::c::C;"),
            ("core/src/a/c.rs", "#[cfg(test)] mod tests { fn f(_: crate::a::b::B) {} }"),
            ("net/src/a/c.rs", "use crate::a::b::B;"),
        ]);

        assert_eq!(found, [""; 0]);
    }

    #[test]
    fn only_the_files_of_a_part_may_import_each_other() {
        let count = |text| {
            let root = ("core/remote/src/lib.rs", "use crate::a::A;");
            cycles(&[
                root,
                ("core/remote/src/a.rs", text),
                ("core/remote/src/b.rs", "use crate::a::A;"),
            ])
            .len()
        };

        assert_eq!([count("use crate::{Remote, b::B};"), count("use crate::b::B;")], [0, 1]);
    }
}
