//! The part of the broker that deals with the metrics of clients.

use crate::broker::client_metrics::pushes::Pushes;
use crate::broker::client_metrics::subscriptions::Subscriptions;

/// What clients are asked for, and what they have sent.
#[derive(Default)]
pub(crate) struct ClientMetrics {
    pub(crate) subscriptions: Subscriptions,
    pub(crate) pushes: Pushes,
}
