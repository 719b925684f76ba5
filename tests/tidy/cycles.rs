//! Import cycles: files of one module of core that import each other, directly or over other files.
//! To understand one of them, a reader has to know all of them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::exceptions::CYCLIC_IMPORTS;
use crate::source::{House, Source, is_name, places};

/// For each file, the files that it imports from, each with the position of the first such import.
type Imports<'a> = BTreeMap<&'a str, BTreeMap<&'a str, usize>>;

/// Returns each cycle, and each exception that no longer closes one.
pub(crate) fn offences(house: &House) -> Vec<String> {
    judge(house, CYCLIC_IMPORTS)
}

fn judge(house: &House, exceptions: &[(&str, &str)]) -> Vec<String> {
    // Only tests import from test files, so these are in no cycle with the code that they test.
    let is_test =
        |file: &&Source| file.path.contains("/tests/") || file.path.ends_with("/tests.rs");
    let files: Vec<&Source> = house.rust_in("core/src/").filter(|file| !is_test(file)).collect();
    let mut imports = imports(&files);
    for (from, to) in exceptions {
        if let Some(list) = imports.get_mut(from) {
            list.remove(to);
        }
    }
    let mut cycles = BTreeMap::new();
    for file in &files {
        if let Some(cycle) = way(&imports, &file.path, &file.path) {
            let members: BTreeSet<&str> = cycle.iter().copied().collect();
            cycles.entry(members).or_insert((*file, cycle));
        }
    }
    let mut out: Vec<String> = cycles
        .into_values()
        .map(|(file, cycle)| {
            let place = file.at(imports[cycle[0]][cycle[1]]);
            format!(
                "{place}: import cycle {}; move what both sides need to a file of its own",
                cycle.join(" -> ")
            )
        })
        .collect();
    for (from, to) in exceptions.iter().filter(|(from, to)| way(&imports, to, from).is_none()) {
        out.push(format!("exceptions.rs: {from} -> {to} closes no import cycle any more"));
    }
    out
}

/// Returns the imports between files of the same module.
fn imports<'a>(files: &[&'a Source]) -> Imports<'a> {
    let modules: BTreeMap<Vec<&str>, &str> =
        files.iter().map(|f| (module(&f.path), f.path.as_str())).collect();
    let mut out = Imports::new();
    for file in files {
        let own = module(&file.path);
        let code = file.code.split("mod tests {").next().expect("split gives one part at least");
        let list = out.entry(file.path.as_str()).or_default();
        for (at, path) in paths(code, &own) {
            // The first names of a path are modules, the others are what is in them.
            let found = (1..=path.len()).rev().find_map(|count| modules.get(&path[..count]));
            if let Some(other) = found.filter(|other| **other != file.path && path[0] == own[0]) {
                list.entry(*other).or_insert(at);
            }
        }
    }
    out
}

/// Returns the module of a file: `core/src/log/mod.rs` is `log`, and `core/src/log/tail.rs` is
/// `log`, `tail`.
fn module(path: &str) -> Vec<&str> {
    let inside =
        path.trim_start_matches("core/src/").trim_end_matches(".rs").trim_end_matches("/mod");
    inside.split('/').collect()
}

/// Returns all paths that begin with `crate` or `super`, as names from the root of the crate, with
/// their positions.
fn paths<'a>(code: &'a str, own: &[&'a str]) -> Vec<(usize, Vec<&'a str>)> {
    let mut out = Vec::new();
    for at in places(code, "crate").filter(|at| code[*at..].starts_with("crate::")) {
        branches(&code[at + 7..], Vec::new(), &mut |path| out.push((at, path)));
    }
    for at in places(code, "super").filter(|at| !code[..*at].ends_with("super::")) {
        let rest = code[at..].trim_start_matches("super::");
        let steps = (code.len() - at - rest.len()) / "super::".len();
        let base = own[..own.len().saturating_sub(steps)].to_vec();
        if steps > 0 {
            branches(rest, base, &mut |path| out.push((at, path)));
        }
    }
    out
}

