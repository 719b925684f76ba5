//! A pause of this process, as when its host stops it or swaps. The silence of other brokers
//! meanwhile proves nothing.
//!
//! After a pause, the broker gives the others a third of a session to be heard from. Until then it
//! fences nobody, and does not give up on the leader of the quorum. A further pause does not extend
//! that time.

use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::metadata::state::Metadata;
use crate::time::Instant;

impl Lifecycle {
    /// Begins the time of grace if this step is long after the broker's own heartbeat was due.
    #[inline]
    pub(crate) fn notice_pause(&mut self, metadata: &Metadata, now: Instant) {
        let config = &metadata.config().cluster;
        let grace_ms = (config.session_ms / 3).max(config.heartbeat_ms + config.heartbeat_ms / 2);
        let was_paused =
            self.next_beat.is_some_and(|due| now >= due.after_ms(config.session_ms / 6));

        if was_paused {
            self.grace_until.get_or_insert(now.after_ms(grace_ms));
        }
    }

    /// Ends the time of grace if it is over.
    pub(crate) fn end_grace(&mut self, now: Instant) {
        self.grace_until.take_if(|until| *until <= now);
    }

    /// Returns a deadline for the silence of other brokers, or the end of the time of grace if that
    /// is later.
    pub(crate) fn after_grace(&self, deadline: Instant) -> Instant {
        self.grace_until.map_or(deadline, |until| deadline.max(until))
    }
}
