//! A `quipu` process that a test can start, kill, pause and stop. Its output goes to files, across
//! all starts, so it never waits for a reader.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

/// The timeout of each wait.
const PATIENCE: Duration = Duration::from_secs(60);

/// A process that may be running or not. Dropping it kills the process.
#[derive(Debug)]
pub struct Process {
    command: Command,
    child: Option<Child>,
    stdout: PathBuf,
    stderr: PathBuf,
    /// The bytes of the log that `read_until` has passed.
    read_bytes: usize,
    /// The directory of the output, unless the test has named a file.
    directory: Option<TempDir>,
}

impl Process {
    /// Creates a process that is not running yet. It will append all its output to `log`.
    pub fn new(command: Command, log: PathBuf) -> Process {
        let stdout = log.clone();

        Process { command, child: None, stdout, stderr: log, read_bytes: 0, directory: None }
    }

    /// Starts a process with one temporary file for its banner and one for its log.
    pub fn start(command: Command) -> Process {
        let directory = tempfile::tempdir().expect("a temporary directory can be created");
        let mut process = Process::new(command, directory.path().join("log"));
        process.stdout = directory.path().join("banner");
        process.directory = Some(directory);

        process.spawn();
        process
    }

    /// Starts a broker as [`Process::start`] does, and waits until it has printed its banner.
    pub fn ready(command: Command) -> Process {
        let mut process = Process::start(command);

        process.wait_until("the banner", |process| process.banner_line("durability").is_some());
        process
    }

    /// Starts the process, for the first time or again, and does not wait for it.
    pub fn spawn(&mut self) {
        assert!(self.child.is_none(), "the server runs already");

        let open = |path: &Path| {
            File::options().create(true).append(true).open(path).expect("the log can be opened")
        };
        let child = self.command.stdout(open(&self.stdout)).stderr(open(&self.stderr)).spawn();

        self.child = Some(child.unwrap_or_else(|error| panic!("{:?}: {error}", self.command)));
    }

    /// Waits until `holds` is true. Panics if the process ends before, or if it takes too long.
    pub fn wait_until(&mut self, what: &str, mut holds: impl FnMut(&mut Process) -> bool) {
        let started = Instant::now();

        loop {
            // In this order, `holds` sees the last output of a process that has ended.
            let ended = self.ended();
            if holds(self) {
                return;
            }

            if let Some(status) = ended {
                panic!("the server ended with {status} before {what}:\n{}", self.last_lines(40));
            }
            let waited = started.elapsed();
            assert!(waited < PATIENCE, "waited {waited:?} for {what}:\n{}", self.last_lines(40));
            std::thread::sleep(Duration::from_millis(5) + waited / 100);
        }
    }

    /// Reads further lines of the log until `find` returns a value for one.
    pub fn read_until<T>(&mut self, mut find: impl FnMut(&str) -> Option<T>) -> T {
        let mut found = None;

        self.wait_until("a line of the log", |process| {
            let log = process.log();
            found = whole_lines(&log[process.read_bytes..]).find_map(|line| {
                process.read_bytes += line.len();
                find(line.trim_end())
            });
            found.is_some()
        });
        found.expect("the wait has ended")
    }

    /// Returns the exit status if the process was started and has ended by itself.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.child.as_mut()?.try_wait().expect("a child can be asked")
    }

    /// Returns whether the process was started, and neither killed nor waited for since.
    pub fn is_started(&self) -> bool {
        self.child.is_some()
    }

    /// Returns the process id.
    pub fn id(&self) -> u32 {
        self.child.as_ref().expect("the server runs").id()
    }

    /// Returns the resident memory of the process, as the system counts it.
    pub fn resident_bytes(&self) -> u64 {
        let status = read(format!("/proc/{}/status", self.id()).as_ref());
        let line =
            status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("it has memory");

        line.trim().trim_end_matches(" kB").parse::<u64>().expect("a number") * 1024
    }

    /// Sends a signal and returns at once.
    pub fn signal(&self, signal: Signal) {
        let child = self.child.as_ref().expect("the server runs");
        kill_process(Pid::from_child(child), signal).expect("a child can be signalled");
    }

    /// Suspends the process (SIGSTOP). Its connections stay open.
    pub fn pause(&self) {
        self.signal(Signal::STOP);
    }

    /// Resumes the process (SIGCONT). It does not notice that it was suspended.
    pub fn resume(&self) {
        self.signal(Signal::CONT);
    }

    /// Requests a clean shutdown (SIGTERM) and returns at once.
    pub fn ask_to_stop(&self) {
        self.signal(Signal::TERM);
    }

    /// Waits for the end of a shutdown that was requested before. Panics if the process fails.
    pub fn wait_for_end(&mut self) {
        let status = self.wait();
        assert!(status.success(), "the server ended with {status}:\n{}", self.last_lines(40));
    }

    /// Sends a signal, and returns the [`Process::outcome`].
    pub fn stop(self, signal: Signal) -> (Option<i32>, String) {
        self.signal(signal);
        self.outcome()
    }

    /// Waits for the end of the process. Returns its exit code, and the part of its log that
    /// [`Process::read_until`] has not read.
    pub fn outcome(mut self) -> (Option<i32>, String) {
        let code = self.wait().code();

        (code, self.log().split_off(self.read_bytes))
    }

    fn wait(&mut self) -> ExitStatus {
        self.wait_until("its end", |process| process.ended().is_some());
        self.child.take().expect("the server ran").wait().expect("it has ended")
    }

    /// Kills the process with `kill -9`, so that it can neither flush nor close anything.
    pub fn kill(&mut self) {
        assert!(self.is_started(), "the server does not run");
        self.end();
    }

    /// Kills the process if it is running.
    pub fn end(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Returns the standard output so far.
    pub fn banner(&self) -> String {
        read(&self.stdout)
    }

    /// Returns the value of a line of the banner.
    pub fn banner_value(&self, name: &str) -> String {
        self.banner_line(name).unwrap_or_else(|| panic!("no {name} in\n{}", self.banner()))
    }

    fn banner_line(&self, name: &str) -> Option<String> {
        whole_lines(&self.banner()).find_map(|line| Some(line.strip_prefix(name)?.trim().into()))
    }

    /// Returns the log so far.
    pub fn log(&self) -> String {
        read(&self.stderr)
    }

    /// Returns the last `count` lines of the log.
    pub fn last_lines(&self, count: usize) -> String {
        let log = self.log();
        let lines: Vec<&str> = log.lines().collect();

        lines[lines.len().saturating_sub(count)..].join("\n")
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.end();
    }
}

/// Returns the text of a file. A process that has never started has no files, and so no text.
fn read(path: &Path) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
}

/// Returns the lines with their line feeds, without one that is still being written.
fn whole_lines(text: &str) -> impl Iterator<Item = &str> {
    text.split_inclusive('\n').filter(|line| line.ends_with('\n'))
}
