//! A pause of this process, as when its host stops it or swaps. The silence of other brokers
//! meanwhile proves nothing.
//!
//! After a pause, the broker gives the others a third of a session to be heard from. Until then it
//! fences nobody, and does not give up on the leader of the quorum. A further pause does not extend
//! that time.

use quipu_metadata::Metadata;
use quipu_protocol::time::Instant;

use crate::lifecycle::Lifecycle;

impl Lifecycle {
    /// Begins the time of grace if this step is long after the broker's own heartbeat was due.
    #[inline]
    pub(crate) fn notice_pause(&mut self, metadata: &Metadata, now: Instant) {
        let config = &metadata.config().cluster;
        let grace_ms = (config.session_ms / 3).max(config.heartbeat_ms + config.heartbeat_ms / 2);
        let was_paused =
            self.next_beat.is_some_and(|due| now >= due.after_ms(config.session_ms / 6));

        if was_paused {
            self.peers.begin_grace(now.after_ms(grace_ms));
        }
    }
}
