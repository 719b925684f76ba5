//! What only a broker knows about itself: its status, its history and its traffic. Kafka has no
//! request for them, so they are read-only configs that a request gets only by naming them.

use quipu_base::config::broker::RESTORED_AT;
use quipu_base::config::{BrokerConfig, ConfigEntry, Kind, Source};
use quipu_base::health::status::STATUS;
use quipu_base::status::{HISTORY, TRAFFIC};
use quipu_step::request_context::RequestContext;

use crate::broker::router::Router;
use crate::broker::{own_status, restricted_status};

const HISTORY_DOC: &str = "Recent elections, ISR changes and rebalances, one a line.";

const TRAFFIC_DOC: &str =
    "Bytes from and to clients, and durations of produce requests, since the start.";

const RESTORED_AT_DOC: &str = "The broker config of this name.";

const STATUS_DOC: &str = "The typed status of this broker, for `quipu cluster health`.";

/// Returns the values of this broker that are among the `names` that a request has.
pub(crate) fn entries(
    router: &Router,
    context: &RequestContext,
    names: &[String],
) -> Vec<ConfigEntry> {
    let is_named = |name: &str| names.iter().any(|named| named == name);
    let mut entries = Vec::new();

    if is_named(TRAFFIC) {
        entries.push(entry(TRAFFIC, Kind::String, String::new(), TRAFFIC_DOC));
    }

    if is_named(STATUS) {
        let status = own_status::status(router, context.step.now);
        let values = restricted_status::for_client(&router.metadata, context.client, status)
            .encode()
            .into_iter();
        entries.extend(values.map(|value| entry(STATUS, Kind::String, value, STATUS_DOC)));
    }

    if is_named(HISTORY) {
        let lines = context.step.history().events().map(|event| format!("{event}\n")).collect();
        entries.push(entry(HISTORY, Kind::String, lines, HISTORY_DOC));
    }
    entries
}

/// Returns the values that each topic shows, if they are among the `names` that a request has. So a
/// client needs no right to describe the cluster.
pub(crate) fn of_topic(config: &BrokerConfig, names: &[String]) -> Option<ConfigEntry> {
    let value = config.restored_at_ms.to_string();
    let is_named = names.iter().any(|name| name == RESTORED_AT);

    is_named.then(|| entry(RESTORED_AT, Kind::Long, value, RESTORED_AT_DOC))
}

/// Returns a status value as a read-only config, since tools already ask for configs.
fn entry(name: &'static str, kind: Kind, value: String, doc: &'static str) -> ConfigEntry {
    ConfigEntry {
        name,
        value: Some(value),
        source: Source::Default,
        read_only: true,
        sensitive: false,
        kind,
        doc,
        synonyms: Vec::new(),
    }
}
