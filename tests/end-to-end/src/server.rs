//! A single server for one test, with its own port and data directory. The test can kill it and
//! start it again.

use std::time::Duration;

use tempfile::TempDir;

use crate::addresses;
use crate::directory;
use crate::process::Process;

/// A running server. Dropping it kills the process and removes its directory.
#[derive(Debug)]
pub struct Server {
    bootstrap: String,
    process: Process,
    _directory: TempDir,
}

impl Server {
    /// Starts a server with these `name=value` configs in addition to the defaults.
    ///
    /// If `TESTS_BOOTSTRAP=HOST:PORT` is set, the tests use the server that is running there, and
    /// `configs` are ignored. This way, the tests can also run against Apache Kafka.
    pub fn start(configs: &[&str]) -> Server {
        let directory = directory::create("quipu-test");
        let address = addresses::free(1)[0];
        let own = [
            format!("listeners=PLAINTEXT://{address}"),
            format!("log.dirs={}/data", directory.path().display()),
        ];
        let sets = own.into_iter().chain(configs.iter().map(|config| (*config).to_string()));
        let sets = sets.flat_map(|set| ["--set".to_string(), set]);
        let arguments = std::iter::once("serve".to_string()).chain(sets).collect();
        let process = Process::new(address, arguments, directory.path().join("server.log"));
        if let Ok(bootstrap) = std::env::var("TESTS_BOOTSTRAP") {
            return Server { bootstrap, process, _directory: directory };
        }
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
        self.process.start()
    }

    /// Kills the server with `kill -9`, so that it can neither flush nor close anything.
    pub fn kill(&mut self) {
        self.process.kill();
    }

    /// Returns the resident memory of the server, as the system counts it.
    pub fn resident_bytes(&self) -> u64 {
        self.process.resident_bytes()
    }

    /// Returns the last lines that the server printed.
    pub fn log(&self) -> String {
        self.process.last_lines(40)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.process.end();
        if std::thread::panicking() {
            eprintln!("The server's last lines:\n{}", self.log());
        }
    }
}
