//! The client quotas that connections enforce: what counts towards them, and how long a client
//! waits.

use std::sync::Arc;
use std::time::Duration;

use crate::broker::interface::Request;
use crate::caller::Client;
use crate::security::quota_throttle_time::Throttles;
use crate::security::quotas::{QuotaType, Quotas};
use crate::time::Instant;
use crate::wire::{self, Records, Response};

/// The longest that a new connection waits for its quota. Then it is closed (KIP-612).
pub const CONNECTION_WAIT: Duration = Duration::from_secs(1);
/// The longest that a request waits for its quota, since it holds memory that all clients share.
pub const REQUEST_WAIT_MS: i32 = 20_000;

/// The use of the quotas on one broker. Waiting times are in milliseconds.
#[derive(Debug, Default)]
pub struct QuotaMeter {
    throttles: Throttles,
}

impl QuotaMeter {
    /// Replaces the quotas. A client may use the quota of `window` at once.
    pub fn set(&mut self, quotas: Arc<Quotas>, window: Duration) {
        self.throttles.set(quotas, window);
    }

    /// Counts a request, and returns how long it waits: for what its client owed before, so that a
    /// new connection does not escape a throttle. Beyond [`REQUEST_WAIT_MS`], the request is not
    /// counted, and the caller drops it.
    pub fn request(&mut self, now: Instant, client: &Client, request: &mut Request) -> i32 {
        let (kind, bytes) = match request {
            Request::Produce(produce) => (QuotaType::Produce, produce.frame_bytes),
            Request::Api(wire::Request::Fetch(fetch)) => {
                if let Some(most) = self.throttles.burst(QuotaType::Fetch, client) {
                    fetch.max_bytes = fetch.max_bytes.min(most as i32);
                    fetch.min_bytes = fetch.min_bytes.min(most as i32);
                }
                (QuotaType::Fetch, 0)
            }
            Request::Api(wire::Request::ShareFetch(_)) => (QuotaType::Fetch, 0),
            Request::Api(_) | Request::Telemetry(_) => (QuotaType::Request, 0),
        };

        let owed = self.charge(now, kind, client, 0);
        if owed <= REQUEST_WAIT_MS {
            self.throttles.charge(now, kind, client, bytes as f64);
        }
        owed
    }

    /// Counts the time from `since` in which a thread has handled requests.
    pub fn handled(&mut self, now: Instant, client: &Client, since: Instant) {
        self.throttles.charge(
            now,
            QuotaType::Request,
            client,
            now.since(since).as_secs_f64() * 100.0,
        );
    }

    /// Counts a response, and returns its throttle time.
    pub fn response(&mut self, now: Instant, client: &Client, response: &Response) -> i32 {
        let (kind, bytes) = match response {
            Response::Produce(_) => (QuotaType::Produce, 0),
            Response::Fetch(fetched) => {
                let records =
                    fetched.responses.iter().flat_map(|t| &t.partitions).flat_map(|p| &p.records);
                (QuotaType::Fetch, records.map(Records::held_bytes).sum())
            }
            Response::ShareFetch(fetched) => {
                let partitions = fetched.responses.iter().flat_map(|t| &t.partitions);
                (QuotaType::Fetch, partitions.map(|p| p.records.held_bytes()).sum())
            }
            _ => (QuotaType::Request, 0),
        };

        self.charge(now, kind, client, bytes)
    }

    /// Counts a new connection, and returns how long it waits. Returns `None` if that would be too
    /// long.
    pub fn connection(&mut self, now: Instant, client: &Client) -> Option<i32> {
        let owed = self.throttles.charge(now, QuotaType::Connection, client, 0.0);

        (owed < CONNECTION_WAIT.as_millis() as i32)
            .then(|| self.throttles.charge(now, QuotaType::Connection, client, 1.0))
    }

    /// Counts bytes, and returns the longer of the waits for this quota and for
    /// `request_percentage`.
    fn charge(&mut self, now: Instant, kind: QuotaType, client: &Client, bytes: usize) -> i32 {
        let for_bytes = self.throttles.charge(now, kind, client, bytes as f64);
        let for_time = self.throttles.charge(now, QuotaType::Request, client, 0.0);

        for_bytes.max(for_time)
    }
}
