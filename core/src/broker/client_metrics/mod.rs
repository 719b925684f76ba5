//! The metrics of clients (KIP-714; Kafka: `ClientMetricsManager`).
//!
//! ```text
//! GetTelemetrySubscriptions ──► subscriptions.rs: what this client is asked for
//! PushTelemetry ──► the connection decodes it ──► pushes.rs: the newest of each client ──► /metrics
//! ```
//!
//! What a client is asked for follows from the metadata alone, so it may push to any broker.

pub(crate) mod pushes;
pub(crate) mod state;
pub(crate) mod subscriptions;
