//! The packages' manifests: dependencies point down, only the root has versions and lints, and
//! plain `cargo test` selects every package.

use crate::repository::{Repository, Source};

/// The packages, lowest first, and the packages `quipu-NAME` that each may depend on.
const LAYERS: &[(&str, &[&str])] = &[
    ("core/protocol", &[]),
    ("core/client", &["protocol"]),
    ("core/registry", &["client", "protocol"]),
    ("core/storage", &["protocol"]),
    ("core/base", &["protocol"]),
    ("core/log", &["base", "protocol", "storage"]),
    ("core/metadata", &["base", "log", "protocol", "storage"]),
    ("core/step", &["base", "log", "metadata", "protocol", "storage"]),
    ("core/replicas", &["base", "log", "metadata", "protocol", "step", "storage"]),
    ("core/controller", &["base", "log", "metadata", "protocol", "step", "storage"]),
    ("core/coordinators", &["base", "log", "metadata", "protocol", "replicas", "step", "storage"]),
    (
        "core/remote",
        &["base", "coordinators", "log", "metadata", "protocol", "replicas", "step", "storage"],
    ),
    ("core/membership", &["base", "log", "metadata", "protocol", "replicas", "step", "storage"]),
    (
        "core",
        &[
            "base",
            "controller",
            "coordinators",
            "log",
            "membership",
            "metadata",
            "protocol",
            "remote",
            "replicas",
            "step",
            "storage",
        ],
    ),
    ("net/transport", &["base", "client", "protocol"]),
    ("net", &["core", "transport"]),
    ("server/credentials", &[]),
    ("server/security", &["base", "credentials", "protocol", "transport"]),
    ("server/admin", &["base", "client", "protocol", "transport"]),
    ("server/http", &["transport"]),
    ("server/schemas", &["registry"]),
    ("server/registry-client", &["http", "schemas", "transport"]),
    (
        "server/cli",
        &[
            "admin",
            "base",
            "client",
            "protocol",
            "registry-client",
            "schemas",
            "security",
            "transport",
        ],
    ),
    ("server/disk", &["core", "net"]),
    ("server/picture", &[]),
    ("server/registry", &["client", "http", "protocol", "registry", "schemas", "transport"]),
    (
        "server/console",
        &[
            "admin",
            "base",
            "client",
            "http",
            "picture",
            "protocol",
            "registry-client",
            "schemas",
            "transport",
        ],
    ),
    ("tests/launcher", &[]),
    (
        "server",
        &[
            "admin",
            "cli",
            "client",
            "console",
            "core",
            "disk",
            "launcher",
            "net",
            "registry-server",
            "security",
        ],
    ),
    ("sim", &["client", "core", "net", "picture", "registry"]),
    ("tests", &["core", "launcher", "net", "sim"]),
    ("tests/end-to-end", &["core", "launcher"]),
    ("tests/request-cost", &["core"]),
    ("tests/tidy", &[]),
    ("fuzz", &["core", "credentials", "registry", "schemas", "sim"]),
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
            if name.starts_with("quipu") && !below.contains(&name.trim_start_matches("quipu-")) {
                let place = manifest.at(dependency.line);
                violations.push(format!("{place}: {package} may not use {name}"));
            }
        }
    }

    violations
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

    /// Returns whether [`LAYERS`] lets `quipu-NAME` depend on the machine, also through others.
    fn may_reach_core(name: &str) -> bool {
        let layer = LAYERS.iter().find(|(package, _)| package.rsplit('/').next() == Some(name));
        let (_, below) = layer.expect("every package has a layer");

        below.iter().any(|name| ["core", "log"].contains(name) || may_reach_core(name))
    }

    /// An edit in the broker must not compile its tools again.
    #[test]
    fn tools_do_not_depend_on_the_machine() {
        assert!(may_reach_core("net"));

        for tool in ["admin", "cli", "console"] {
            assert!(!may_reach_core(tool), "quipu-{tool} may depend on quipu-core");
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
