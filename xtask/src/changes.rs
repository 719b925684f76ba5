//! The files that have changed, and the packages and tests that they affect.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::Value;

use crate::process::{cargo, command, output};

/// Directories whose files a package uses at run time. Cargo does not know of this use.
const USED_BY: [(&str, &str); 3] =
    [("tests/scenarios", "quipu-sim"), ("server", END_TO_END), ("core/src", END_TO_END)];

/// Files that affect the build of every package.
const BUILDS_ALL: [&str; 3] = ["Cargo.toml", "Cargo.lock", ".cargo/config.toml"];

/// Integration tests that run whenever their package is affected, because they cover a lot in a few
/// seconds: the program, and the filter.
const WIDE: [(&str, &str); 3] =
    [("in_process", "port::"), ("sim", "scenarios::"), ("server", "serve::")];

/// The package of the end-to-end tests.
const END_TO_END: &str = "quipu-end-to-end";

/// Packages of slow integration tests. Each of these tests runs only when its own files have
/// changed.
const SLOW: [&str; 2] = [END_TO_END, "quipu-tests"];

/// Some tests of one integration test program.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Selection {
    pub(crate) program: String,
    /// A part of the tests' names. The empty one selects all.
    pub(crate) filter: String,
}

impl Selection {
    fn of(program: &str, filter: &str) -> Selection {
        Selection { program: program.into(), filter: filter.into() }
    }
}

/// The changed files, and what they are compared with.
pub(crate) struct Changes {
    pub(crate) since: &'static str,
    pub(crate) files: Vec<String>,
}

impl Changes {
    /// Returns the uncommitted changes. If there are none, returns what the branch has changed
    /// since it left `main`, or the last commit if this is `main`.
    pub(crate) fn read() -> Result<Changes, String> {
        let untracked = ["ls-files", "--others", "--exclude-standard"];
        let files = [git(&["diff", "--name-only", "HEAD"])?, git(&untracked)?].concat();
        if !files.is_empty() {
            return Ok(Changes { since: "the last commit", files });
        }
        let base = git(&["merge-base", "HEAD", "main"]).unwrap_or_default().concat();
        let (since, base) = if base.is_empty() || base == git(&["rev-parse", "HEAD"])?.concat() {
            ("the commit before", "HEAD~1")
        } else {
            ("main", base.as_str())
        };
        Ok(Changes { since, files: git(&["diff", "--name-only", base, "HEAD"])? })
    }
}

/// Runs git and returns the lines that it prints.
fn git(arguments: &[&str]) -> Result<Vec<String>, String> {
    Ok(output(command("git", arguments))?.lines().map(str::to_string).collect())
}

/// The packages of the workspace, by name.
pub(crate) struct Packages(BTreeMap<String, Package>);

struct Package {
    /// The directory, relative to the root.
    directory: String,
    /// The packages of the workspace that it depends on, also only for tests.
    dependencies: Vec<String>,
    /// The names of its integration tests.
    tests: Vec<String>,
}

impl Packages {
    /// Reads the packages from `cargo metadata`.
    pub(crate) fn read() -> Result<Packages, String> {
        let text = output(cargo(&["metadata", "--format-version", "1", "--no-deps", "--locked"]))?;
        let metadata: Value =
            serde_json::from_str(&text).map_err(|error| format!("cargo metadata: {error}"))?;
        let packages = metadata["packages"].as_array().into_iter().flatten();
        let read =
            packages.map(|package| Package::read(package, metadata["workspace_root"].as_str()?));
        read.collect::<Option<_>>()
            .map(Packages)
            .ok_or_else(|| "cargo metadata cannot be read".into())
    }

    /// Returns the packages that contain a changed file or use one.
    pub(crate) fn changed(&self, files: &[String]) -> BTreeSet<String> {
        if files.iter().any(|file| BUILDS_ALL.contains(&file.as_str())) {
            return self.0.keys().cloned().collect();
        }
        let using = USED_BY.into_iter().filter(|(directory, _)| has_any(files, directory));
        using
            .map(|(_, name)| name)
            .chain(files.iter().filter_map(|file| self.owner(file)))
            .map(str::to_string)
            .collect()
    }

    /// Returns the package that contains a file. Packages may contain others, so this is the
    /// innermost one.
    fn owner(&self, file: &str) -> Option<&str> {
        let file = [file.to_string()];
        let around = self.0.iter().filter(|(_, package)| has_any(&file, &package.directory));
        around.max_by_key(|(_, package)| package.directory.len()).map(|(name, _)| name.as_str())
    }

    /// Returns these packages and all that depend on them.
    pub(crate) fn affected(&self, changed: &BTreeSet<String>) -> BTreeSet<String> {
        let mut affected = changed.clone();
        while let Some((name, _)) = self.0.iter().find(|(name, package)| {
            !affected.contains(*name)
                && package.dependencies.iter().any(|one| affected.contains(one))
        }) {
            affected.insert(name.clone());
        }
        affected
    }

