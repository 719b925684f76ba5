//! Finds settings that this version does not support. The broker refuses to start if one of them
//! asks for a protection, and lists the others.

use quipu_base::config::Settings;
use quipu_base::config::broker_table::broker_def;
use quipu_base::config::definition::{ConfigDef, ConfigEffect};
use quipu_base::config::listener_security::is_of_security;
use quipu_base::config::security::AUTHORIZERS;
use quipu_cli::settings::{Given, is_declaration, is_meaningless};

use super::error::PlanError;
use super::kraft::{SERVERS, VOTERS};

/// Settings that ask for a protection which this version lacks, each with the risk of running
/// without it.
const PROTECTIONS: [(&str, &str); 5] = [
    (
        "authorizer.class.name",
        "everybody could read, write and delete everything. Only Kafka's StandardAuthorizer is \
         built in",
    ),
    ("create.topic.policy.class.name", "topics would be created against the policy"),
    ("alter.config.policy.class.name", "configs would be altered against the policy"),
    ("client.quota.callback.class", "its quotas would not apply"),
    (
        "max.connection.creation.rate",
        "only the quota connection_creation_rate would limit new connections",
    ),
];
/// Configs that the broker ignores later, but reads at its start.
const READ_AT_START: [&str; 2] = ["inter.broker.listener.name", "listener.security.protocol.map"];

/// Returns an error for each requested protection that this version lacks.
pub(super) fn missing_protection(settings: &Settings) -> Vec<PlanError> {
    let requested = PROTECTIONS.iter().filter_map(|(name, risk)| {
        let default = broker_def(name).and_then(|def| def.default).unwrap_or_default();
        let value =
            settings.get(name).filter(|value| *value != default && !AUTHORIZERS.contains(value))?;
        Some(PlanError::UnsupportedProtection { name, value: value.to_string(), risk })
    });
    requested.collect()
}

/// Returns the names of the settings that have no effect. `is_alone` is true for a single broker.
pub(super) fn without_effect(
    settings: &Settings,
    layers: &[Vec<Given>],
    is_alone: bool,
) -> Vec<String> {
    let has_own_voters = layers.iter().flatten().any(|given| given.name == "quipu.voters");
    let is_open = settings.get("authorizer.class.name").is_none_or(str::is_empty);
    let is_unused = |name: &str| {
        is_open && ["super.users", "allow.everyone.if.no.acl.found"].contains(&name)
            // Unless a port turns out to have TLS.
            || name == "quipu.ssl.crl.location"
            || (is_alone || has_own_voters) && [VOTERS, SERVERS].contains(&name)
    };

    let ignored = settings.fixed().filter(|(name, value)| {
        let def =
            broker_def(name).filter(|def| def.effect == ConfigEffect::Ignored || is_unused(name));
        let is_set = |def: &ConfigDef| !value.is_empty() && def.default != Some(*value);
        def.is_some_and(is_set) && !READ_AT_START.contains(name)
    });

    let obsolete = layers.iter().flatten().filter(|given| is_meaningless(&given.name));
    let mut names: Vec<String> = ignored.map(|(name, _)| name.to_string()).collect();
    names.extend(obsolete.map(|given| given.name.clone()));
    names.retain(|name| !is_declaration(name));
    names.sort();
    names.dedup();
    names
}

/// Returns a warning if any of the settings without effect is about security.
pub(super) fn unused_protections(without_effect: &[String]) -> Option<String> {
    let names: Vec<&str> =
        without_effect.iter().map(String::as_str).filter(|name| is_of_security(name)).collect();

    (!names.is_empty()).then(|| {
        format!(
            "these security settings have no effect; check their spelling, prefixes and \
             listeners: {}",
            names.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(pairs: &[(&str, &str)]) -> Settings {
        let mut settings = Settings::new();
        pairs.iter().for_each(|(name, value)| settings.set(name, value).unwrap());
        settings
    }

    #[test]
    fn unsupported_security_setting_is_refused() {
        for (name, value) in [
            ("authorizer.class.name", "an.Authorizer"),
            ("create.topic.policy.class.name", "a.Policy"),
            ("alter.config.policy.class.name", "a.Policy"),
        ] {
            let message = missing_protection(&settings(&[(name, value)]));
            assert!(message.len() == 1 && message[0].to_string().starts_with(name), "{message:?}");
        }
        let harmless = [
            ("authorizer.class.name", AUTHORIZERS[0]),
            ("security.inter.broker.protocol", "PLAINTEXT"),
        ];
        assert!(missing_protection(&settings(&harmless)).is_empty());
    }

    #[test]
    fn settings_without_effect_are_reported() {
        let given = settings(&[
            ("super.users", "User:a"),
            ("num.io.threads", "8"),
            ("num.network.threads", "4"),
            ("process.roles", "broker"),
            ("num.partitions", "3"),
            ("sasl.jaas.config", ""),
        ]);
        assert_eq!(without_effect(&given, &[], true), ["num.network.threads", "super.users"]);
    }
}
