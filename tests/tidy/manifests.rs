//! The packages' manifests: dependencies point down, and only the root has versions and lints.

use crate::source::{House, Source};

/// The packages, lowest first, and the packages of Quipu that each may depend on.
const LAYERS: [(&str, &[&str]); 10] = [
    ("core/protocol", &[]),
    ("core/client", &["quipu-protocol"]),
    ("core", &["quipu-protocol"]),
    ("net", &["quipu-client", "quipu-core"]),
    ("server/credentials", &[]),
    ("server", &["quipu-client", "quipu-core", "quipu-credentials", "quipu-net"]),
    ("sim", &["quipu-client", "quipu-core", "quipu-net"]),
    ("tests", &["quipu-core", "quipu-net", "quipu-sim", "quipu"]),
    ("fuzz", &["quipu-core", "quipu-credentials", "quipu-sim"]),
    ("xtask", &["quipu-core"]),
];

fn manifest<'a>(house: &'a House, package: &str) -> &'a Source {
    let path = format!("{package}/Cargo.toml");
    house.files.iter().find(|file| file.path == path).unwrap_or_else(|| panic!("{path} is missing"))
}

/// Returns each dependency: its line number, its table and its text.
fn dependencies(file: &Source) -> Vec<(usize, String, String)> {
    let mut table = String::new();
    let mut out = Vec::new();
    for (number, line) in file.text.lines().enumerate() {
        let line = line.trim();
        if line.starts_with('[') {
            table = line.trim_matches(['[', ']']).to_string();
        } else if table.ends_with("dependencies") && !line.is_empty() && !line.starts_with('#') {
            out.push((number + 1, table.clone(), line.to_string()));
        }
    }
    out
}

/// Returns dependencies on packages of Quipu that are not below the package.
pub(crate) fn upward_dependencies(house: &House) -> Vec<String> {
    let mut out = Vec::new();
    for (package, below) in LAYERS {
        let file = manifest(house, package);
        for (number, _, line) in dependencies(file) {
            let name = line.split(['=', '.', ' ']).next().expect("split gives one part at least");
            if name.starts_with("quipu") && !below.contains(&name) {
                out.push(format!("{}:{number}: {package} may not use {name}", file.path));
            }
        }
    }
    out
}

/// Returns versions, paths and lints that a package sets in its own manifest.
pub(crate) fn own_versions(house: &House) -> Vec<String> {
    let mut out = Vec::new();
    for (package, _) in LAYERS {
        let file = manifest(house, package);
        for (number, table, line) in dependencies(file) {
            // This is the only place where a package may set a version: inheritance cannot rename a
            // dependency, and the simulator's tokio must be called `tokio`.
            let renamed = table == "target.'cfg(madsim)'.dependencies"
                && line.contains("package = \"madsim-");
            let inherited = line.contains("workspace = true");
            if !inherited && !renamed {
                out.push(format!("{}:{number}: take `{line}` from the workspace table", file.path));
            }
        }
        if !file.text.contains("[lints]\nworkspace = true") {
            out.push(format!("{}: take the lints from the workspace", file.path));
        }
    }
    let root =
        house.files.iter().find(|file| file.path == "Cargo.toml").expect("the root has a manifest");
    for (number, _, line) in dependencies(root) {
        if line.contains("git =") || line.contains("= \"*\"") {
            out.push(format!("Cargo.toml:{number}: only released versions: `{line}`"));
        }
    }
    out
}
