//! The back-pressure that the machine has asked for. Connections read it without the machine's lock, and wait for it.

use std::sync::atomic::{AtomicBool, AtomicU8, Ordering::Relaxed};

use quipu_core::broker::door::Backpressure;

use crate::rt::Notify;

/// The gate at which connections wait for the disk.
#[derive(Debug, Default)]
pub(crate) struct DiskGate {
    /// The level at which the machine wants clients to wait, or 0.
    level: AtomicU8,
    /// True once the lanes are closed. Nothing waits for them then.
    is_lifted: AtomicBool,
    changed: Notify,
}

impl DiskGate {
    /// Returns whether a connection that waits at this level must stop reading.
    pub(crate) fn is_full(&self, level: Backpressure) -> bool {
        self.level.load(Relaxed) >= level as u8 && !self.is_lifted.load(Relaxed)
    }

    /// Makes connections wait, or lets them go on. Called under the machine's lock.
    pub(crate) fn set(&self, level: Option<Backpressure>) {
        let level = level.map_or(0, |level| level as u8);

        if level != self.level.load(Relaxed) {
            self.level.store(level, Relaxed);
            self.changed.notify_waiters();
        }
    }

    /// Lets all connections go on, for good.
    pub(crate) fn lift(&self) {
        self.is_lifted.store(true, Relaxed);
        self.changed.notify_waiters();
    }

    /// Waits until the back-pressure is below this level.
    pub(crate) async fn room(&self, level: Backpressure) {
        while self.is_full(level) {
            let changed = self.changed.notified();
            if !self.is_full(level) {
                return;
            }
            changed.await;
        }
    }
}
