//! The text files of the repository, each Rust file with what the rules need to know of its code.

use std::fs;
use std::path::{Path, PathBuf};

use proc_macro2::TokenStream;

use crate::syntax::Syntax;
use crate::tokens::Tokens;

/// Directories that are skipped, because they have no source files of this project.
const SKIPPED: [&str; 9] = [
    "target",
    ".git",
    "node_modules",
    "__pycache__",
    ".cache",
    "quipu-data",
    "corpus",
    "artifacts",
    "coverage",
];

/// All text files of the repository, ordered by path.
pub(crate) struct Repository {
    pub(crate) files: Vec<Source>,
}

impl Repository {
    /// Reads the repository in which this test was built.
    pub(crate) fn read() -> Repository {
        let root = root();
        let mut paths = Vec::new();
        collect(root, &mut paths);
        paths.sort();

        let mut files = Vec::new();
        for path in paths {
            // Files that are not text, such as golden bytes, have no style to check.
            let Ok(text) = fs::read_to_string(&path) else { continue };
            let name = path.strip_prefix(root).expect("collected below the root");
            files.push(Source::new(&name.to_string_lossy(), &text));
        }

        assert!(files.len() > 20, "{} has only {} files", root.display(), files.len());
        Repository { files }
    }

    /// Returns a repository with these paths and texts, for the test of a rule.
    pub(crate) fn of(files: &[(&str, &str)]) -> Repository {
        Repository { files: files.iter().map(|(path, text)| Source::new(path, text)).collect() }
    }

    /// Returns the Rust files.
    pub(crate) fn rust(&self) -> impl Iterator<Item = &Source> {
        self.files.iter().filter(|file| file.path.ends_with(".rs"))
    }

    /// Returns the Rust files below a directory such as `core/src/`.
    pub(crate) fn rust_in<'a>(&'a self, directory: &'a str) -> impl Iterator<Item = &'a Source> {
        self.rust().filter(move |file| file.path.starts_with(directory))
    }

    /// Returns the Rust files of all libraries and binaries, without the files of their tests.
    pub(crate) fn rust_without_tests(&self) -> impl Iterator<Item = &Source> {
        self.rust().filter(|file| file.package().is_some() && !file.is_test())
    }

    /// Returns the directory and the manifest of each package.
    pub(crate) fn packages(&self) -> impl Iterator<Item = (&str, &Source)> {
        self.files.iter().filter_map(|file| Some((file.path.strip_suffix("/Cargo.toml")?, file)))
    }

    /// Returns the same, without the packages that are a workspace of their own.
    pub(crate) fn members(&self) -> impl Iterator<Item = (&str, &Source)> {
        self.packages().filter(|(_, manifest)| !manifest.text.contains("\n[workspace]\n"))
    }
}

/// One file of the repository.
pub(crate) struct Source {
    /// The path from the root of the repository.
    pub(crate) path: String,
    pub(crate) text: String,
    /// Empty unless this is a Rust file.
    pub(crate) syntax: Syntax,
    /// Empty unless this is a Rust file.
    pub(crate) tokens: Tokens,
}

impl Source {
    fn new(path: &str, text: &str) -> Source {
        let mut source = Source {
            path: path.into(),
            text: text.into(),
            syntax: Syntax::default(),
            tokens: Tokens::default(),
        };

        if path.ends_with(".rs")
            && let Err(error) = source.parse()
        {
            panic!("{}: {error}", source.at(error.span().start().line));
        }
        source
    }

    fn parse(&mut self) -> syn::Result<()> {
        let stream: TokenStream = self.text.parse()?;

        self.tokens = Tokens::of(stream.clone());
        self.syntax = Syntax::of(&syn::parse2(stream)?, self.module());
        Ok(())
    }

    /// Returns `path:line`.
    pub(crate) fn at(&self, line: usize) -> String {
        format!("{}:{line}", self.path)
    }

    /// Returns the directory of the package, if the file is below its `src`.
    pub(crate) fn package(&self) -> Option<&str> {
        self.path.split_once("/src/").map(|(package, _)| package)
    }

    /// Returns the file's module, from the root of its crate: `core/src/log/tail.rs` is `log`,
    /// `tail`. The root itself and files outside of `src` have no names.
    pub(crate) fn module(&self) -> Vec<String> {
        let Some((_, inside)) = self.path.split_once("/src/") else { return Vec::new() };

        let names = inside.trim_end_matches(".rs").split('/');
        names.filter(|name| !matches!(*name, "mod" | "lib" | "main")).map(String::from).collect()
    }

    fn is_test(&self) -> bool {
        self.path.contains("/tests/")
            || self.path.ends_with("tests.rs")
            || self.path.ends_with("/testing.rs")
    }
}

/// Returns the root of the repository.
pub(crate) fn root() -> &'static Path {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    package.ancestors().nth(2).expect("this package is tests/tidy")
}

fn collect(directory: &Path, paths: &mut Vec<PathBuf>) {
    let entries =
        fs::read_dir(directory).unwrap_or_else(|error| panic!("{}: {error}", directory.display()));

    for entry in entries {
        let entry = entry.expect("a directory entry can be read");
        let name = entry.file_name();
        let kind = entry.file_type().expect("a file has a type");

        if kind.is_dir() && !SKIPPED.iter().any(|skipped| name == *skipped) {
            collect(&entry.path(), paths);
        } else if kind.is_file() && name != "Cargo.lock" && name != ".git" {
            paths.push(entry.path());
        }
    }
}

#[test]
#[should_panic(expected = "core/src/a.rs:2")]
fn syntax_error_names_its_line() {
    Repository::of(&[("core/src/a.rs", "fn a() {}\nfn b() -> {}")]);
}
