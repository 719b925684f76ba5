//! The client quotas that connections enforce: what counts towards them, and how long a client
//! waits.
//!
//! The machine cannot count these: only a connection knows the size of the records that it has read
//! from disk, and the time that a request takes. The active controller counts mutations.

use std::sync::Arc;
use std::time::Duration;

use quipu_base::caller::Client;
use quipu_base::security::quota_throttle_time::Throttles;
use quipu_base::security::quotas::{QuotaType, Quotas};
use quipu_protocol::time::Instant;
use quipu_protocol::wire::{self, ApiKey, Records, Response};
use quipu_step::interface::Request;

/// The longest that a new connection waits for its quota. Then it is closed (KIP-612).
pub const CONNECTION_WAIT: Duration = Duration::from_secs(1);
/// The longest that a request waits for its quota once it is counted. If its client owes more, it
/// is counted later, so that further connections cannot raise the debt without limit.
pub const REQUEST_WAIT_MS: i32 = 20_000;

/// The beginning of a request's header: enough to find its quota before the rest has arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestHead<'a> {
    api_key: i16,
    /// The client id, which may not be valid UTF-8.
    pub client_id: &'a [u8],
}

impl RequestHead<'_> {
    /// Reads the first bytes of a frame. Returns `None` if they end before the client id does.
    pub fn read(frame: &[u8]) -> Option<RequestHead<'_>> {
        let (api_key, rest) = frame.split_first_chunk()?;
        // The version and the correlation id come next.
        let (length, rest) = rest.get(6..)?.split_first_chunk()?;
        let length = usize::try_from(i16::from_be_bytes(*length)).unwrap_or(0);

        Some(RequestHead { api_key: i16::from_be_bytes(*api_key), client_id: rest.get(..length)? })
    }
}

/// Returns the pause after which a request is counted again, or `None` if it was counted when its
/// client owed so much. The pause is short enough to notice a changed quota.
pub fn pause_before_counting_ms(owed_ms: i32) -> Option<i32> {
    (owed_ms > REQUEST_WAIT_MS).then(|| REQUEST_WAIT_MS.min(owed_ms - REQUEST_WAIT_MS))
}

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

    /// Counts a request of `frame_bytes`, and returns how long it waits: for what its client owed
    /// before, so that a new connection does not escape a throttle. Beyond [`REQUEST_WAIT_MS`], the
    /// request is not counted, and the caller asks again after [`pause_before_counting_ms`].
    pub fn arriving(
        &mut self,
        now: Instant,
        client: &Client,
        head: RequestHead<'_>,
        frame_bytes: usize,
    ) -> i32 {
        match ApiKey::from_number(head.api_key) {
            None | Some(ApiKey::ApiVersions) => 0,
            Some(key) => self.count(now, client, key, frame_bytes),
        }
    }

    /// Limits a fetch to the bytes that its client may use at once.
    pub fn limit_fetch(&self, client: &Client, request: &mut Request) {
        let (min_bytes, max_bytes) = match request {
            Request::Api(wire::Request::Fetch(r)) => (&mut r.min_bytes, &mut r.max_bytes),
            Request::Api(wire::Request::ShareFetch(r)) => (&mut r.min_bytes, &mut r.max_bytes),
            Request::Api(_) | Request::Produce(_) | Request::Telemetry(_) => return,
        };
        let Some(burst) = self.throttles.burst(QuotaType::Fetch, client) else { return };

        // A ShareFetch of 0 bytes would only acknowledge.
        let most = (burst as i32).max(1);
        *min_bytes = most.min(*min_bytes);
        *max_bytes = most.min(*max_bytes);
    }

    fn count(&mut self, now: Instant, client: &Client, key: ApiKey, frame_bytes: usize) -> i32 {
        let (kind, bytes) = match key {
            ApiKey::Produce => (QuotaType::Produce, frame_bytes),
            ApiKey::Fetch | ApiKey::ShareFetch => (QuotaType::Fetch, 0),
            _ => (QuotaType::Request, 0),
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

#[cfg(test)]
mod tests {
    use quipu_base::security::quotas::{Entity, Name, Rate};
    use quipu_protocol::wire::messages::share_fetch::ShareFetchRequest;

    use super::*;

    /// The header of a produce request from the client `c`.
    const PRODUCE: &[u8] = b"\0\0\0\x09\0\0\0\x01\0\x01c";

    /// Returns a meter that allows each client 100 bytes a second, and as many at once.
    fn meter(kind: QuotaType) -> QuotaMeter {
        let everybody = Entity([Name::Absent, Name::Default, Name::Absent]);
        let quotas = [(kind, [(everybody, Rate(100.0))].into_iter().collect())];
        let mut meter = QuotaMeter::default();

        meter.set(Arc::new(quotas.into()), Duration::from_secs(1));
        meter
    }

    #[test]
    fn head_is_read_once_the_client_id_is_complete() {
        assert_eq!(RequestHead::read(PRODUCE), Some(RequestHead { api_key: 0, client_id: b"c" }));
        assert!((0..PRODUCE.len()).all(|end| RequestHead::read(&PRODUCE[..end]).is_none()));
    }

    #[test]
    fn request_behind_a_large_debt_is_counted_once() {
        let mut meter = meter(QuotaType::Produce);
        let head = RequestHead::read(PRODUCE).unwrap();
        let mut arrive =
            |ms, bytes| meter.arriving(Instant(0).after_ms(ms), &Client::default(), head, bytes);

        assert_eq!(arrive(0, 5_100), 0);
        assert_eq!(pause_before_counting_ms(arrive(0, 100)), Some(20_000));
        assert_eq!(pause_before_counting_ms(arrive(20_000, 100)), Some(10_000));
        assert_eq!(arrive(30_000, 100), REQUEST_WAIT_MS);
        assert_eq!(arrive(50_000, 100), 1_000);
    }

    #[test]
    fn share_fetch_is_limited_to_the_burst() {
        let large = ShareFetchRequest { min_bytes: 500, max_bytes: 1 << 20, ..Default::default() };
        let mut request = Request::Api(large.into());
        meter(QuotaType::Fetch).limit_fetch(&Client::default(), &mut request);

        let Request::Api(wire::Request::ShareFetch(limited)) = request else { panic!("changed") };
        assert_eq!((limited.min_bytes, limited.max_bytes), (100, 100));
    }
}
