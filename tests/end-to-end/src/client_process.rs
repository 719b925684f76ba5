//! A client in a process of its own that reports its events as lines, and the directory that keeps
//! these lines.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tempfile::TempDir;

use crate::directory;
use crate::kafka::now_ms;

/// The timeout for a client to finish its work and to leave its group.
const END: Duration = Duration::from_secs(300);

/// A directory for what clients report and log. Dropping it removes it, unless the test fails.
#[derive(Debug)]
pub struct Logs(TempDir);

impl Logs {
    /// Creates the directory.
    pub fn create(name: &str) -> Logs {
        Logs(directory::create(name))
    }

    /// Creates a file.
    pub fn file(&self, name: &str) -> File {
        File::create(self.0.path().join(name)).expect("a file can be made")
    }
}

impl Drop for Logs {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.disable_cleanup(true);
            eprintln!("\nWhat the clients logged is kept in {}", self.0.path().display());
        }
    }
}

/// Appends a line with the time of day (UTC), as the brokers' logs have it. One write, because
/// threads share files.
pub fn note(mut file: &File, line: &str) {
    let ms = now_ms() % 86_400_000;
    let hours = ms / 3_600_000;
    let minutes = ms / 60_000 % 60;
    let seconds = ms / 1_000 % 60;
    let line = format!("{hours:02}:{minutes:02}:{seconds:02}.{:03} {line}\n", ms % 1_000);
    file.write_all(line.as_bytes()).expect("the lines can be kept");
}

/// A client. Dropping it kills the process.
#[derive(Debug)]
pub struct ClientProcess {
    name: String,
    child: Child,
    watch: Option<JoinHandle<()>>,
    errors: PathBuf,
}

impl ClientProcess {
    /// Starts the command, and passes each line that it prints to `take`.
    pub fn start(
        name: &str,
        words: &[&str],
        logs: &Logs,
        mut take: impl FnMut(&str) + Send + 'static,
    ) -> ClientProcess {
        let log = format!("{name}.log");
        let lines = logs.file(&format!("{name}.lines"));
        let mut command = Command::new(words[0]);
        command
            .args(&words[1..])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(logs.file(&log));
        let mut child = command.spawn().unwrap_or_else(|error| panic!("{}: {error}", words[0]));
        let output = child.stdout.take().expect("its output is a pipe");
        let watch = std::thread::spawn(move || {
            for line in BufReader::new(output).lines() {
                let line = line.expect("a client writes text");
                note(&lines, &line);
                take(&line);
            }
        });
        ClientProcess {
            name: name.to_string(),
            child,
            watch: Some(watch),
            errors: logs.0.path().join(log),
        }
    }

    /// Returns the file with what the client logged.
    pub fn errors(&self) -> &Path {
        &self.errors
    }

    /// Panics if the client has ended by itself.
    pub fn runs(&mut self) {
        let ended = self.child.try_wait().expect("a child can be asked");
        if let Some(status) = ended {
            panic!(
                "{} has ended by itself: {status}; it logged {}",
                self.name,
                self.errors.display()
            );
        }
    }

    /// Writes a line to the client's standard input.
    pub fn say(&mut self, line: &str) {
        let input = self.child.stdin.as_mut().expect("it was not asked to end");
        writeln!(input, "{line}")
            .unwrap_or_else(|error| panic!("{} does not listen: {error}", self.name));
    }

    /// Closes the client's standard input, which asks it to end.
    pub fn ask_to_end(&mut self) {
        drop(self.child.stdin.take());
    }

    /// Waits until the client has ended and all its lines are processed.
    pub fn ended(&mut self) -> ExitStatus {
        let asked = Instant::now();
        let status = loop {
            if let Some(status) = self.child.try_wait().expect("a child can be asked") {
                break status;
            }
            assert!(asked.elapsed() < END, "{} runs {END:?} after it was asked to end", self.name);
            std::thread::sleep(Duration::from_millis(20));
        };
        self.watch.take().expect("it is watched").join().expect("the watch ends well");
        status
    }
}

impl Drop for ClientProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
