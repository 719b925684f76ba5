//! The phase of a node, and waiting for it.

use std::sync::Mutex;

use quipu_transport::rt::Notify;

/// The phases of a node, in order. A node never returns to an earlier phase.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// It recovers its state and does not answer clients yet.
    #[default]
    Starting,
    /// It answers clients.
    Ready,
    /// It accepts no new connections and completes what is in progress.
    Stopping,
    /// The log directory has failed: nothing more is acknowledged. The process should end.
    Dead,
    /// It refuses to run with its options; its status gives the reason. Nothing was changed.
    Refused,
    /// It has stopped cleanly: everything is on disk.
    Stopped,
    /// The [`Node`](crate::node::Node) was dropped without being stopped. This is like a crash.
    Abandoned,
    /// An invariant of the machine was broken. The process must end; the next start recovers the
    /// log directory.
    Broken,
}

/// The current phase of a node, and the tasks that wait for it to change.
#[derive(Debug, Default)]
pub(crate) struct Phases {
    now: Mutex<Phase>,
    changed: Notify,
}

impl Phases {
    pub(crate) fn now(&self) -> Phase {
        *self.now.lock().expect("no panic under this lock")
    }

    /// Moves forward to `phase`. An earlier phase than the current one is ignored.
    pub(crate) fn reach(&self, phase: Phase) {
        let mut now = self.now.lock().expect("no panic under this lock");
        *now = phase.max(*now);
        drop(now);
        self.changed.notify_waiters();
    }

    /// Waits until the node reaches `phase` or a later one. Returns the phase reached.
    pub(crate) async fn at_least(&self, phase: Phase) -> Phase {
        loop {
            let changed = self.changed.notified();
            let now = self.now();
            if now >= phase {
                return now;
            }
            changed.await;
        }
    }
}
