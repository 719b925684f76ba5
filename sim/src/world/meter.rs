//! The work that a simulated broker has done.

use std::ops::{AddAssign, Sub};

/// The work of a broker's processes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Meter {
    pub(crate) steps: u64,
    /// The replicas that those steps have looked at.
    pub(crate) visits: u64,
    /// The messages to other brokers, and their bytes.
    pub(crate) messages: u64,
    pub(crate) bytes: u64,
}

impl AddAssign for Meter {
    fn add_assign(&mut self, more: Meter) {
        self.steps += more.steps;
        self.visits += more.visits;
        self.messages += more.messages;
        self.bytes += more.bytes;
    }
}

impl Sub for Meter {
    type Output = Meter;

    fn sub(self, before: Meter) -> Meter {
        Meter {
            steps: self.steps - before.steps,
            visits: self.visits - before.visits,
            messages: self.messages - before.messages,
            bytes: self.bytes - before.bytes,
        }
    }
}
