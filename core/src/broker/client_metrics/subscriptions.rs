//! Finds the metrics that a client is asked for, in all subscriptions that match it.

use std::collections::BTreeSet;
use std::sync::Arc;

use quipu_base::caller::Client;
use quipu_base::config::client_metrics::{
    ALL_METRICS, DEFAULT_INTERVAL_MS, MAX_SUBSCRIPTIONS, Subscription, SubscriptionConfigs,
};
use quipu_metadata::cluster::image::MetadataImage;
use quipu_protocol::ids::TopicId;
use quipu_protocol::record::batch::crc32c;

/// The id that a client has for its whole life.
pub(crate) type InstanceId = [u8; 16];

/// What a client sends before it has an id.
pub(crate) const NO_INSTANCE: InstanceId = [0; 16];

/// The subscriptions of the metadata, with their patterns compiled.
#[derive(Default)]
pub(crate) struct Subscriptions {
    configs: Arc<SubscriptionConfigs>,
    parsed: Vec<Subscription>,
}

/// What one client is asked for.
#[derive(Debug)]
pub(crate) struct Requested {
    /// The prefixes of the metrics.
    pub(crate) metrics: Vec<String>,
    pub(crate) interval_ms: i32,
}

impl Subscriptions {
    /// Returns the metrics of all subscriptions that match a client, and their shortest interval.
    pub(crate) fn requested(
        &mut self,
        image: &MetadataImage,
        instance_id: InstanceId,
        client: &Client,
    ) -> Requested {
        if !Arc::ptr_eq(&self.configs, image.client_metrics()) {
            self.configs = Arc::clone(image.client_metrics());

            // Earlier releases could store more than the limit.
            let in_effect = self.configs.values().take(MAX_SUBSCRIPTIONS);
            self.parsed = in_effect.flat_map(Subscription::parse).collect();
        }

        let instance = instance_text(instance_id);
        let port = client.port.to_string();
        let (name, version) = client.software.split_once(' ').unwrap_or_default();
        let selected = [&instance, &client.client_id, name, version, client.address(), &port];
        let matching: Vec<_> = self.parsed.iter().filter(|one| one.matches(&selected)).collect();

        let mut metrics: BTreeSet<&str> =
            matching.iter().flat_map(|one| &one.metrics).map(String::as_str).collect();
        if metrics.contains(ALL_METRICS) {
            metrics = [ALL_METRICS].into();
        }

        let shortest_ms = matching.iter().map(|one| one.interval_ms).min();
        Requested {
            metrics: metrics.into_iter().map(str::to_owned).collect(),
            interval_ms: shortest_ms.unwrap_or(DEFAULT_INTERVAL_MS),
        }
    }
}

impl Requested {
    /// Returns the subscription id. It is the same on all brokers, and changes with the content.
    pub(crate) fn id(&self) -> i32 {
        let content = format!("{},{}", self.interval_ms, self.metrics.join(","));
        crc32c(content.as_bytes()).cast_signed()
    }
}

/// Returns an instance id as clients show it. Kafka writes all its UUIDs like those of topics.
pub(crate) fn instance_text(id: InstanceId) -> String {
    TopicId(id).to_string()
}
