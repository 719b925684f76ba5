//! One broker of `quipu dev` as a process. It stops when its standard input is closed.

use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitStatus, Stdio};

use quipu_cli::settings::kafka_environment::PREFIX;
use rustix::process::{Pid, Signal, kill_process};
use tokio::sync::mpsc::Sender;

use super::error::DevError;
use super::layout::Member;
use super::terminal::Stream;

/// The most bytes that are shown as one line. The rest becomes another line.
const LONGEST_LINE: u64 = 64 * 1024;

/// An event of a broker process.
#[derive(Debug)]
pub(super) enum Event {
    /// The broker has written a line.
    Line {
        /// The id of the broker.
        id: u16,
        /// Where the line was written.
        stream: Stream,
        /// The line, without its line ending.
        line: String,
    },
    /// The broker has closed standard output or standard error.
    Closed {
        /// The id of the broker.
        id: u16,
    },
}

/// A broker process.
pub(super) struct Broker {
    child: Child,
    /// The number of its outputs that are still open.
    open: u8,
    /// The command that starts this broker alone.
    pub(super) command: String,
}

impl Broker {
    /// Starts a broker. It stops when this process ends, for whatever reason.
    pub(super) fn start(
        member: &Member,
        more: &[&str],
        sender: &Sender<Event>,
    ) -> Result<Broker, DevError> {
        let failed = |cause: io::Error| DevError::Spawn { broker: member.id, cause };
        let mut command = Command::new(std::env::current_exe().map_err(failed)?);
        command.args(&member.arguments).args(more).args(["--log-format", "text", "--stop-at-eof"]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());

        // Kafka's variables describe one broker, not each of these. The others are this process's.
        let prefixes = [PREFIX, "QUIPU_CONSOLE", "QUIPU_SCHEMA_REGISTRY"];
        let is_foreign = |name: &str| prefixes.iter().any(|prefix| name.starts_with(prefix));
        for (name, _) in std::env::vars_os().filter(|(name, _)| is_foreign(&name.to_string_lossy()))
        {
            command.env_remove(name);
        }

        // Ctrl-C on the terminal reaches only this process, which then stops the brokers.
        command.process_group(member.process_group);
        let mut child = command.spawn().map_err(failed)?;
        let stdout = child.stdout.take();
        let stderr = child.stderr.take();
        let id = member.id;

        listen(id, Stream::Output, stdout.expect("it is piped"), sender.clone());
        listen(id, Stream::Error, stderr.expect("it is piped"), sender.clone());
        Ok(Broker { child, open: 2, command: member.command() })
    }

    /// Asks the broker to stop cleanly.
    pub(super) fn stop(&mut self) {
        self.child.stdin = None;
        self.resume();
    }

    /// Freezes the broker.
    pub(super) fn pause(&mut self) {
        self.signal(Signal::STOP);
    }

    pub(super) fn resume(&mut self) {
        self.signal(Signal::CONT);
    }

    /// Does nothing if the broker has ended. Its id is not reused before it is waited for.
    fn signal(&self, signal: Signal) {
        let _ = kill_process(Pid::from_child(&self.child), signal);
    }

    /// Kills the broker. Does nothing if it has already ended.
    pub(super) fn kill(&mut self) {
        let _ = self.child.kill();
    }

    /// Notes that one of the outputs was closed. After the last one, returns the exit status of the
    /// broker.
    pub(super) fn closed(&mut self) -> Option<io::Result<ExitStatus>> {
        self.open -= 1;
        (self.open == 0).then(|| self.child.wait())
    }
}

/// Starts a thread that passes on each line until the output is closed.
fn listen(id: u16, stream: Stream, output: impl Read + Send + 'static, sender: Sender<Event>) {
    std::thread::spawn(move || {
        let mut output = BufReader::new(output);
        let mut line = Vec::new();
        while matches!(output.by_ref().take(LONGEST_LINE).read_until(b'\n', &mut line), Ok(1..)) {
            let text = String::from_utf8_lossy(&line).trim_end_matches(['\n', '\r']).to_string();
            line.clear();
            if sender.blocking_send(Event::Line { id, stream, line: text }).is_err() {
                return;
            }
        }

        let _ = sender.blocking_send(Event::Closed { id });
    });
}
