//! The quota meter that all connections of a broker share. Without quotas, no lock is taken.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quipu_base::caller::Client;
use quipu_base::security::quotas::Quotas;
use quipu_core::exchange::quota_charges::{QuotaMeter, RequestHead};
use quipu_protocol::time::Instant;
use quipu_protocol::wire::Response;
use quipu_step::interface::Request;

/// A [`QuotaMeter`] behind a lock, with the same methods.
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

    pub(crate) fn arriving(
        &self,
        now: Instant,
        client: &Client,
        head: RequestHead<'_>,
        frame_bytes: usize,
    ) -> i32 {
        self.meter().arriving(now, client, head, frame_bytes)
    }

    pub(crate) fn limit_fetch(&self, client: &Client, request: &mut Request) {
        self.meter().limit_fetch(client, request);
    }

    pub(crate) fn handled(&self, now: Instant, client: &Client, since: Instant) {
        self.meter().handled(now, client, since);
    }

    pub(crate) fn response(&self, now: Instant, client: &Client, response: &Response) -> i32 {
        self.meter().response(now, client, response)
    }

    pub(crate) fn connection(&self, now: Instant, client: &Client) -> Option<i32> {
        self.meter().connection(now, client)
    }

    fn meter(&self) -> MutexGuard<'_, QuotaMeter> {
        self.meter.lock().expect("no panic under this lock")
    }
}
