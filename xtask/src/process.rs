//! Runs one command: shows its output line by line, counts the tests that it reports, and kills it
//! at its time limit.

use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

/// The sum of the tests that test runners have reported.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tally {
    /// Tests that passed.
    pub(crate) passed: usize,
    /// Tests that failed.
    pub(crate) failed: usize,
    /// Tests that were ignored or skipped.
    pub(crate) skipped: usize,
}

impl Tally {
    /// Adds another tally.
    pub(crate) fn add(&mut self, other: Tally) {
        self.passed += other.passed;
        self.failed += other.failed;
        self.skipped += other.skipped;
    }

    /// Parses the last line of a test runner: `test result: ..` from libtest, or `checks: ..` from
    /// our own scripts.
    fn read(line: &str) -> Option<Tally> {
        // Even a quiet Maven resets the terminal's colours, and does not end that line.
        let line = line.trim_start_matches("\x1b[0m");
        let counts =
            line.strip_prefix("test result: ").or_else(|| line.strip_prefix("checks: "))?;
        let number = |word: &str| {
            let mut words =
                counts.split([' ', ';', ',', '.']).filter(|part| !part.is_empty()).peekable();
            while let Some(part) = words.next() {
                if words.peek() == Some(&word) {
                    return part.parse().unwrap_or(0);
                }
            }
            0
        };
        let skipped = number("ignored") + number("skipped");
        Some(Tally { passed: number("passed"), failed: number("failed"), skipped })
    }
}

/// Returns the root of the repository.
pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("xtask lies in the root").to_path_buf()
}

/// Returns a cargo command that runs in the root. It uses the developer's cargo.
pub(crate) fn cargo(args: &[&str]) -> Command {
    command(&std::env::var("CARGO").unwrap_or_else(|_| "cargo".into()), args)
}

/// Returns a command that runs in the root, with an empty standard input.
pub(crate) fn command(program: &str, args: &[&str]) -> Command {
    let mut command = Command::new(program);
    command.args(args).current_dir(root()).stdin(Stdio::null());
    // The variables that cargo sets for xtask must not affect the builds that xtask starts.
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    for name in
        names.filter(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_"))
    {
        command.env_remove(name);
    }
    command
}

/// Returns the CPU time of this process, and of all descendants that were waited for.
pub(crate) fn cpu_time() -> Duration {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let after_name = stat.rsplit(')').next().unwrap_or_default();

    // The fields utime, stime, cutime and cstime count hundredths of a second.
    let fields = after_name.split_whitespace().skip(11).take(4);
    let ticks: u64 = fields.filter_map(|field| field.parse::<u64>().ok()).sum();
    Duration::from_millis(10 * ticks)
}

/// How a command ended.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    /// With status 0.
    Succeeded,
    /// It did not start, or ended with another status; the text says which.
    Failed(String),
    /// It was still running at its limit and was killed.
    Stopped,
}

/// Runs a command until it ends or reaches its time limit. The error says how it ended.
pub(crate) fn run(command: Command, limit: Duration) -> (Tally, Result<(), String>) {
    let name = name_of(&command);
    let (tally, ending) = follow(command, limit, |_| Duration::ZERO);
    let result = match ending {
        Ending::Succeeded => Ok(()),
        Ending::Failed(why) => Err(why),
        Ending::Stopped => {
            Err(format!("{name} was still running after {} s and was ended", limit.as_secs()))
        }
    };
    (tally, result)
}

/// Runs a command of tests, and fails also if its filter has selected none.
pub(crate) fn run_tests(command: Command, limit: Duration) -> Result<(), String> {
    let (tally, result) = run(command, limit);
    result?;

    if tally.passed == 0 { Err("no test has run".into()) } else { Ok(()) }
}

/// Runs a command until it ends or reaches its time limit. `heard` gets each line of output, and
/// returns by how much the line extends the limit.
pub(crate) fn follow(
    mut command: Command,
    limit: Duration,
    mut heard: impl FnMut(&str) -> Duration,
) -> (Tally, Ending) {
    let name = name_of(&command);
    let mut child = match command.stdout(Stdio::piped()).process_group(0).spawn() {
        Ok(child) => child,
        Err(error) => {
            return (Tally::default(), Ending::Failed(format!("cannot start {name}: {error}")));
        }
    };
    let (more, extensions) = mpsc::channel();
    let group = child.id();
    let watch = std::thread::spawn(move || kill_at_limit(group, limit, &extensions));
    let mut tally = Tally::default();
    let output = child.stdout.take().expect("standard output is piped");
    for line in BufReader::new(output).split(b'\n').map_while(Result::ok) {
        let line = String::from_utf8_lossy(&line);
        println!("{line}");
        tally.add(Tally::read(&line).unwrap_or_default());
        let longer = heard(&line);
        if !longer.is_zero() {
            // This fails only if the command has already been killed at its limit.
            let _ = more.send(longer);
        }
    }
    let status = child.wait();
    drop(more);
    let late = watch.join().expect("the watch does not panic");
    let ending = match status {
        _ if late => Ending::Stopped,
        Ok(status) if status.success() => Ending::Succeeded,
        Ok(status) => Ending::Failed(format!("{name} ended with {status}")),
        Err(error) => Ending::Failed(format!("cannot wait for {name}: {error}")),
    };
    (tally, ending)
}

