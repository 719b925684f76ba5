//! A line on the terminal that counts the records of a long command, and is erased at its end.

use std::io::{IsTerminal, stderr};
use std::time::{Duration, Instant};

use quipu_base::text::counted;

/// The time before the line is first shown, and between its updates.
const INTERVAL: Duration = Duration::from_secs(1);
/// Erases the line from the cursor on.
pub const ERASE: &str = "\x1b[K";

/// The line. It is shown only if standard error is a terminal.
pub(crate) struct ProgressLine {
    verb: &'static str,
    begun: Instant,
    due: Instant,
    is_shown: bool,
}

impl ProgressLine {
    /// Returns a line such as `wrote 7 records`, or `None` without a terminal.
    pub(crate) fn new(verb: &'static str) -> Option<ProgressLine> {
        let begun = Instant::now();
        let line = || ProgressLine { verb, begun, due: begun + INTERVAL, is_shown: false };
        stderr().is_terminal().then(line)
    }

    /// Shows the number of records so far, if an update is due.
    pub(crate) fn update(&mut self, records: u64) {
        let now = Instant::now();
        if now < self.due {
            return;
        }

        // The cursor returns to the start, so that a warning overwrites the line.
        let seconds = (now - self.begun).as_secs();
        eprint!("{ERASE}{} {} in {seconds} s\r", self.verb, counted(records, "record"));
        self.due = now + INTERVAL;
        self.is_shown = true;
    }
}

impl Drop for ProgressLine {
    fn drop(&mut self) {
        if self.is_shown {
            eprint!("{ERASE}");
        }
    }
}
