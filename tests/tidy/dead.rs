//! Dead files: Rust files that no module declaration reaches. They are not compiled, so nobody
//! notices when they break.

use std::collections::BTreeMap;

use crate::repository::{Repository, Source};
use crate::syntax::ModuleFile;

/// Returns Rust files that cargo never compiles.
pub(crate) fn unreached(repository: &Repository) -> Vec<String> {
    let (roots, others): (Vec<&Source>, Vec<&Source>) =
        repository.rust().partition(|file| is_root(repository, &file.path));
    let mut unreached: BTreeMap<&str, &Source> =
        others.into_iter().map(|file| (file.path.as_str(), file)).collect();

    let mut next = roots;
    while let Some(file) = next.pop() {
        let children = children(repository, file);
        next.extend(children.iter().filter_map(|child| unreached.remove(child.as_str())));
    }

    unreached.values().map(|file| format!("{}: no `mod` reaches this file", file.at(1))).collect()
}

/// Returns whether cargo compiles this file by itself: it is where cargo looks for a library, a
/// binary, a test or an example, or a manifest names it.
fn is_root(repository: &Repository, path: &str) -> bool {
    repository.packages().any(|(package, manifest)| {
        let Some(inside) = path.strip_prefix(package).and_then(|rest| rest.strip_prefix('/'))
        else {
            return false;
        };

        let parts: Vec<&str> = inside.split('/').collect();
        let is_found_by_cargo = matches!(
            parts[..],
            ["build.rs"]
                | ["src", "lib.rs" | "main.rs"]
                | ["src", "bin", _]
                | ["src", "bin", _, "main.rs"]
                | ["tests" | "benches" | "examples", _]
                | ["tests" | "benches" | "examples", _, "main.rs"]
        );
        is_found_by_cargo || manifest.text.contains(&format!("path = \"{inside}\""))
    })
}

/// Returns every path that a `mod name;` of this file can mean.
fn children(repository: &Repository, file: &Source) -> Vec<String> {
    let (directory, name) = file.path.rsplit_once('/').expect("every Rust file is in a package");
    let owns_directory = name == "mod.rs" || is_root(repository, &file.path);
    let home = if owns_directory { directory } else { file.path.trim_end_matches(".rs") };

    let paths = |module: &ModuleFile| match module {
        ModuleFile::Named(name) => {
            vec![format!("{home}/{name}.rs"), format!("{home}/{name}/mod.rs")]
        }
        ModuleFile::Path(path) => vec![resolve(directory, path)],
    };
    file.syntax.modules.iter().flat_map(paths).collect()
}

/// Resolves `path` relative to `directory`, including its `..`.
fn resolve(directory: &str, path: &str) -> String {
    let mut parts: Vec<&str> = directory.split('/').collect();

    for part in path.split('/') {
        match part {
            ".." => drop(parts.pop()),
            "." => {}
            _ => parts.push(part),
        }
    }

    parts.join("/")
}

#[test]
fn modules_are_looked_for_where_cargo_looks() {
    let repository = Repository::of(&[
        ("core/Cargo.toml", ""),
        ("core/src/lib.rs", "mod a; mod dead {} #[path = \"../other.rs\"] mod other;"),
        ("core/src/a.rs", "mod b;"),
        ("core/src/a/b/mod.rs", "mod c;"),
        ("core/src/a/b/c.rs", ""),
        ("core/src/dead.rs", ""),
        ("core/other.rs", ""),
    ]);

    assert_eq!(unreached(&repository), ["core/src/dead.rs:1: no `mod` reaches this file"]);
}
