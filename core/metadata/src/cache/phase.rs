//! The phases of a broker, from the scan of its disk to its shutdown.

use crate::Metadata;

/// The phase of the broker's life.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The storage has reported which logs are on disk.
    Found,
    /// The metadata log is being replayed. The other logs wait for it.
    Replaying,
    /// The metadata log is replayed. The broker waits for the election, and for its start to be
    /// committed.
    Starting,
    /// The broker answers clients.
    Ready,
    /// The broker waits for the last checkpoint.
    Stopping,
    /// The log directory has failed, or the metadata cannot be read.
    Dead(String),
}

impl Metadata {
    /// Returns the phase that the broker is in.
    pub fn phase(&self) -> &Phase {
        &self.phase
    }

    /// Begins another phase. A start goes through each one in turn, and may end at any time.
    pub fn enter(&mut self, next: Phase) {
        let is_allowed = matches!(
            (&self.phase, &next),
            (Phase::Found, Phase::Replaying)
                | (Phase::Replaying, Phase::Starting)
                | (Phase::Starting, Phase::Ready)
                | (_, Phase::Dead(_))
        ) || next == Phase::Stopping && !self.is_dead();
        assert!(is_allowed, "{next:?} cannot follow {:?}", self.phase);

        self.phase = next;
    }

    /// Returns whether the broker answers clients.
    #[inline]
    pub fn is_ready(&self) -> bool {
        matches!(self.phase, Phase::Ready)
    }

    /// Returns whether the broker is stopping or dead, so that nothing more may be appended.
    pub fn has_ended(&self) -> bool {
        matches!(self.phase, Phase::Stopping | Phase::Dead(_))
    }

    /// Returns whether the directory with the metadata has failed, or the broker has refused to start.
    pub fn is_dead(&self) -> bool {
        self.failure().is_some()
    }

    /// Returns why the broker has ended all service, if it has.
    #[inline]
    pub fn failure(&self) -> Option<&str> {
        match &self.phase {
            Phase::Dead(why) => Some(why),
            _ => None,
        }
    }
}
