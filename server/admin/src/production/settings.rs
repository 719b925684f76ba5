//! Finds the settings in which brokers differ. Such a cluster behaves otherwise after each failover.

use std::collections::BTreeMap;

use quipu_base::config::broker_table::broker_configs;
use quipu_base::config::definition::Valid;
use quipu_base::config::{ConfigDef, ConfigEffect, Kind};

use crate::production::facts::Facts;
use crate::production::finding::{Finding, Level, Remedy, named, or_passed};

/// Numbers and choices that describe one broker or its machine.
const INDIVIDUAL: [&str; 7] = [
    "broker.id",
    "node.id",
    "port",
    "process.roles",
    "quipu.disk.lanes",
    "quipu.disk.reserve.bytes",
    "quipu.network.threads",
];
/// Texts that all brokers share. Most others are addresses and paths.
const SHARED_TEXTS: [&str; 4] =
    ["authorizer.class.name", "quipu.remote.storage.url", "sasl.enabled.mechanisms", "super.users"];

pub(super) fn check(facts: &Facts) -> Vec<Finding> {
    let shared = broker_configs().filter(|def| is_shared(def));

    or_passed(shared.filter_map(|def| difference(facts, def)), "all brokers have equal settings")
}

fn is_shared(def: &ConfigDef) -> bool {
    let is_text = matches!(def.kind, Kind::String | Kind::List | Kind::Class | Kind::Password);
    let is_choice = matches!(def.valid, Valid::OneOf(_) | Valid::ListOf(_));

    let is_common = def.effect != ConfigEffect::Ignored && !INDIVIDUAL.contains(&def.name);

    (!is_text || is_choice) && is_common || SHARED_TEXTS.contains(&def.name)
}

/// The operator chooses the value: that of most brokers could be the shorter retention.
fn difference(facts: &Facts, def: &ConfigDef) -> Option<Finding> {
    let mut brokers: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for broker in &facts.brokers {
        brokers.entry(broker.config(def.name)).or_default().push(broker.id);
    }
    if brokers.len() < 2 {
        return None;
    }

    let values = brokers.iter().map(|(value, ids)| {
        format!("{} on {}", if value.is_empty() { "not set" } else { value }, named(ids))
    });
    let text = format!("{} is {}", def.name, Vec::from_iter(values).join(", and "));

    Some(Finding { level: Level::Warning, text, remedies: remedies(facts, def) })
}

fn remedies(facts: &Facts, def: &ConfigDef) -> Vec<Remedy> {
    let setting = format!("{}=VALUE", def.name);
    if def.effect != ConfigEffect::Live {
        let place = "restart the brokers that lack the chosen value, one at a time".into();
        return vec![Remedy::Start { command: format!("quipu serve --set {setting}"), place }];
    }

    // A broker's own dynamic value takes precedence over the default of the cluster. It is replaced
    // and not deleted, because a deletion could shorten a retention without the operator's choice.
    let overriding = facts.brokers.iter().filter(|broker| broker.own.contains(def.name));
    let replace = |id| {
        Remedy::Run(format!(
            "quipu kafka kafka-configs --entity-type brokers --entity-name {id} --alter --add-config {setting}"
        ))
    };

    let replacements = overriding.map(|broker| replace(broker.id));
    std::iter::once(Remedy::for_all_brokers(&setting)).chain(replacements).collect()
}
