//! The packages' manifests: dependencies point down, only the root has versions and lints, and
//! plain `cargo test` selects every package.

use crate::repository::{Repository, Source};

/// The packages, lowest first, each with the packages directly below it. A package may depend on
/// those, and on everything below them.
const LAYERS: &[(&str, &[&str])] = &[
    ("core/protocol", &[]),
    ("core/client", &["protocol"]),
    ("core/registry", &["client"]),
    ("core/storage", &["protocol"]),
    ("core/base", &["protocol"]),
    ("core/log", &["base", "storage"]),
    ("core/metadata", &["log"]),
    ("core/step", &["metadata"]),
    ("core/lanes", &["step"]),
    ("core/replicas", &["lanes"]),
    ("core/controller", &["step"]),
    ("core/coordinators", &["replicas"]),
    ("core/remote", &["coordinators"]),
    ("core/membership", &["replicas"]),
    ("core", &["controller", "membership", "remote"]),
    ("net/transport", &["base", "client"]),
    ("net", &["core", "transport"]),
    ("server/text", &[]),
    ("server/credentials", &["text"]),
    ("server/http", &["transport"]),
    ("server/security", &["credentials", "http"]),
    ("server/admin", &["transport"]),
    ("server/schemas", &["registry"]),
    ("server/registry-client", &["http", "schemas"]),
    ("server/cli", &["admin", "registry-client", "security"]),
    ("server/disk", &["net"]),
    ("server/picture", &[]),
    ("server/registry", &["http", "schemas", "text"]),
    ("server/console", &["admin", "picture", "registry-client"]),
    ("tests/launcher", &[]),
    ("server", &["cli", "console", "disk", "launcher", "registry-server"]),
    ("sim", &["net", "picture", "registry"]),
    ("tests", &["launcher", "sim"]),
    ("tests/end-to-end", &["core", "launcher"]),
    ("tests/request-cost", &["core"]),
    ("tests/tidy", &[]),
    ("fuzz", &["credentials", "schemas", "sim"]),
    ("xtask", &[]),
];

/// The package that plain `cargo test` leaves out, because librdkafka needs make and C++.
const NO_DEFAULT_MEMBER: &str = "tests/end-to-end";

/// One line of a table of dependencies.
struct Dependency<'a> {
    line: usize,
    table: &'a str,
    text: &'a str,
}

/// Returns dependencies on packages of Quipu that are not below the package.
pub(crate) fn upward_dependencies(repository: &Repository) -> Vec<String> {
    let mut violations = Vec::new();

    for (package, manifest) in repository.members() {
        let Some((_, below)) = LAYERS.iter().find(|(known, _)| *known == package) else {
            violations.push(format!("{}: {package} has no place in LAYERS", manifest.at(1)));
            continue;
        };

        for dependency in dependencies(manifest) {
            let name = dependency.text.split(['=', '.', ' ']).next().unwrap_or_default();
            if name.starts_with("quipu") && !reaches(below, name.trim_start_matches("quipu-")) {
                let place = manifest.at(dependency.line);
                violations.push(format!("{place}: {package} may not use {name}"));
            }
        }
    }

    violations
}

/// Returns whether the package `quipu-WANTED` is one of `packages`, or below one of them.
fn reaches(packages: &[&str], wanted: &str) -> bool {
    packages.iter().any(|name| *name == wanted || reaches(directly_below(name), wanted))
}

/// Returns the packages directly below `quipu-NAME`.
fn directly_below(name: &str) -> &'static [&'static str] {
    let directory = if name == "registry-server" { "server/registry" } else { name };
    let is_it = |path: &str| path == directory || path.rsplit('/').next() == Some(directory);

    LAYERS.iter().find(|(path, _)| is_it(path)).expect("every package has a layer").1
}

