//! A `quipu serve` process that a test can start, kill, pause and stop. Its output goes to one file
//! across all starts.

use std::fs::File;
use std::io::{BufReader, Read};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

/// The timeout for a start, until the process accepts connections, and for a clean shutdown.
const PATIENCE: Duration = Duration::from_secs(60);

/// A process that may be running or not. Dropping it kills the process.
#[derive(Debug)]
pub struct Process {
    address: SocketAddr,
    arguments: Vec<String>,
    /// Environment variables for the next start, in addition to those of the test.
    pub environment: Vec<(String, String)>,
    /// The binary for the next start. `None` is the binary under test.
    pub binary: Option<PathBuf>,
    log: PathBuf,
    child: Option<Child>,
}

impl Process {
    /// Creates a process that is not running yet. It will listen for clients at `address`, get
    /// `arguments` and write its output to `log`.
    pub fn new(address: SocketAddr, arguments: Vec<String>, log: PathBuf) -> Process {
        Process { address, arguments, environment: Vec::new(), binary: None, log, child: None }
    }

    /// Returns the address for clients.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the file that the output goes to.
    pub fn log(&self) -> &Path {
        &self.log
    }

    /// Starts the process and waits until it accepts connections. Returns how long that took.
    pub fn start(&mut self) -> Duration {
        // The first start may have to build the server.
        self.spawn();
        let started = Instant::now();

        while TcpStream::connect(self.address).is_err() {
            if let Some(status) = self.ended() {
                panic!("the server ended with {status}:\n{}", self.last_lines(40));
            }
            let late = started.elapsed() > PATIENCE;
            assert!(!late, "no connection after {PATIENCE:?}:\n{}", self.last_lines(40));
            std::thread::sleep(Duration::from_millis(5));
        }
        started.elapsed()
    }

    /// Starts the process and does not wait for it.
    pub fn spawn(&mut self) {
        assert!(self.child.is_none(), "the server runs already");
        let log = File::options()
            .create(true)
            .append(true)
            .open(&self.log)
            .expect("the log can be opened");
        let errors = log.try_clone().expect("the log's handle can be doubled");
        let binary = match &self.binary {
            Some(path) => path,
            None => binary(),
        };
        let mut command = Command::new(binary);
        command.args(&self.arguments).envs(self.environment.iter().cloned());
        let child = command.stdin(Stdio::null()).stdout(log).stderr(errors).spawn();
        self.child = Some(child.unwrap_or_else(|error| panic!("{}: {error}", binary.display())));
    }

    /// Returns the exit status if the process was started and has ended by itself.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.child.as_mut()?.try_wait().expect("a child can be asked")
    }

    /// Returns whether the process was started, and neither killed nor waited for since.
    pub fn is_started(&self) -> bool {
        self.child.is_some()
    }

    /// Returns the resident memory of the process, as the system counts it.
    pub fn resident_bytes(&self) -> u64 {
        let id = self.child.as_ref().expect("the server runs").id();
        let status = std::fs::read_to_string(format!("/proc/{id}/status"))
            .expect("Linux tells of processes");
        let line =
            status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("it has memory");
        line.trim().trim_end_matches(" kB").parse::<u64>().expect("a number") * 1024
    }

    /// Kills the process with `kill -9`, so that it can neither flush nor close anything.
    pub fn kill(&mut self) {
        let mut child = self.child.take().expect("the server runs");
        child.kill().expect("a child can be killed");
        child.wait().expect("a killed child ends");
    }

    /// Requests a clean shutdown (SIGTERM) and returns at once.
    pub fn ask_to_stop(&self) {
        self.signal(Signal::TERM);
    }

    /// Waits for the end of a shutdown that was requested before. Panics if the process fails or
    /// does not end in time.
    pub fn wait_for_end(&mut self) {
        let asked = Instant::now();
        let status = loop {
            match self.ended() {
                Some(status) => break status,
                None if asked.elapsed() > PATIENCE => {
                    panic!(
                        "the server was asked to stop {PATIENCE:?} ago:\n{}",
                        self.last_lines(40)
                    )
                }
                None => std::thread::sleep(Duration::from_millis(5)),
            }
        };
        assert!(
            status.success(),
            "asked to stop, it ended with {status}:\n{}",
            self.last_lines(40)
        );
        self.child = None;
    }

    /// Suspends the process (SIGSTOP). Its connections stay open.
    pub fn pause(&self) {
        self.signal(Signal::STOP);
    }

    /// Resumes the process (SIGCONT). It does not notice that it was suspended.
    pub fn resume(&self) {
        self.signal(Signal::CONT);
    }

    fn signal(&self, signal: Signal) {
        let child = self.child.as_ref().expect("the server runs");
        kill_process(Pid::from_child(child), signal).expect("a child can be signalled");
    }

    /// Returns the last `count` lines that the process printed.
    pub fn last_lines(&self, count: usize) -> String {
        let mut text = String::new();
        if let Ok(file) = File::open(&self.log) {
            // After an error, the part that could be read still helps to explain the failure.
            let _ = BufReader::new(file).read_to_string(&mut text);
        }
        let lines: Vec<&str> = text.lines().collect();
        lines[lines.len().saturating_sub(count)..].join("\n")
    }

    /// Kills the process if it is running, and ignores errors: the test is over, and this only
    /// cleans up.
    pub fn end(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.end();
    }
}

/// Returns the command of the binary under test, without arguments.
pub fn quipu() -> Command {
    Command::new(binary())
}

/// Returns the binary under test: `TESTS_SERVER`, or the one that [`build`] makes.
fn binary() -> &'static Path {
    static BINARY: OnceLock<PathBuf> = OnceLock::new();
    BINARY.get_or_init(|| match std::env::var_os("TESTS_SERVER") {
        Some(path) => PathBuf::from(path),
        None => build(),
    })
}

/// Builds the server, because `cargo test` does not build the binaries of other packages.
fn build() -> PathBuf {
    let cargo = std::env::var("CARGO").unwrap_or_else(|_| "cargo".into());
    let status = Command::new(cargo)
        .args(["build", "--quiet", "-p", "quipu"])
        .status()
        .expect("cargo starts");
    assert!(status.success(), "the server does not build");
    let test = std::env::current_exe().expect("a test knows where it lies");
    // target/debug/deps/test-0123 -> target/debug/quipu
    let profile = test.parent().and_then(Path::parent).expect("tests lie in target/PROFILE/deps");
    profile.join("quipu")
}
