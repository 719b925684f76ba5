//! Finds changes of configs that change nothing. Brokers accept them, and deletions also for a
//! mistyped name.

use quipu_admin::configs::{ResourceKind, describe_one};
use quipu_admin::connection::Connection;
use quipu_base::config::ConfigEffect;
use quipu_base::config::broker_table::{BROKER_CONFIGS, broker_def};
use quipu_base::config::nearest::{nearest, unknown};
use quipu_base::config::topic_table::topic_def;

use crate::warning::{warn, without_effect};

/// Warns of the topic configs among these that Quipu accepts and ignores.
pub(crate) fn warn_of_ignored(configs: &[(String, String)]) {
    for (name, _) in configs {
        if topic_def(name).is_some_and(|config| config.effect == ConfigEffect::Ignored) {
            warn(format_args!("{name} has no effect on Quipu's brokers"));
        }
    }
}

/// Warns of broker configs that are unknown, but near a known one. Brokers store any name, since
/// it may be for a plug-in.
pub(crate) fn warn_of_misspelt(configs: &[(String, String)]) {
    let known = || BROKER_CONFIGS.iter().map(|config| config.name);
    let is_unknown =
        |name: &&String| broker_def(name).is_none() && !name.starts_with("listener.name.");

    for name in configs.iter().map(|(name, _)| name).filter(is_unknown) {
        if nearest(name, known()).is_some() {
            warn(unknown("broker config", name, known()));
        }
    }
}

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