/// Returns versions, paths and lints that a package sets in its own manifest, and unreleased
/// versions in the root.
pub(crate) fn own_versions(repository: &Repository) -> Vec<String> {
    let mut violations = Vec::new();

    for (_, manifest) in repository.members() {
        for Dependency { line, table, text } in dependencies(manifest) {
            // This is the only place where a package may set a version: inheritance cannot rename a
            // dependency, and the simulator's tokio must be called `tokio`.
            let is_renamed = table == "target.'cfg(madsim)'.dependencies"
                && text.contains("package = \"madsim-");

            if !is_renamed && !text.contains("workspace = true") {
                let place = manifest.at(line);
                violations.push(format!("{place}: take `{text}` from the workspace table"));
            }
        }

        if !manifest.text.contains("[lints]\nworkspace = true") {
            violations.push(format!("{}: take the lints from the workspace", manifest.at(1)));
        }
    }

    for Dependency { line, text, .. } in dependencies(root_manifest(repository)) {
        if text.contains("git =") || text.contains("= \"*\"") {
            violations.push(format!("Cargo.toml:{line}: only released versions: `{text}`"));
        }
    }

    violations
}

/// Returns packages whose tests plain `cargo test` would leave out without saying so.
pub(crate) fn untested_packages(repository: &Repository) -> Vec<String> {
    let root = &root_manifest(repository).text;
    let after = root.split_once("default-members = [").map_or("", |(_, after)| after);
    let members = after.split(']').next().unwrap_or_default();

    repository
        .members()
        .filter(|(package, _)| *package != NO_DEFAULT_MEMBER)
        .filter(|(package, _)| !members.contains(&format!("\"{package}\"")))
        .map(|(package, _)| format!("Cargo.toml: add {package} to `default-members`"))
        .collect()
}

fn root_manifest(repository: &Repository) -> &Source {
    repository.files.iter().find(|file| file.path == "Cargo.toml").expect("the root has a manifest")
}

fn dependencies(manifest: &Source) -> Vec<Dependency<'_>> {
    let mut table = "";
    let mut found = Vec::new();

    for (text, line) in manifest.text.lines().map(str::trim).zip(1..) {
        if text.starts_with('[') {
            table = text.trim_matches(['[', ']']);
        } else if table.ends_with("dependencies") && !text.is_empty() && !text.starts_with('#') {
            found.push(Dependency { line, table, text });
        }
    }

    found
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a repository with these lines in the root manifest, and one package.
    fn repository(root: &str, package: &str, dependency: &str) -> Repository {
        let manifest = format!("[dependencies]\n{dependency}\n[lints]\nworkspace = true\n");
        Repository::of(&[("Cargo.toml", root), (&format!("{package}/Cargo.toml"), &manifest)])
    }

    /// An edit in the broker must not compile its tools again.
    #[test]
    fn tools_do_not_depend_on_the_machine() {
        assert!(reaches(&["net"], "log"));

        for tool in ["admin", "cli", "console"] {
            assert!(!reaches(&[tool], "log"), "quipu-{tool} may depend on the machine");
        }
    }

    #[test]
    fn upward_dependency_is_found() {
        let count = |package| {
            upward_dependencies(&repository("", package, "quipu-core.workspace = true")).len()
        };

        assert_eq!([count("net"), count("core/client"), count("unknown")], [0, 1, 1]);
    }

    #[test]
    fn own_and_unreleased_versions_are_found() {
        let count = |root, dependency| own_versions(&repository(root, "net", dependency)).len();

        assert_eq!(count("", "bytes.workspace = true"), 0);
        assert_eq!(count("", "bytes = \"1\""), 1);
        assert_eq!(count("[workspace.dependencies]\nbytes = \"*\"", ""), 1);
    }

    #[test]
    fn package_outside_of_the_default_members_is_found() {
        let root = "members = [\"net\", \"sim\"]\ndefault-members = [\"net\"]";
        let count = |package| untested_packages(&repository(root, package, "")).len();

        assert_eq!([count("net"), count("sim")], [0, 1]);
    }
}