/// Kills the process group at its time limit and returns true. Returns false if the command ended
/// before.
fn kill_at_limit(group: u32, limit: Duration, extensions: &mpsc::Receiver<Duration>) -> bool {
    let mut until = Instant::now() + limit;
    loop {
        match extensions.recv_timeout(until.saturating_duration_since(Instant::now())) {
            Ok(longer) => until += longer,
            Err(mpsc::RecvTimeoutError::Disconnected) => return false,
            Err(mpsc::RecvTimeoutError::Timeout) => {
                // Kill the whole group, so that servers and clients that a script started end with
                // it. The shell does that, because a minimal system has no program `kill`.
                let kill = format!("kill -s KILL -- -{group}");
                let _ = Command::new("sh").args(["-c", &kill]).status();
                return true;
            }
        }
    }
}

/// Runs a command and returns its standard output. Fails if the command fails.
pub(crate) fn output(mut command: Command) -> Result<String, String> {
    let name = name_of(&command);
    let out = command
        .stderr(Stdio::inherit())
        .output()
        .map_err(|error| format!("cannot start {name}: {error}"))?;
    if !out.status.success() {
        return Err(format!("{name} ended with {}", out.status));
    }
    String::from_utf8(out.stdout)
        .map_err(|error| format!("{name} printed bytes that are not text: {error}"))
}

fn name_of(command: &Command) -> String {
    let program = Path::new(command.get_program());
    program.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

/// Returns whether `program` can be run on this machine.
pub(crate) fn exists(program: &str, args: &[&str]) -> bool {
    let quiet = command(program, args).stdout(Stdio::null()).stderr(Stdio::null()).status();
    quiet.is_ok_and(|status| status.success())
}

/// Returns whether this run is in CI, where no test may be skipped.
pub(crate) fn in_ci() -> bool {
    std::env::var("CI").is_ok_and(|value| !value.is_empty() && value != "false" && value != "0")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_of_test_runners_are_counted() {
        let libtest = "test result: ok. 12 passed; 0 failed; 3 ignored; 0 measured; 0 filtered \
                       out; finished in 0.1s";
        assert_eq!(Tally::read(libtest), Some(Tally { passed: 12, failed: 0, skipped: 3 }));
        let ours = "checks: 7 passed, 2 failed, 1 skipped";
        assert_eq!(Tally::read(ours), Some(Tally { passed: 7, failed: 2, skipped: 1 }));
        assert_eq!(Tally::read(&format!("\x1b[0m\x1b[0m{ours}")), Tally::read(ours));
        assert_eq!(Tally::read("running 7 tests"), None);
    }

    #[test]
    fn hanging_command_is_ended_with_its_children() {
        let started = std::time::Instant::now();
        let hangs = command("sh", &["-c", "sleep 30 & sleep 30"]);
        let (_, result) = run(hangs, Duration::from_millis(200));
        assert!(result.is_err_and(|error| error.contains("still running")));
        assert!(started.elapsed() < Duration::from_secs(20));
    }

    #[test]
    fn failed_command_is_reported() {
        assert!(run(command("false", &[]), Duration::from_secs(5)).1.is_err());
        assert!(run(command("no-such-program", &[]), Duration::from_secs(5)).1.is_err());
    }

    #[test]
    fn output_line_can_extend_the_limit() {
        let slow = || command("sh", &["-c", "echo found; sleep 1"]);
        let longer = |line: &str| Duration::from_secs(if line == "found" { 20 } else { 0 });
        assert_eq!(follow(slow(), Duration::from_millis(300), longer).1, Ending::Succeeded);
        assert_eq!(
            follow(slow(), Duration::from_millis(300), |_| Duration::ZERO).1,
            Ending::Stopped
        );
    }

    #[test]
    fn cpu_time_includes_children() {
        let before = cpu_time();
        command("sh", &["-c", "ulimit -t 1; while :; do :; done"]).status().unwrap();

        assert!(cpu_time() - before > Duration::from_millis(500));
    }
}
