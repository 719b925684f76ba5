//! The newest metrics of each client, within a bound on memory, until they expire.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use quipu_base::caller::Client;
use quipu_base::config::client_metrics::ALL_METRICS;
use quipu_protocol::time::Instant;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::otlp::{MAX_TEXT_BYTES, Metrics, Series};

use crate::broker::client_metrics::subscriptions::{InstanceId, Requested, instance_text};

/// The most memory of all pushes.
const MAX_BYTES: usize = 32 << 20;
/// The memory of a push besides its series and prefixes, generously.
const OVERHEAD_BYTES: usize = 2 << 10;
/// A push is kept for three of its intervals, and at least this long, so that a scrape finds it.
const SHORTEST_LIFE_MS: i64 = 60_000;
/// The most pushes that expire in one step.
const EXPIRED_AT_ONCE: usize = 16;

/// The newest metrics of one client.
#[derive(Debug)]
pub struct ClientPush {
    /// Its instance id.
    pub(crate) instance_id: InstanceId,
    /// The beginning of its `client.id`.
    pub client_id: String,
    /// The beginning of the name and version of its software.
    pub software: String,
    /// Its IP address.
    pub address: String,
    requested: Requested,
    metrics: Metrics,
}

/// The pushes that a broker has received.
#[derive(Default)]
pub(crate) struct Pushes {
    by_instance: BTreeMap<InstanceId, Kept>,
    by_expiry: BTreeSet<(Instant, InstanceId)>,
    bytes: usize,
    /// The number of pushes that were refused for their content, or for lack of room.
    pub(crate) refused: u64,
}

struct Kept {
    push: Arc<ClientPush>,
    /// When the client may push again.
    next_from: Instant,
    expires: Instant,
}

impl ClientPush {
    pub(crate) fn new(
        instance_id: InstanceId,
        client: &Client,
        requested: Requested,
        metrics: Metrics,
    ) -> ClientPush {
        let beginning = |text: &str| text[..text.floor_char_boundary(MAX_TEXT_BYTES)].to_owned();

        ClientPush {
            instance_id,
            client_id: beginning(&client.client_id),
            software: beginning(&client.software),
            address: client.address().to_owned(),
            requested,
            metrics,
        }
    }

    /// Returns the instance id as the client shows it.
    pub fn instance(&self) -> String {
        instance_text(self.instance_id)
    }

    /// Returns the series that the client was asked for.
    pub fn series(&self) -> impl Iterator<Item = &Series> {
        self.metrics.series.iter().filter(|series| {
            let mut prefixes = self.requested.metrics.iter();
            prefixes.any(|prefix| prefix == ALL_METRICS || series.name.starts_with(prefix))
        })
    }

    /// Returns the number of series that were beyond a bound.
    pub fn left_out(&self) -> usize {
        self.metrics.left_out
    }

    fn bytes(&self) -> usize {
        let prefixes = self.requested.metrics.iter().map(|text| size_of::<String>() + text.len());
        OVERHEAD_BYTES + self.metrics.bytes + prefixes.sum::<usize>()
    }
}

impl Pushes {
    /// Keeps a push in place of the client's last one. Fails if there is no room.
    pub(crate) fn keep(&mut self, now: Instant, push: ClientPush) -> Result<(), ErrorCode> {
        let id = push.instance_id;
        let replaced_bytes = self.by_instance.get(&id).map_or(0, |kept| kept.push.bytes());
        if self.bytes - replaced_bytes + push.bytes() > MAX_BYTES {
            return Err(ErrorCode::THROTTLING_QUOTA_EXCEEDED);
        }

        let interval_ms = i64::from(push.requested.interval_ms);
        let next_from = now.after_ms(interval_ms);
        let expires = now.after_ms(SHORTEST_LIFE_MS.max(3 * interval_ms));

        self.remove(id);
        self.bytes += push.bytes();
        self.by_expiry.insert((expires, id));
        self.by_instance.insert(id, Kept { push: Arc::new(push), next_from, expires });
        Ok(())
    }

    /// Returns whether a client pushes again before its interval has passed.
    pub(crate) fn is_early(&self, now: Instant, id: InstanceId) -> bool {
        self.by_instance.get(&id).is_some_and(|kept| now < kept.next_from)
    }

    /// Lets a client that has asked for its subscription push at any time: it waits for a random
    /// part of the interval.
    pub(crate) fn subscribed(&mut self, now: Instant, id: InstanceId) {
        self.by_instance.entry(id).and_modify(|kept| kept.next_from = now);
    }

    /// Returns up to `most` pushes that follow the one of the instance `after`.
    pub(crate) fn page(&self, after: Option<InstanceId>, most: usize) -> Vec<Arc<ClientPush>> {
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        let rest = self.by_instance.range((start, Bound::Unbounded));

        rest.take(most).map(|(_, kept)| Arc::clone(&kept.push)).collect()
    }

    pub(crate) fn next_expiry(&self) -> Option<Instant> {
        self.by_expiry.first().map(|(at, _)| *at)
    }

    /// Drops some of the pushes that have expired.
    pub(crate) fn expire(&mut self, now: Instant) {
        for _ in 0..EXPIRED_AT_ONCE {
            let Some(&(_, id)) = self.by_expiry.first().filter(|(at, _)| *at <= now) else { break };
            self.remove(id);
        }
    }

    fn remove(&mut self, id: InstanceId) {
        if let Some(kept) = self.by_instance.remove(&id) {
            self.by_expiry.remove(&(kept.expires, id));
            self.bytes -= kept.push.bytes();
        }
    }
}
