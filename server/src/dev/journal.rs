//! The log and the faults of a cluster for tests: they go to standard error, and the newest are kept
//! for the report of a failed test.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

use jiff::Timestamp;

use super::terminal::{Stream, say};

const KEPT_LINES: usize = 200;
const KEPT_FAULTS: usize = 1_000;
/// The most lines that wait for standard error. Beyond it, lines are dropped: a test that never
/// reads the pipe must not stop its brokers.
const WAITING_LINES: usize = 4_096;
/// How long the last lines may take.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(300);

pub(super) struct Journal {
    lines: RefCell<VecDeque<String>>,
    faults: RefCell<VecDeque<String>>,
    /// `None` ends the thread that prints.
    printer: SyncSender<Option<String>>,
    printer_ended: Receiver<()>,
}

impl Journal {
    pub(super) fn start() -> Journal {
        let (printer, waiting) = sync_channel::<Option<String>>(WAITING_LINES);
        let (alive, printer_ended) = sync_channel(0);

        std::thread::spawn(move || {
            waiting.iter().map_while(|line| line).for_each(|line| say(Stream::Error, &line));
            drop(alive);
        });
        Journal { lines: RefCell::default(), faults: RefCell::default(), printer, printer_ended }
    }

    pub(super) fn log(&self, line: &str) {
        keep(&self.lines, line, KEPT_LINES);
        let _ = self.printer.try_send(Some(line.to_owned()));
    }

    /// Notes that a fault was caused, or has struck a request.
    pub(super) fn fault(&self, text: &str) {
        let line = format!("{:.6} {text}", Timestamp::now());
        keep(&self.faults, &line, KEPT_FAULTS);
        self.log(&format!("fault | {line}"));
    }

    pub(super) fn faults(&self) -> Vec<String> {
        self.faults.borrow().iter().cloned().collect()
    }

    pub(super) fn lines(&self) -> Vec<String> {
        self.lines.borrow().iter().cloned().collect()
    }

    /// Prints the lines that wait, and no later ones.
    pub(super) fn close(&self) {
        let _ = self.printer.try_send(None);
        let _ = self.printer_ended.recv_timeout(FLUSH_TIMEOUT);
    }
}

fn keep(kept: &RefCell<VecDeque<String>>, line: &str, most: usize) {
    let mut kept = kept.borrow_mut();
    if kept.len() == most {
        kept.pop_front();
    }
    kept.push_back(line.to_owned());
}
