//! Starts and stops a cluster, and runs the commands that act on it.

use std::io::{self, BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::fault::Fault;

const BINARY: &str = env!("BUILT_QUIPU");
/// The title of the report's last section, if that has any lines.
const NEVER_STRUCK: &str = "\nFaults that have never struck:\n";

/// Running brokers. They end when this is dropped, or with the process.
#[derive(Debug)]
pub struct Cluster {
    process: Child,
    ready: Value,
}

/// The choices for a cluster.
#[derive(Clone, Debug)]
pub struct ClusterBuilder {
    flags: Vec<String>,
}

impl ClusterBuilder {
    /// Creates a topic at the start.
    pub fn topic(mut self, name: &str, partitions: u32) -> ClusterBuilder {
        self.flags.push(format!("--topic={name}:{partitions}"));
        self
    }

    /// Sets a config of all brokers.
    pub fn config(mut self, name: &str, value: &str) -> ClusterBuilder {
        self.flags.push(format!("--set={name}={value}"));
        self
    }

    /// Starts the cluster, and returns once a produce would succeed.
    pub fn start(self) -> io::Result<Cluster> {
        let mut command = Command::new(BINARY);
        command
            .args(["dev", "--ephemeral", "--listen=127.0.0.1:0", "--format=json"])
            .args(self.flags);
        let mut process =
            command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;

        let mut line = String::new();
        BufReader::new(process.stdout.take().expect("it is piped")).read_line(&mut line)?;
        if line.is_empty() {
            let log = String::from_utf8_lossy(&process.wait_with_output()?.stderr).into_owned();
            return Err(io::Error::other(format!("the cluster does not start:\n{log}")));
        }

        Ok(Cluster { process, ready: serde_json::from_str(&line)? })
    }
}

impl Cluster {
    /// Begins the choices for a cluster of so many brokers.
    pub fn with_brokers(count: u16) -> ClusterBuilder {
        ClusterBuilder { flags: vec![format!("--nodes={count}")] }
    }

    /// Returns the value for `bootstrap.servers`.
    pub fn bootstrap(&self) -> &str {
        self.field("bootstrap")
    }

    /// Returns the URL of the schema registry.
    pub fn schema_registry(&self) -> &str {
        self.field("schema_registry")
    }

    /// Causes a fault. Returns what was done, once it is in effect.
    pub fn fault(&self, fault: Fault<'_>) -> io::Result<String> {
        self.run(Command::new(BINARY).args(["dev", "fault"]).args(fault.words()))
    }

    /// Returns the end of the brokers' log, and the faults.
    pub fn report(&self) -> io::Result<String> {
        self.run(Command::new(BINARY).args(["dev", "fault", "report"]))
    }

    /// Runs `quipu audit` with flags such as `--id-key`. Fails if it finds something.
    pub fn audit(&self, topic: &str, flags: &[&str]) -> io::Result<String> {
        self.run(
            Command::new(BINARY)
                .args(["audit", "--topic", topic, "--bootstrap", self.bootstrap()])
                .args(flags),
        )
    }

    fn run(&self, command: &mut Command) -> io::Result<String> {
        command.env("QUIPU_FAULTS_URL", self.field("faults_url"));
        command.env("QUIPU_FAULTS_TOKEN", self.field("faults_token"));

        let output = command.output()?;
        if output.status.success() {
            warn(&String::from_utf8_lossy(&output.stderr));
        }

        let text =
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).trim_end().to_owned();
        if output.status.success() { Ok(text) } else { Err(io::Error::other(text)) }
    }

    fn field(&self, name: &str) -> &str {
        self.ready[name].as_str().unwrap_or_default()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let report = self.report().unwrap_or_else(|why| why.to_string());
        if std::thread::panicking() {
            eprintln!("{report}");
        } else if let Some((_, faults)) = report.rsplit_once(NEVER_STRUCK) {
            for fault in faults.lines() {
                warn(&format!("warning: a fault has never struck: {}\n", fault.trim()));
            }
        }

        let _ = kill_process(Pid::from_child(&self.process), Signal::TERM);
        let _ = self.process.wait();
    }
}

/// The test harness would hide what `eprintln!` prints for a test that passes.
fn warn(text: &str) {
    let _ = io::stderr().write_all(text.as_bytes());
}
