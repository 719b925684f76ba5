//! Whether so many votes are lost or withheld that no leader can be elected.

use crate::time::Instant;

/// Whether a majority of the votes is missing, as this broker last found.
#[derive(Debug, Default)]
pub(crate) struct LostVotes {
    pub(super) since: Option<Instant>,
    /// The cause and the way out, once they are logged.
    pub(super) report: Option<String>,
    /// True if this run has ever reported it. The shell has accepted clients since then.
    pub(crate) was_reported: bool,
}

impl LostVotes {
    /// Returns the cause and the way out, if no leader can be elected without an operator.
    pub(crate) fn report(&self) -> Option<&str> {
        self.report.as_deref()
    }
}
