//! Rate limiting of warnings: the same line is logged a few times in a row, and then only once in a
//! while.
//!
//! Otherwise a client that keeps writing to a full disk would fill the broker's log, which may be
//! on the same disk.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::broker::interface::{Effect, Note};
use crate::time::Instant;

/// How often the same line may be logged within [`WHILE`]. More than one, since the same event may
/// happen twice.
const IN_A_ROW: usize = 5;
/// The period that [`IN_A_ROW`] applies to.
const WHILE: Duration = Duration::from_secs(10);
/// The most different lines that are counted; a full disk causes one for each partition. Lines
/// beyond this are not limited.
const COUNTED: usize = 10_000;

/// How often each warning was logged in the current period.
#[derive(Debug, Default)]
pub(super) struct Lines {
    since: Instant,
    counted: BTreeMap<String, usize>,
}

impl Lines {
    /// Drops warnings that were logged too often in this period from the effects that start at
    /// index `first`.
    pub(super) fn drop_repeated(&mut self, now: Instant, out: &mut Vec<Effect>, first: usize) {
        if !out[first..].iter().any(|effect| warning(effect).is_some()) {
            return;
        }
        if now.since(self.since) >= WHILE {
            *self = Lines { since: now, ..Lines::default() };
        }
        let mut at = 0;
        out.retain(|effect| {
            at += 1;
            warning(effect).filter(|_| at > first).is_none_or(|line| self.may_be_said(line))
        });
    }

    fn may_be_said(&mut self, line: &str) -> bool {
        if let Some(times) = self.counted.get_mut(line) {
            *times += 1;
            return *times <= IN_A_ROW;
        }
        if self.counted.len() < COUNTED {
            self.counted.insert(line.to_owned(), 1);
        }
        true
    }
}

fn warning(effect: &Effect) -> Option<&str> {
    match effect {
        Effect::Note(Note::Warn(line) | Note::LeaderLacksCommitted(line)) => Some(line),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warn(line: &str) -> Effect {
        Effect::Note(Note::Warn(line.into()))
    }

    #[test]
    fn repeated_line_is_limited_and_other_lines_are_not() {
        let mut lines = Lines::default();
        let mut out = vec![warn("of an earlier step")];
        let mut said_at = |second: u64, line: &str| {
            let first = out.len();
            out.push(warn(line));
            lines.drop_repeated(Instant(second * 1_000_000), &mut out, first);
            out.len() > first
        };
        let said: Vec<u64> = (0..20).filter(|second| said_at(*second, "a")).collect();
        assert_eq!(said, [0, 1, 2, 3, 4, 10, 11, 12, 13, 14]);
        assert!(said_at(19, "b"));
    }

    #[test]
    fn many_repeated_lines_are_limited_in_bounded_memory() {
        let mut lines = Lines::default();
        let mut out = (0..20_000).map(|at| warn(&(at % 1000).to_string())).collect();
        lines.drop_repeated(Instant(0), &mut out, 0);
        assert_eq!(out.len(), 1000 * IN_A_ROW);
        let mut out = (0..20_000).map(|at| warn(&at.to_string())).collect();
        lines.drop_repeated(Instant(1), &mut out, 0);
        assert_eq!((out.len(), lines.counted.len()), (19_000, COUNTED));
    }
}
