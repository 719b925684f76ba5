//! Dynamic configs of a listener's keystore and truststore (KIP-226).
//!
//! ```text
//! connection: Broker::store_change ──► loads the stores ──► AlterConfigs ──► commit ──► Effect::ListenerStores
//! ```
//!
//! Only the shell of the broker that is altered can read its files. So it loads them before the
//! request is decided, and only for a client that may alter the broker.

use quipu_metadata::Metadata;
use quipu_metadata::cluster::records::ConfigOwner;
use quipu_step::authorization::refusals::refusal;

use crate::caller::Client;
use crate::config::AlterOp;
use crate::config::listener_security::{StoreConfigs, split_store_config};
use crate::ids::BrokerId;
use crate::quoted::quoted;
use crate::security::acl::Operation;
use crate::time::Instant;
use crate::wire::resource_type::BROKER;
use crate::wire::{ErrorCode, Request as Api, Response};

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

/// One altered config of a store. Without a value, it is deleted.
struct Alteration<'a> {
    broker: &'a str,
    name: &'a str,
    value: Option<&'a str>,
}

/// Returns what a client's request would do to the keystores and truststores.
pub(crate) fn store_change(
    metadata: &Metadata,
    now: Instant,
    client: &Client,
    api: &Api,
) -> StoreChange {
    let is_own = |broker: &str| broker.parse() == Ok(metadata.me().0);
    let current = metadata.store_configs(metadata.image());

    let alterations = alterations(api);
    let replaced = replaced_brokers(api);
    let replaces_all = replaced.iter().any(|broker| is_own(broker));

    // AlterConfigs also deletes the stores that it does not name.
    let dropping = replaced.into_iter().filter(|broker| has_stores(metadata, broker));
    let altered: Vec<&str> = alterations.iter().map(|it| it.broker).chain(dropping).collect();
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

    let mut proposed = if replaces_all { StoreConfigs::new() } else { current };
    for Alteration { name, value, .. } in alterations {
        match value {
            Some(value) => proposed.insert(name.into(), value.trim().into()),
            None => proposed.remove(name),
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

/// Returns the brokers of which a request replaces all configs.
fn replaced_brokers(api: &Api) -> Vec<&str> {
    let Api::AlterConfigs(request) = api else { return Vec::new() };
    let brokers = request.resources.iter().filter(|resource| resource.resource_type == BROKER);

    brokers.map(|resource| resource.resource_name.as_str()).collect()
}

/// Returns the alterations of stores that a request has for single brokers.
fn alterations(api: &Api) -> Vec<Alteration<'_>> {
    let mut all = Vec::new();

    match api {
        Api::AlterConfigs(request) => {
            for resource in
                request.resources.iter().filter(|resource| resource.resource_type == BROKER)
            {
                all.extend(resource.configs.iter().map(|config| Alteration {
                    broker: &resource.resource_name,
                    name: &config.name,
                    value: config.value.as_deref(),
                }));
            }
        }
        Api::IncrementalAlterConfigs(request) => {
            for resource in
                request.resources.iter().filter(|resource| resource.resource_type == BROKER)
            {
                all.extend(resource.configs.iter().map(|config| {
                    let is_deleted =
                        AlterOp::from_code(config.config_operation) == Some(AlterOp::Delete);
                    let value = config.value.as_deref().filter(|_| !is_deleted);

                    Alteration { broker: &resource.resource_name, name: &config.name, value }
                }));
            }
        }
        _ => {}
    }

    all.retain(|alteration| {
        !alteration.broker.is_empty() && split_store_config(alteration.name).is_some()
    });
    all
}
