//! Finds deletions of configs that change nothing. Brokers accept them, also for a mistyped name.

use quipu_admin::configs::{ResourceKind, describe_one};
use quipu_admin::connection::Connection;
use quipu_core::config::nearest::unknown;

use super::warning::without_effect;

/// Warns of each name that is not set for a resource, and returns the other names. Returns all if
/// the configs cannot be described.
pub(crate) async fn effective_deletions(
    cluster: &Connection,
    kind: ResourceKind,
    resource: &str,
    names: &[String],
) -> Vec<String> {
    if names.is_empty() {
        return Vec::new();
    }
    let Ok(configs) = describe_one(cluster, kind, resource).await else { return names.to_vec() };

    let mut effective = Vec::new();
    for name in names {
        let reason = match configs.iter().find(|config| config.name == *name) {
            Some(config) if config.config_source == kind.own_source() => {
                effective.push(name.clone());
                continue;
            }
            Some(_) => format!("it is not set for {resource}"),
            None => unknown("config", name, configs.iter().map(|config| config.name.as_str())),
        };

        without_effect(format_args!("--delete-config {name}"), reason);
    }

    effective
}