/// Passes on every path of a tree such as `a::{b, c::{d, e}}`, and returns the text after it.
fn branches<'a>(
    tree: &'a str,
    base: Vec<&'a str>,
    found: &mut impl FnMut(Vec<&'a str>),
) -> &'a str {
    if let Some(mut list) = tree.strip_prefix('{') {
        loop {
            list = list.trim_start_matches([',', ' ', '\n']);
            match list.strip_prefix('}') {
                Some(rest) => return rest,
                None if list.is_empty() => return list,
                None => list = branches(list, base.clone(), found),
            }
        }
    }
    let length = tree.bytes().take_while(|byte| is_name(*byte)).count();
    let (name, rest) = tree.split_at(length);
    let path = [base, vec![name]].concat();
    match rest.strip_prefix("::") {
        Some(more) if !name.is_empty() => branches(more, path, found),
        _ => {
            found(path);
            // What follows a name is `as other`, or no part of the path.
            &rest[rest.find([',', '}']).unwrap_or(rest.len())..]
        }
    }
}

/// Returns the shortest way over imports from one file to another, with both of them.
fn way<'a>(imports: &Imports<'a>, from: &str, to: &str) -> Option<Vec<&'a str>> {
    let (&start, _) = imports.get_key_value(from)?;
    let mut queue = VecDeque::from([vec![start]]);
    let mut seen = BTreeSet::new();
    while let Some(way) = queue.pop_front() {
        for next in imports[way[way.len() - 1]].keys() {
            let longer = [way.as_slice(), &[next]].concat();
            if *next == to {
                return Some(longer);
            }
            if seen.insert(*next) {
                queue.push_back(longer);
            }
        }
    }
    None
}

/// Returns a repository with these files.
#[cfg(test)]
fn house(files: &[(&str, &str)]) -> House {
    let source = |(path, code): &(&str, &str)| Source {
        path: format!("core/src/{path}"),
        text: code.to_string(),
        code: code.to_string(),
    };
    House { files: files.iter().map(source).collect() }
}

#[test]
fn cycles_of_any_length_are_found_and_other_imports_are_not() {
    let chain =
        [("a/mod.rs", "use crate::a::{b::B, c};"), ("a/b.rs", "use super::c::C;"), ("a/c.rs", "")];
    assert_eq!(judge(&house(&chain), &[]), [""; 0]);
    let pair = [("a/b.rs", "use crate::a::c::C;"), ("a/c.rs", "\nuse crate::{ids::Id, a::b};")];
    let told = judge(&house(&pair), &[]);
    assert!(
        told.len() == 1
            && told[0].starts_with("core/src/a/b.rs:1: import cycle core/src/a/b.rs -> ")
    );
    let three = [
        ("a/mod.rs", "use crate::a::b::B;"),
        ("a/b.rs", "use super::c::C;"),
        ("a/c.rs", "use super::A;"),
    ];
    assert_eq!(judge(&house(&three), &[]).len(), 1);
    let tests =
        [("a/b.rs", "use super::c::C;"), ("a/c.rs", "mod tests {\n    use crate::a::b::B; }")];
    assert_eq!(judge(&house(&tests), &[]), [""; 0]);
}

#[test]
fn an_exception_must_close_a_cycle() {
    let exceptions = [("core/src/a/c.rs", "core/src/a/b.rs")];
    let pair = [("a/b.rs", "use super::c::C;"), ("a/c.rs", "use super::b::B;")];
    assert_eq!(judge(&house(&pair), &exceptions), [""; 0]);
    let told = judge(&house(&[("a/b.rs", ""), ("a/c.rs", "use super::b::B;")]), &exceptions);
    assert!(told.len() == 1 && told[0].contains("closes no import cycle any more"), "{told:?}");
}
