//! A broker as a process, and commands that run against it.

use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

use quipu_launcher::process::Process;

/// A broker with its own data directory. Dropping it kills the broker and deletes the directory.
pub(crate) struct Broker {
    pub(crate) dir: PathBuf,
    pub(crate) bootstrap: String,
    process: Process,
    parent: tempfile::TempDir,
}

pub(crate) fn quipu() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quipu"));
    command.env_clear().stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

impl Broker {
    pub(crate) fn start() -> Broker {
        Broker::start_with("group.initial.rebalance.delay.ms=0")
    }

    pub(crate) fn start_with(set: &str) -> Broker {
        Broker::start_in(tempfile::tempdir().unwrap(), &[set])
    }

    /// Starts a broker on the directory `data` of a parent.
    pub(crate) fn start_in(parent: tempfile::TempDir, settings: &[&str]) -> Broker {
        let dir = parent.path().join("data");
        let mut command = quipu();
        command.args(["serve", "--listen", "127.0.0.1:0"]);
        command.args(settings.iter().flat_map(|setting| ["--set", setting]));
        command.arg("--data-dir").arg(&dir).stdin(Stdio::null());

        let process = Process::ready(command);
        let bootstrap = process.banner_value("listening");
        Broker { dir, bootstrap, process, parent }
    }

    /// Shuts the broker down, and returns the parent of its directory.
    pub(crate) fn stop(mut self) -> tempfile::TempDir {
        self.process.ask_to_stop();
        self.process.wait_for_end();
        self.parent
    }

    pub(crate) fn banner_value(&self, name: &str) -> String {
        self.process.banner_value(name)
    }

    /// Runs a command with this standard input.
    pub(crate) fn run_with(&self, args: &[&str], input: &str) -> Output {
        let mut command = quipu();
        command.args(args).env("QUIPU_BOOTSTRAP", &self.bootstrap).stdin(Stdio::piped());
        let mut child = command.spawn().unwrap();
        // A command that fails early does not read its input.
        let _ = child.stdin.take().unwrap().write_all(input.as_bytes());
        child.wait_with_output().unwrap()
    }

    /// Runs a command that must succeed. Returns its standard output.
    pub(crate) fn said(&self, args: &[&str]) -> String {
        self.said_with(args, "")
    }

    pub(crate) fn said_with(&self, args: &[&str], input: &str) -> String {
        let output = self.run_with(args, input);
        let errors = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(output.status.success(), "{args:?}: {errors}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Runs a command that must fail. Returns its standard error.
    pub(crate) fn complained(&self, args: &[&str]) -> String {
        let output = self.run_with(args, "");
        assert!(
            !output.status.success(),
            "{args:?} succeeded: {}",
            String::from_utf8_lossy(&output.stdout)
        );
        String::from_utf8(output.stderr).unwrap()
    }
}
