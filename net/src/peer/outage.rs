//! Decides what to log about a link that is down: the reason once, and after that only new reasons.

use std::fmt;
use std::time::Duration;

use quipu_core::time::Instant;

/// An outage shorter than this is not logged. Brokers that start together wait for one another, and
/// reconnect when they learn their cluster id.
const PATIENCE: Duration = Duration::from_secs(1);
/// The most refusals logged in one outage.
const REFUSALS: usize = 4;

/// The reason why a link is down.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Down {
    /// The other broker cannot be reached, or the connection was lost.
    Lost(String),
    /// The other side refuses the connection, or is not the broker that was expected.
    Refused(String),
}

impl fmt::Display for Down {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Down::Lost(why) => f.write_str(why),
            Down::Refused(why) => write!(f, "refused: {why}"),
        }
    }
}

/// What has been logged since the link was last up for long enough.
#[derive(Debug, Default)]
pub(super) struct Outage {
    /// The time when the outage began.
    since: Option<Instant>,
    lost: bool,
    refusals: Vec<String>,
    /// Whether it was logged that the link is up again.
    rise: bool,
}

impl Outage {
    /// Returns whether this reason must be logged. A lost connection is logged once per outage, and
    /// only if the outage lasts. A refusal is logged at any time if it is new, because an operator
    /// has to act on it.
    pub(super) fn is_news(&mut self, down: &Down, now: Instant) -> bool {
        let since = *self.since.get_or_insert(now);
        match down {
            Down::Lost(_) => {
                let is_first =
                    !self.lost && self.refusals.is_empty() && now.since(since) >= PATIENCE;
                self.lost |= is_first;
                is_first
            }
            Down::Refused(why) => {
                let is_new = self.refusals.len() < REFUSALS && !self.refusals.contains(why);
                if is_new {
                    self.refusals.push(why.clone());
                }
                is_new
            }
        }
    }

    /// Returns whether it must be logged that the link is up again: once, and only if its outage
    /// was logged.
    pub(super) fn rises(&mut self) -> bool {
        let was_told = self.lost || !self.refusals.is_empty();
        was_told && !std::mem::replace(&mut self.rise, true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lost(why: &str) -> Down {
        Down::Lost(why.to_owned())
    }

    fn at(ms: u64) -> Instant {
        Instant(ms * 1000)
    }

    fn refused(why: &str) -> Down {
        Down::Refused(why.to_owned())
    }

    #[test]
    fn outage_is_reported_once_at_its_start_and_end() {
        let mut outage = Outage::default();
        assert!(!outage.is_news(&lost("closed"), at(5_000)));
        assert!(outage.is_news(&lost("nobody listens"), at(6_000)));
        assert!(!outage.is_news(&lost("closed"), at(8_000)));
        assert!(outage.rises());
        assert!(
            !outage.is_news(&lost("closed"), at(9_000)),
            "it was not up for long: the same outage"
        );
        assert!(!outage.rises());
    }

    #[test]
    fn short_outage_is_not_reported() {
        let mut outage = Outage::default();
        assert!(!outage.is_news(&lost("nobody listens"), at(5_000)));
        assert!(!outage.is_news(&lost("nobody listens"), at(5_999)));
        assert!(!outage.rises());
    }

    #[test]
    fn each_reason_of_refusal_is_reported_once() {
        let mut outage = Outage::default();
        assert!(!outage.is_news(&lost("nobody listens"), at(0)));
        assert!(outage.is_news(&lost("nobody listens"), at(1_000)));
        assert!(outage.is_news(&refused("another cluster"), at(1_001)));
        assert!(!outage.is_news(&refused("another cluster"), at(1_002)));
        assert!(!outage.is_news(&lost("nobody listens"), at(5_000)));
        assert!(outage.is_news(&refused("another version"), at(5_001)));
        let told = (0..100).filter(|n| outage.is_news(&refused(&n.to_string()), at(6_000))).count();
        assert_eq!(told, REFUSALS - 2);
        assert!(outage.rises());
    }
}
