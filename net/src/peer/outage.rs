//! Decides what to log about a link that is down: the reason once, and after that only new reasons.

use std::time::Duration;

use quipu_protocol::time::Instant;
use quipu_step::peer::refusal::Refusal;

use crate::peer::error::LinkError;

/// An outage shorter than this is not logged. Brokers that start together wait for one another, and
/// reconnect when they learn their cluster id.
const QUIET_PERIOD: Duration = Duration::from_secs(1);
/// The most refusals logged in one outage.
const REFUSALS: usize = 4;

/// The reason why a link is down.
#[derive(Debug, thiserror::Error)]
pub(super) enum Down {
    /// The other broker cannot be reached, or the connection was lost.
    #[error(transparent)]
    Lost(#[from] LinkError),
    /// The other side refuses the connection, or is not the broker that was expected.
    #[error("refused: {0}")]
    Refused(String),
    /// The other side refuses the connection in text, as releases up to 1.0.0 do.
    #[error("refused: {0}")]
    RefusedInText(String),
}

impl From<Refusal> for Down {
    fn from(why: Refusal) -> Down {
        Down::Refused(why.to_string())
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
    is_recovery_logged: bool,
}

impl Outage {
    /// Returns whether this reason must be logged. A lost connection is logged once per outage, and
    /// only if the outage lasts. A refusal is logged at any time if it is new, because an operator
    /// has to act on it.
    pub(super) fn should_log(&mut self, down: &Down, now: Instant) -> bool {
        let since = *self.since.get_or_insert(now);
        match down {
            Down::Lost(_) => {
                let is_first =
                    !self.lost && self.refusals.is_empty() && now.since(since) >= QUIET_PERIOD;
                self.lost |= is_first;
                is_first
            }
            Down::Refused(why) | Down::RefusedInText(why) => {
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
    pub(super) fn should_log_recovery(&mut self) -> bool {
        let was_logged = self.lost || !self.refusals.is_empty();
        was_logged && !std::mem::replace(&mut self.is_recovery_logged, true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::error::StreamError;

    fn lost(why: &str) -> Down {
        LinkError::Stream(StreamError::Broken(std::io::Error::other(why))).into()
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
        assert!(!outage.should_log(&lost("closed"), at(5_000)));
        assert!(outage.should_log(&lost("nobody listens"), at(6_000)));
        assert!(!outage.should_log(&lost("closed"), at(8_000)));
        assert!(outage.should_log_recovery());
        assert!(
            !outage.should_log(&lost("closed"), at(9_000)),
            "it was not up for long: the same outage"
        );
        assert!(!outage.should_log_recovery());
    }

    #[test]
    fn short_outage_is_not_reported() {
        let mut outage = Outage::default();
        assert!(!outage.should_log(&lost("nobody listens"), at(5_000)));
        assert!(!outage.should_log(&lost("nobody listens"), at(5_999)));
        assert!(!outage.should_log_recovery());
    }

    #[test]
    fn each_reason_of_refusal_is_reported_once() {
        let mut outage = Outage::default();
        assert!(!outage.should_log(&lost("nobody listens"), at(0)));
        assert!(outage.should_log(&lost("nobody listens"), at(1_000)));
        assert!(outage.should_log(&refused("another cluster"), at(1_001)));
        assert!(!outage.should_log(&refused("another cluster"), at(1_002)));
        assert!(!outage.should_log(&lost("nobody listens"), at(5_000)));
        assert!(outage.should_log(&refused("another version"), at(5_001)));

        let logged =
            (0..100).filter(|n| outage.should_log(&refused(&n.to_string()), at(6_000))).count();
        assert_eq!(logged, REFUSALS - 2);
        assert!(outage.should_log_recovery());
    }
}
