//! The quota meter that all connections of a broker share. Without quotas, no lock is taken.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quipu_base::security::quotas::Quotas;
use quipu_core::exchange::quota_charges::QuotaMeter;

/// A [`QuotaMeter`] behind a lock.
#[derive(Default)]
pub(crate) struct SharedMeter {
    is_used: AtomicBool,
    meter: Mutex<QuotaMeter>,
}

impl SharedMeter {
    pub(crate) fn set(&self, quotas: Arc<Quotas>, window: Duration) {
        self.is_used.store(!quotas.is_empty(), Relaxed);
        self.meter().set(quotas, window);
    }

    /// Returns whether any quota is set.
    pub(crate) fn is_used(&self) -> bool {
        self.is_used.load(Relaxed)
    }

    pub(crate) fn meter(&self) -> MutexGuard<'_, QuotaMeter> {
        self.meter.lock().expect("no panic under this lock")
    }
}
