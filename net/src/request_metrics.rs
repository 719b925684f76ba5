//! How many requests of each API were answered and how fast, and what was fetched from each topic.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use quipu_protocol::ids::TopicId;
use quipu_protocol::wire::messages::fetch::FetchableTopicResponse;
use quipu_protocol::wire::{ApiKey, ErrorCode, Records, Response};
use quipu_transport::histogram::{Durations, Histogram};

/// The most topics whose fetches are counted. Deleted topics count until the metrics are read.
const MAX_TOPICS: usize = 50_000;

/// A topic as a fetch names it: by its name, or with an empty name by its id.
pub type FetchedTopic = (String, TopicId);

/// The counters of all connections.
#[derive(Debug)]
pub struct RequestMetrics {
    /// In the order of [`ApiKey::ALL`].
    durations: Vec<Histogram>,
    fetched: Mutex<BTreeMap<FetchedTopic, Fetched>>,
}

/// What consumers have fetched from one topic.
#[derive(Clone, Copy, Debug, Default)]
pub struct Fetched {
    /// The partitions in responses.
    pub partitions: u64,
    /// Those with an error.
    pub failed: u64,
    /// The size of the records, in bytes.
    pub bytes: u64,
}

impl Default for RequestMetrics {
    fn default() -> RequestMetrics {
        RequestMetrics {
            durations: ApiKey::ALL.iter().map(|_| Histogram::default()).collect(),
            fetched: Mutex::default(),
        }
    }
}

impl RequestMetrics {
    /// Counts a request.
    pub(crate) fn handled(&self, key: ApiKey, took: Duration) {
        self.durations[ApiKey::ALL.partition_point(|other| *other < key)].add(took);
    }

    /// Counts a request whose response is about to be sent.
    pub(crate) fn answered(&self, response: &Response, took: Duration) {
        self.handled(response.key(), took);
        if let Response::Fetch(fetch) = response {
            fetch.responses.iter().for_each(|topic| self.count_fetched(topic));
        }
    }

    fn count_fetched(&self, topic: &FetchableTopicResponse) {
        // A name that a client has made up must take no memory.
        let unknown = [ErrorCode::UNKNOWN_TOPIC_ID, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION];
        if topic.partitions.iter().all(|partition| unknown.contains(&partition.error_code)) {
            return;
        }

        let key = (topic.topic.clone(), topic.topic_id);
        let mut all = self.lock();
        if all.len() < MAX_TOPICS || all.contains_key(&key) {
            let counted = all.entry(key).or_default();
            for partition in &topic.partitions {
                counted.partitions += 1;
                counted.failed += u64::from(partition.error_code.is_err());
                counted.bytes += partition.records.as_ref().map_or(0, Records::held_bytes) as u64;
            }
        }
    }

    /// Returns for each API the times from the arrival of a request until its response was ready to
    /// be sent.
    pub fn durations(&self) -> Vec<(ApiKey, Durations)> {
        ApiKey::ALL.iter().copied().zip(self.durations.iter().map(Histogram::read)).collect()
    }

    /// Returns these times for one API.
    pub(crate) fn durations_of(&self, key: ApiKey) -> Durations {
        self.durations[ApiKey::ALL.partition_point(|other| *other < key)].read()
    }

    /// Returns what was fetched from each topic.
    pub fn fetched(&self) -> BTreeMap<FetchedTopic, Fetched> {
        self.lock().clone()
    }

    /// Forgets a topic that was deleted.
    pub fn forget(&self, topic: &FetchedTopic) {
        self.lock().remove(topic);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<FetchedTopic, Fetched>> {
        self.fetched.lock().expect("no panic under this lock")
    }
}
