//! Requests to end the process: signals and, if wanted, the end of standard input.

use std::fs;
use std::io;
use std::process;
use std::time::Duration;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::oneshot;

/// How long a command that is process 1 gets to end by itself after a signal. `docker stop` waits
/// for ten seconds.
const COMMAND_GRACE: Duration = Duration::from_secs(5);

/// The sources of requests to end the process.
pub struct Signals {
    terminate: Signal,
    interrupt: Signal,
    /// `None` while the process ignores SIGHUP.
    hang_up: Option<Signal>,
    input_ended: Option<oneshot::Receiver<()>>,
    was_interrupted: bool,
}

/// A request to end the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopRequest {
    /// A clean stop, requested by the signal of that name. It has no effect if the process is
    /// already stopping.
    Graceful(&'static str),
    /// An immediate end: Ctrl-C was pressed a second time.
    Immediate,
}

/// The error of a process that cannot install its signal handlers.
#[derive(Debug, thiserror::Error)]
#[error("cannot listen for signals: {0}")]
pub struct SignalError(pub io::Error);

impl Signals {
    /// Starts to handle signals. From now on they do not end the process by themselves.
    pub fn listen() -> Result<Signals, SignalError> {
        let on = |kind| signal(kind).map_err(SignalError);
        Ok(Signals {
            terminate: on(SignalKind::terminate())?,
            interrupt: on(SignalKind::interrupt())?,
            hang_up: if is_hang_up_ignored() { None } else { Some(on(SignalKind::hangup())?) },
            input_ended: None,
            was_interrupted: false,
        })
    }

    /// Also treats the end of standard input as a request to stop, once.
    pub fn with_input(self) -> Signals {
        let (sender, receiver) = oneshot::channel();
        // The end of the process does not wait for this thread. It would wait for a read in the
        // runtime.
        std::thread::spawn(move || {
            let _ = io::copy(&mut io::stdin().lock(), &mut io::sink());
            let _ = sender.send(());
        });
        Signals { input_ended: Some(receiver), ..self }
    }

    /// Waits for the next signal. Returns what it requests.
    pub async fn next(&mut self) -> StopRequest {
        let input_ended = &mut self.input_ended;
        let ended = async {
            match input_ended {
                Some(receiver) => drop(receiver.await),
                None => std::future::pending().await,
            }
        };

        let hang_up = &mut self.hang_up;
        let hung_up = async {
            match hang_up {
                Some(signal) => drop(signal.recv().await),
                None => std::future::pending().await,
            }
        };

        tokio::select! {
            biased;
            _ = self.interrupt.recv() => {
                let is_second = std::mem::replace(&mut self.was_interrupted, true);
                if is_second { StopRequest::Immediate } else { StopRequest::Graceful("SIGINT") }
            }
            _ = self.terminate.recv() => StopRequest::Graceful("SIGTERM"),
            () = hung_up => StopRequest::Graceful("SIGHUP"),
            () = ended => {
                self.input_ended = None;
                StopRequest::Graceful("end of standard input")
            }
        }
    }

    /// Waits until Ctrl-C has been pressed twice in all. Other signals do not interrupt a clean
    /// stop.
    pub async fn end(&mut self) {
        while self.next().await != StopRequest::Immediate {}
    }
}

/// Makes SIGTERM and Ctrl-C end a command that is process 1, as in a container. Linux drops the
/// signals for which that process has no handler (pid_namespaces(7)).
pub fn end_as_process_1() {
    if process::id() != 1 {
        return;
    }

    let end = async {
        Signals::listen().ok()?.next().await;
        tokio::time::sleep(COMMAND_GRACE).await;
        Some(())
    };

    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();

        if runtime.is_ok_and(|runtime| runtime.block_on(end).is_some()) {
            process::exit(1);
        }
    });
}

/// Returns whether the process was started with SIGHUP ignored, as by `nohup`. Also returns true if
/// the system does not report it.
fn is_hang_up_ignored() -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    is_first_signal_in(status.lines().find_map(|line| line.strip_prefix("SigIgn:")))
}

/// Returns whether a set of signals, in hexadecimal digits, contains SIGHUP, which is signal 1.
fn is_first_signal_in(set: Option<&str>) -> bool {
    set.and_then(|set| u64::from_str_radix(set.trim(), 16).ok()).is_none_or(|set| set & 1 == 1)
}

#[cfg(test)]
mod tests {
    use rustix::process::{Signal, getpid, kill_process};

    use super::{Signals, StopRequest, is_first_signal_in};

    #[test]
    fn second_interrupt_ends_the_process_at_once() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let mut signals = Signals::listen().unwrap();
            let hang_up =
                signals.hang_up.is_some().then_some((Signal::HUP, StopRequest::Graceful("SIGHUP")));
            let cases = [
                (Signal::TERM, StopRequest::Graceful("SIGTERM")),
                (Signal::INT, StopRequest::Graceful("SIGINT")),
                (Signal::TERM, StopRequest::Graceful("SIGTERM")),
                (Signal::INT, StopRequest::Immediate),
            ];
            for (signal, request) in hang_up.into_iter().chain(cases) {
                kill_process(getpid(), signal).unwrap();
                assert_eq!(signals.next().await, request);
            }
        });
    }

    #[test]
    fn nohup_is_detected() {
        assert!(is_first_signal_in(Some("\t0000000000001001")));
        assert!(!is_first_signal_in(Some("\t0000000000001000")));
        assert!(is_first_signal_in(None));
    }
}
