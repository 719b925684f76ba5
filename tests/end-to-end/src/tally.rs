//! Counts what the members of an exactly-once pipeline report, a line for each event.
//!
//! ```text
//! committed MEMBER P:FROM-TO,P:FROM-TO..    aborted MEMBER P:FROM-TO.. WHY    replaced MEMBER    fault WHY
//! ```
//!
//! `P:FROM-TO` are offsets of the input. They show which transactions had a record.

use std::fmt;

/// The events that a pipeline has reported.
#[derive(Debug, Default)]
pub struct Tally {
    committed: usize,
    aborted: usize,
    replaced: usize,
    /// The lines that report a fault or cannot be parsed.
    pub faults: Vec<String>,
}

impl Tally {
    /// Processes one line.
    pub fn take(&mut self, line: &str) {
        let words: Vec<&str> = line.split(' ').collect();
        match words[..] {
            ["committed", _, _] => self.committed += 1,
            ["aborted", _, _, _, ..] => self.aborted += 1,
            ["replaced", _] => self.replaced += 1,
            _ => self.faults.push(line.to_string()),
        }
    }

    /// Returns whether a transaction was committed.
    pub fn begun(&self) -> bool {
        self.committed > 0
    }

    /// Returns whether the pipeline has done everything that the test is about.
    pub fn is_complete(&self) -> bool {
        self.committed > 0 && self.aborted > 0 && self.replaced > 0
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Tally { committed, aborted, replaced, .. } = self;
        write!(
            out,
            "{committed} transactions committed and {aborted} aborted, {replaced} members replaced"
        )
    }
}

#[test]
fn events_are_counted_and_other_lines_are_faults() {
    let mut tally = Tally::default();
    let events = [
        "committed 0.1 0:0-6,1:0-0",
        "committed 1.1 2:0-1",
        "aborted 0.1 0:7-9 on purpose",
        "replaced 0.1",
    ];
    events.iter().for_each(|line| tally.take(line));
    assert!(tally.is_complete() && tally.faults.is_empty());
    assert_eq!(tally.to_string(), "2 transactions committed and 1 aborted, 1 members replaced");
    let faults = ["fault it hangs", "committed 0.1", "replaced", ""];
    faults.iter().for_each(|line| tally.take(line));
    assert_eq!(tally.faults, faults);
}
