//! The metrics of clients (KIP-714; Kafka: `ClientMetricsManager`).
//!
//! ```text
//! GetTelemetrySubscriptions ──► subscriptions.rs: what this client is asked for
//! PushTelemetry ──► the connection decodes it ──► pushes.rs: the newest of each client ──► /metrics
//! ```
//!
//! What a client is asked for follows from the metadata alone, so it may push to any broker.

pub(crate) mod pushes;
pub(crate) mod subscriptions;

use crate::broker::client_metrics::pushes::Pushes;
use crate::broker::client_metrics::subscriptions::Subscriptions;

/// What clients are asked for, and what they have sent.
#[derive(Default)]
pub(crate) struct ClientMetrics {
    pub(crate) subscriptions: Subscriptions,
    pub(crate) pushes: Pushes,
}
