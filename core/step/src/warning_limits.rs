//! Rate limiting of warnings: the same line is logged a few times in a row, and then only once in a
//! while.
//!
//! Otherwise a client that keeps writing to a full disk would fill the broker's log, which may be
//! on the same disk.

use std::collections::BTreeMap;
use std::time::Duration;

use quipu_protocol::time::Instant;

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
pub(crate) struct WarningLimits {
    since: Instant,
    counted: BTreeMap<String, usize>,
}

impl WarningLimits {
    /// Counts a warning, and returns whether it may be logged.
    pub(crate) fn allows(&mut self, now: Instant, line: &str) -> bool {
        if now.since(self.since) >= WHILE {
            *self = WarningLimits { since: now, ..WarningLimits::default() };
        }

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_line_is_limited_and_other_lines_are_not() {
        let mut limits = WarningLimits::default();
        let mut allows = |second: u64, line: &str| limits.allows(Instant(second * 1_000_000), line);

        let logged: Vec<u64> = (0..20).filter(|second| allows(*second, "a")).collect();
        assert_eq!(logged, [0, 1, 2, 3, 4, 10, 11, 12, 13, 14]);
        assert!(allows(19, "b"));
    }

    #[test]
    fn many_repeated_lines_are_limited_in_bounded_memory() {
        let mut limits = WarningLimits::default();

        let logged = (0..20_000).filter(|at| limits.allows(Instant(0), &(at % 1000).to_string()));
        assert_eq!(logged.count(), 1000 * IN_A_ROW);

        let logged = (0..20_000).filter(|at| limits.allows(Instant(1), &at.to_string()));
        assert_eq!((logged.count(), limits.counted.len()), (19_000, COUNTED));
    }
}
