//! Whether a node that is broker and only controller opens its controller port for other brokers.
//!
//! It does, as in Kafka, with three exceptions in which it is a single broker. `quipu.peer.tls` shows
//! that the operator expects other nodes, and overrides them.

use quipu_base::config::{BrokerConfig, Settings};

use super::protection::between_nodes;
use super::{kraft, listeners, lone_broker};

/// Returns whether the node takes other brokers, if Kafka's settings name it as the only voter.
pub(super) fn takes_brokers(settings: &Settings, in_container: bool) -> bool {
    if !kraft::is_controller(settings) {
        return false;
    }

    // Compose files and Testcontainers describe a single broker so, and no other container could join.
    let is_unreachable = in_container && kraft::is_on_loopback(settings);

    lone_broker::has_joined(settings)
        || settings.get("quipu.peer.tls").is_some()
        || !(is_unreachable
            || lone_broker::has_run_alone(settings)
            || would_bypass_security(settings))
}

/// Returns whether the port would let in anybody, although the listeners or the ACLs do not.
fn would_bypass_security(settings: &Settings) -> bool {
    let listeners = listeners::of_clients(settings).unwrap_or_default();

    match between_nodes(settings, &listeners) {
        Ok((_, "require")) => false,
        Ok(_) => BrokerConfig::new(settings.clone()).security.has_authorizer,
        Err(_) => true,
    }
}
