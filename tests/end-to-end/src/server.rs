//! A single server for one test, with its own port and data directory. The test can kill it and
//! start it again.

use std::net::TcpStream;
use std::process::Stdio;
use std::time::{Duration, Instant};

use quipu_launcher::addresses;
use quipu_launcher::process::Process;
use tempfile::TempDir;

use crate::directory;
use crate::process::quipu;

const OWN: &str = "this test needs a server of its own, not TESTS_BOOTSTRAP";

/// A running server. Dropping it kills the process and removes its directory.
#[derive(Debug)]
pub struct Server {
    bootstrap: String,
    /// `None` if the tests use the server at `TESTS_BOOTSTRAP`.
    process: Option<Process>,
    _directory: TempDir,
}

impl Server {
    /// Starts a server with these `name=value` configs in addition to the defaults.
    ///
    /// If `TESTS_BOOTSTRAP=HOST:PORT` is set, the tests use the server that is running there, and
    /// `configs` are ignored. This way, the tests can also run against Apache Kafka.
    pub fn start(configs: &[&str]) -> Server {
        let directory = directory::create("quipu-test");
        if let Ok(bootstrap) = std::env::var("TESTS_BOOTSTRAP") {
            return Server { bootstrap, process: None, _directory: directory };
        }

        let address = addresses::free(1)[0];
        let own = [
            format!("listeners=PLAINTEXT://{address}"),
            format!("log.dirs={}/data", directory.path().display()),
        ];
        let sets = own.into_iter().chain(configs.iter().map(|config| (*config).to_string()));
        let sets = sets.flat_map(|set| ["--set".to_string(), set]);

        let mut command = quipu();
        command.arg("serve").args(sets).stdin(Stdio::null());
        let process = Some(Process::new(command, directory.path().join("server.log")));
        let mut server = Server { bootstrap: address.to_string(), process, _directory: directory };
        server.again();
        server
    }

    /// Returns the server's address for clients, as `HOST:PORT`.
    pub fn bootstrap(&self) -> &str {
        &self.bootstrap
    }

    /// Starts the server again, with the same port and data. Returns how long it took to accept
    /// connections.
    pub fn again(&mut self) -> Duration {
        let process = self.process.as_mut().expect(OWN);
        process.spawn();
        let started = Instant::now();

        process.wait_until("a connection", |_| TcpStream::connect(&self.bootstrap).is_ok());
        started.elapsed()
    }

    /// Kills the server with `kill -9`, so that it can neither flush nor close anything.
    pub fn kill(&mut self) {
        self.process.as_mut().expect(OWN).kill();
    }

    /// Returns the resident memory of the server, as the system counts it.
    pub fn resident_bytes(&self) -> u64 {
        self.process.as_ref().expect(OWN).resident_bytes()
    }

    /// Returns the last lines that the server printed.
    pub fn log(&self) -> String {
        self.process.as_ref().map(|process| process.last_lines(40)).unwrap_or_default()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("The server's last lines:\n{}", self.log());
        }
    }
}
