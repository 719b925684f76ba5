//! A pause of this process, as when its host stops it or swaps. The silence of other brokers
//! meanwhile proves nothing.
//!
//! After a pause, the broker gives the others a third of a session to be heard from. Until then it
//! fences nobody, and does not give up on the leader of the quorum. A further pause does not extend
//! that time.

use crate::broker::cluster::Cluster;
use crate::time::Instant;

impl Cluster {
    /// Begins the time of grace if this step is long after the broker's own heartbeat was due.
    pub(crate) fn notice_pause(&mut self, now: Instant) {
        let config = &self.config.cluster;
        let grace_ms = (config.session_ms / 3).max(config.heartbeat_ms + config.heartbeat_ms / 2);
        let was_paused =
            self.member.next_beat.is_some_and(|due| now >= due.after_ms(config.session_ms / 6));

        if was_paused && !self.is_alone() {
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

    /// Returns the next deadline of the quorum. Its leader gets no grace: the others wait for its
    /// answers.
    pub(crate) fn next_quorum_deadline(&self) -> Option<Instant> {
        let quorum = self.quorum.as_ref()?;
        let deadline = quorum.next_deadline()?;

        Some(if quorum.leader() == Some(self.me) { deadline } else { self.after_grace(deadline) })
    }
}
