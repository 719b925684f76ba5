//! The floors of core: a module imports only from modules below it.

use crate::repository::{Repository, Source};
use crate::syntax::{Anchor, NamedPath};

/// The modules of `core/base` and `core/protocol`, lowest floor first. The packages above them are
/// ordered by their manifests.
const FLOORS: &[&[&str]] = &[
    &["capacity", "ids", "mix", "pattern", "quoted", "text", "time"],
    &["caller", "record", "status", "topic_names"],
    &["producer_state", "config"],
    &["wire"],
    &["security", "balancer", "health", "request"],
    &["sasl"],
];

/// Returns imports that point up or sideways, and modules without a floor.
pub(crate) fn upward_imports(repository: &Repository) -> Vec<String> {
    let packages = ["core/base/src/", "core/protocol/src/"];
    let files = packages.into_iter().flat_map(|package| repository.rust_in(package));
    let mut violations = Vec::new();

    for file in files {
        let module = file.module();
        let Some(own) = module.first() else { continue };

        if floor(own).is_none() {
            violations.push(format!("{}: the module `{own}` has no floor in FLOORS", file.at(1)));
            continue;
        }
        violations.extend(file.syntax.paths.iter().filter_map(|path| check(file, own, path)));
    }

    violations
}

/// Checks one path in a file of the module `own`.
fn check(file: &Source, own: &str, path: &NamedPath) -> Option<String> {
    let named = path.names.first().map_or("*", String::as_str);
    if path.anchor == Anchor::Other || named == own {
        return None;
    }

    let place = file.at(path.line);
    if path.anchor == Anchor::Super {
        return Some(format!("{place}: `super` leaves `{own}`; begin the path with `crate`"));
    }

    let own_floor = floor(own)?;
    let other = match floor(named) {
        Some(other) if other < own_floor => return None,
        Some(other) => format!("floor {other}"),
        None => "no floor".to_string(),
    };
    Some(format!("{place}: `{own}` (floor {own_floor}) names `{named}` ({other})"))
}

/// Returns the floor of a module, counted from 1.
fn floor(module: &str) -> Option<usize> {
    FLOORS.iter().position(|modules| modules.contains(&module)).map(|index| index + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count(path: &str, text: &str) -> usize {
        upward_imports(&Repository::of(&[(path, text)])).len()
    }

    #[test]
    fn imports_point_only_down() {
        assert_eq!(count("core/base/src/health/a.rs", "use crate::{ids::A, health::B, wire};"), 0);
        assert_eq!(count("core/base/src/health/a.rs", "use crate::{ids::A, sasl::B};"), 1);
        assert_eq!(count("core/base/src/health/a.rs", "use crate::security::A;"), 1);
        assert_eq!(count("core/base/src/health/a.rs", "fn f() { assert!(crate::sasl::g()) }"), 1);
    }

    #[test]
    fn new_module_needs_a_floor() {
        assert_eq!(count("core/base/src/attic.rs", ""), 1);
    }

    #[test]
    fn super_stays_in_its_module() {
        assert_eq!(count("core/base/src/health/a.rs", "use super::super::ids::A;"), 1);
        assert_eq!(
            count("core/base/src/health/mod.rs", "pub mod door { pub use super::a::*; }"),
            0
        );
    }
}
