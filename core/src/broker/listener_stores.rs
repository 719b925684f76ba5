//! Dynamic configs of a listener's keystore and truststore (KIP-226).
//!
//! ```text
//! connection: Broker::store_change ──► loads the stores ──► AlterConfigs ──► commit ──► Effect::ListenerStores
//! ```
//!
//! Only the shell of the broker that is altered can read its files. So it loads them before the
//! request is decided, and only for a client that may alter the broker.

use quipu_base::caller::Client;
use quipu_base::config::AlterOp;
use quipu_base::config::listener_security::{StoreConfigs, split_store_config};
use quipu_base::security::acl::Operation;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::records::ConfigOwner;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::quoted::quoted;
use quipu_protocol::time::Instant;
use quipu_protocol::wire::resource_type::BROKER;
use quipu_protocol::wire::{ErrorCode, Request as Api, Response};
use quipu_step::authorization::refusals::refusal;
use quipu_step::config_requests;

/// What a request would do to this broker's keystores and truststores.
#[derive(Debug, PartialEq, Eq)]
pub enum StoreChange {
    /// It leaves them alone, or the machine will refuse it.
    None,
    /// It is for the machine only if the stores of these configs can be used.
    Proposed(StoreConfigs),
    /// It must be refused, for this reason.
    Refused(String),
}

impl StoreChange {
    /// Returns whether a request can change stores at all.
    pub fn is_possible(api: &Api) -> bool {
        matches!(api, Api::AlterConfigs(_) | Api::IncrementalAlterConfigs(_))
    }

    /// Returns the response that refuses such a request, with all its resources.
    pub fn refusal(api: &Api, why: &str) -> Response {
        refusal(api, ErrorCode::INVALID_REQUEST, why)
    }
}

/// Returns what a client's request would do to the keystores and truststores.
pub(crate) fn store_change(
    metadata: &Metadata,
    now: Instant,
    client: &Client,
    api: &Api,
) -> StoreChange {
    let is_own = |broker: &str| broker.parse() == Ok(metadata.me().0);
    let replaces = matches!(api, Api::AlterConfigs(_));

    let mut brokers = config_requests::resources(api);
    brokers.retain(|resource| resource.kind == BROKER && !resource.name.is_empty());
    for broker in &mut brokers {
        broker.configs.retain(|config| split_store_config(config.name).is_some());
    }

    // AlterConfigs also deletes the stores that it does not name.
    let setting = brokers.iter().filter(|broker| !broker.configs.is_empty());
    let dropping = brokers.iter().filter(|broker| replaces && has_stores(metadata, broker.name));
    let altered: Vec<&str> = setting.chain(dropping).map(|broker| broker.name).collect();
    if altered.is_empty() {
        return StoreChange::None;
    }

    if !metadata.is_ready() {
        return StoreChange::Refused(
            "the broker is starting or stopping; try again when it is ready".into(),
        );
    }
    let access = metadata.access(client);
    let is_stale = access.is_restricted() && metadata.has_stale_acls(now);
    if is_stale || !access.allows_on_cluster(Operation::AlterConfigs) {
        return StoreChange::None;
    }

    if let Some(broker) = altered.into_iter().find(|broker| !is_own(broker)) {
        let broker = quoted(broker);
        return StoreChange::Refused(format!(
            "Unexpected broker id, expected {}, but received {broker}; only that broker can check \
             its stores",
            metadata.me()
        ));
    }

    let replaces_all = replaces && brokers.iter().any(|broker| is_own(broker.name));
    let mut proposed =
        if replaces_all { StoreConfigs::new() } else { metadata.store_configs(metadata.image()) };
    for config in brokers.iter().flat_map(|broker| &broker.configs) {
        match config.value.filter(|_| config.op != Ok(AlterOp::Delete)) {
            Some(value) => proposed.insert(config.name.into(), value.trim().into()),
            None => proposed.remove(config.name),
        };
    }
    StoreChange::Proposed(proposed)
}

/// Returns whether a store of the broker with this id was set at run time.
fn has_stores(metadata: &Metadata, broker: &str) -> bool {
    let Ok(id) = broker.parse() else { return false };
    let configs = metadata.dynamic_configs(ConfigOwner::Broker(BrokerId(id)));

    configs.keys().any(|name| split_store_config(name).is_some())
}