    /// Returns the integration tests to run for these changed files.
    pub(crate) fn tests(&self, files: &[String]) -> Vec<Selection> {
        let changed = self.changed(files);
        let affected = self.affected(&changed);
        let mut chosen = BTreeSet::from([Selection::of("tidy", "")]);

        for (name, package) in self.0.iter().filter(|(name, _)| affected.contains(*name)) {
            let mut filters: Vec<String> =
                files.iter().filter_map(|file| package.filter_for(file)).collect();
            if changed.contains(name) && !SLOW.contains(&name.as_str()) {
                filters.push(String::new());
            }

            for program in &package.tests {
                let wide = WIDE.iter().filter(|(wide, _)| wide == program);
                chosen.extend(wide.map(|(_, filter)| Selection::of(program, filter)));
                chosen.extend(filters.iter().map(|filter| Selection::of(program, filter)));
            }
        }

        // End-to-end tests need the server, which cargo builds together with this program.
        if affected.contains(END_TO_END) {
            chosen.insert(Selection::of("server", "serve::"));
        }
        chosen.into_iter().collect()
    }

    /// Returns the name of the package in this directory.
    pub(crate) fn at(&self, directory: &Path) -> &str {
        let found = self.0.iter().find(|(_, package)| directory.ends_with(&package.directory));
        found.map_or("", |(name, _)| name)
    }
}

impl Package {
    fn read(package: &Value, root: &str) -> Option<(String, Package)> {
        let manifest = package["manifest_path"].as_str()?.strip_prefix(root)?;
        let directory = manifest.trim_start_matches('/').strip_suffix("/Cargo.toml")?.to_string();
        let names = |list: &str, wanted: fn(&Value) -> bool| {
            let all = package[list].as_array().into_iter().flatten().filter(|one| wanted(one));
            all.filter_map(|one| Some(one["name"].as_str()?.to_string())).collect::<Vec<String>>()
        };
        let dependencies = names("dependencies", |one| one["path"].is_string());
        let tests = names("targets", |one| one["kind"][0] == "test" && one["test"] == true);
        Some((package["name"].as_str()?.to_string(), Package { directory, dependencies, tests }))
    }

    /// Returns the filter for the module of its integration tests that a file belongs to.
    fn filter_for(&self, file: &str) -> Option<String> {
        let inside = file.strip_prefix(&self.directory)?.strip_prefix("/tests/")?;

        match inside.split(['/', '.']).next()? {
            "main" => Some(String::new()),
            module => Some(format!("{module}::")),
        }
    }
}

/// Returns whether one of the files is `path`, with or without `.rs`, or is below it.
fn has_any(files: &[String], path: &str) -> bool {
    files.iter().any(|file| {
        file.strip_prefix(path)
            .is_some_and(|rest| rest.is_empty() || rest == ".rs" || rest.starts_with('/'))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks which packages a changed file affects, and which integration tests run for it.
    fn check(file: &str, affected: &[&str], tests: &[&str]) {
        let packages = Packages::read().expect("cargo is here");
        let files = [file.to_string()];
        let found = packages.affected(&packages.changed(&files));
        assert_eq!(found.iter().collect::<Vec<_>>(), affected, "{file}");

        let written = |tests: &Selection| format!("{} {}*", tests.program, tests.filter);
        assert_eq!(packages.tests(&files).iter().map(written).collect::<Vec<_>>(), tests, "{file}");
    }

    #[test]
    fn changed_package_affects_its_dependents() {
        let wide = ["in_process port::*", "server serve::*", "sim scenarios::*", "tidy *"];

        check("xtask/src/main.rs", &["xtask"], &["left_out *", "tidy *"]);
        check(
            "server/src/main.rs",
            &["quipu", END_TO_END],
            &["server *", "server serve::*", "tidy *"],
        );
        let all = [
            "quipu",
            "quipu-core",
            "quipu-disk",
            END_TO_END,
            "quipu-fuzz",
            "quipu-net",
            "quipu-request-cost",
            "quipu-sim",
            "quipu-tests",
        ];
        check("core/src/lib.rs", &all, &wide);

        let all = [
            "quipu",
            "quipu-admin",
            "quipu-cli",
            "quipu-client",
            "quipu-console",
            "quipu-disk",
            "quipu-fuzz",
            "quipu-http",
            "quipu-net",
            "quipu-registry",
            "quipu-registry-client",
            "quipu-registry-server",
            "quipu-schemas",
            "quipu-security",
            "quipu-sim",
            "quipu-tests",
            "quipu-transport",
        ];
        check("core/client/src/lib.rs", &all, &wide);
    }

    #[test]
    fn end_to_end_test_runs_when_its_files_change() {
        check(
            "tests/tests/storm/frames.rs",
            &["quipu-tests"],
            &["in_process port::*", "in_process storm::*", "tidy *"],
        );
        check(
            "tests/end-to-end/tests/observer.rs",
            &[END_TO_END],
            &["end_to_end observer::*", "server serve::*", "tidy *"],
        );
    }

    #[test]
    fn a_document_affects_no_package() {
        check("docs/guides/operating.md", &[], &["tidy *"]);
    }
}
