//! Builds test programs as the whole suite does, and lists them, so that some of them can run.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::process::{cargo, command, output};

/// One test program.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Program {
    /// The target that it tests.
    pub(crate) name: String,
    /// The directory of its package, where cargo runs it.
    pub(crate) directory: PathBuf,
    /// The program.
    pub(crate) path: PathBuf,
}

impl Program {
    /// Returns the command that runs all of its tests, also the ignored ones. End-to-end tests
    /// start the binary `server`.
    pub(crate) fn command(&self, server: &Path) -> Command {
        let mut tests = command(&self.path.to_string_lossy(), &["--include-ignored"]);
        tests.current_dir(&self.directory).env("TESTS_SERVER", server);
        set_threads(&mut tests);
        tests
    }
}

/// The test programs to build.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Targets {
    /// Only the integration tests that are named.
    Named,
    /// Also the unit tests of all packages.
    WithUnitTests,
}

/// Builds test programs and returns them. Cargo builds only those that have changed.
pub(crate) fn build(targets: Targets, integration: &[String]) -> Result<Vec<Program>, String> {
    // `--workspace` gives the dependencies the same features as in the whole suite, so that they
    // are built only once.
    let mut build = cargo(&["test", "--workspace", "--locked", "--no-run"]);
    build.args(["--message-format", "json-render-diagnostics"]);
    if targets == Targets::WithUnitTests {
        build.args(["--lib", "--bins"]);
    }
    build.args(integration.iter().flat_map(|name| ["--test", name]));

    Ok(output(build)?.lines().filter_map(program).collect())
}

/// Lets test programs run three tests per processor, unless the environment sets a number.
/// End-to-end tests mostly wait for brokers that time out.
pub(crate) fn set_threads(tests: &mut Command) {
    if std::env::var_os("RUST_TEST_THREADS").is_none() {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        tests.env("RUST_TEST_THREADS", (3 * processors).to_string());
    }
}

/// Returns the test program that a message of cargo describes, if it describes one.
fn program(message: &str) -> Option<Program> {
    let message: Value = serde_json::from_str(message).ok()?;
    let is_test = message["profile"]["test"].as_bool()?;
    let path = message["executable"].as_str()?;
    let manifest = Path::new(message["manifest_path"].as_str()?);
    is_test.then(|| Program {
        name: message["target"]["name"].as_str().unwrap_or_default().to_string(),
        directory: manifest.parent().unwrap_or(manifest).to_path_buf(),
        path: path.into(),
    })
}

#[test]
fn test_programs_are_read_from_cargos_messages() {
    let message = |test: bool, executable: &str| {
        format!(
            r#"{{"reason":"compiler-artifact","manifest_path":"/q/core/Cargo.toml","target":{{"name":"tidy"}},
            "profile":{{"test":{test}}},"executable":{executable}}}"#
        )
    };
    let tidy =
        Program { name: "tidy".into(), directory: "/q/core".into(), path: "/q/tidy-1".into() };
    assert_eq!(program(&message(true, r#""/q/tidy-1""#)), Some(tidy));
    assert_eq!(program(&message(true, "null")), None);
    assert_eq!(program(&message(false, r#""/q/quipu""#)), None);
    assert_eq!(program(r#"{"reason":"build-finished","success":true}"#), None);
}
