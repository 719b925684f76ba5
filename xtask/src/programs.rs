//! Builds test programs, and runs them without cargo, which would wait for any other build.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::builds::target;
use crate::process::{cargo, command, output};

/// The test program whose tests take minutes each. Cargo builds it only when it is named.
pub(crate) const LONG: &str = "long";

/// The end-to-end test that runs alone. It keeps a debug server busy for 20 s, and if other tests
/// stretch that, the server takes its clients for slow and closes their connections.
const NEEDS_THE_PROCESSORS: &str = "limits::large_requests_wait_for_each_other";

/// The file below `target` in which [`build_all`] keeps cargo's messages.
const MESSAGES: &str = "steps/programs.jsonl";

/// The variables without which tests draw their own seeds.
const SEEDS: [&str; 4] = ["PROPTEST_RNG_SEED", "CHAOS_SEED", "KILL9_SEED", "UPGRADE_SEED"];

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
    /// Returns the command that runs it. End-to-end tests start the binary `server`.
    pub(crate) fn command(&self, server: &Path, arguments: &[&str]) -> Command {
        let mut tests = command(&self.path.to_string_lossy(), arguments);
        tests.current_dir(&self.directory).env("TESTS_SERVER", server);
        set_defaults(&mut tests);
        tests
    }

    fn is_end_to_end(&self) -> bool {
        self.directory.ends_with("tests/end-to-end")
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
pub(crate) fn build(targets: Targets, integration: &[&str]) -> Result<Vec<Program>, String> {
    let mut selection: Vec<&str> = integration.iter().flat_map(|name| ["--test", name]).collect();
    if targets == Targets::WithUnitTests {
        selection.extend(["--lib", "--bins"]);
    }

    Ok(compile(&selection)?.lines().filter_map(program).collect())
}

/// Builds every test program, and lists them for later steps.
pub(crate) fn build_all() -> Result<String, String> {
    let messages = compile(&[])? + &compile(&["--test", LONG])?;
    fs::write(target().join(MESSAGES), messages).map_err(|error| format!("{MESSAGES}: {error}"))?;

    Ok(format!("{} test programs are built", built()?.len()))
}

/// Builds some tests and returns cargo's messages.
fn compile(selection: &[&str]) -> Result<String, String> {
    // `--workspace` gives the dependencies the same features as in the whole suite, so that they
    // are built only once.
    let mut build = cargo(&["test", "--workspace", "--locked", "--no-run"]);
    build.args(["--message-format", "json-render-diagnostics"]).args(selection);
    output(build)
}

fn built() -> Result<Vec<Program>, String> {
    let messages = fs::read_to_string(target().join(MESSAGES))
        .map_err(|error| format!("{MESSAGES}: {error}; run the step `workspace`"))?;

    Ok(messages.lines().filter_map(program).collect())
}

/// Returns a program that [`build_all`] has built.
pub(crate) fn named(name: &str) -> Result<Program, String> {
    let found = built()?.into_iter().find(|program| program.name == name);
    found.ok_or_else(|| format!("no test program is called `{name}`"))
}

/// Returns the README's test command.
pub(crate) fn cargo_test() -> Command {
    let mut command = cargo(&["test", "--no-fail-fast", "--locked"]);
    set_defaults(&mut command);
    command
}

/// Returns the tests that plain `cargo test` ignores, because they need other programs.
pub(crate) fn ignored(server: &Path) -> Result<Vec<Command>, String> {
    let programs = built()?.into_iter().filter(|program| !program.is_end_to_end());
    Ok(programs.map(|program| program.command(server, &["--ignored"])).collect())
}

/// Returns the tests of the package with librdkafka, without the long ones.
pub(crate) fn end_to_end(server: &Path) -> Result<Vec<Command>, String> {
    let mut programs = built()?;
    programs.retain(|program| program.is_end_to_end() && program.name != LONG);

    let together = ["--include-ignored", "--skip", NEEDS_THE_PROCESSORS];
    let mut tests: Vec<Command> = programs.iter().map(|it| it.command(server, &together)).collect();

    tests.push(named("end_to_end")?.command(server, &[NEEDS_THE_PROCESSORS]));
    Ok(tests)
}

/// Fixes the seeds and the number of threads, unless the environment sets them. Many tests wait for
/// brokers, so three share a processor.
fn set_defaults(tests: &mut Command) {
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    let seeds = SEEDS.into_iter().map(|name| (name, 1));

    for (name, number) in seeds.chain([("RUST_TEST_THREADS", 3 * processors)]) {
        if std::env::var_os(name).is_none() {
            tests.env(name, number.to_string());
        }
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
