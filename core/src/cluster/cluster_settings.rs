//! The settings of all brokers, and the defaults for topics that follow from them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::cluster::broker_settings::BrokerSettings;
use crate::config::topic_defaults::{self, Safer};
use crate::ids::BrokerId;

/// The settings that the registered brokers have reported. Dedicated controllers have none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterSettings {
    /// The brokers by their settings, since most have the same.
    groups: BTreeMap<BrokerSettings, BTreeSet<BrokerId>>,
    /// The defaults that brokers inherit, if any has ever set them. They outlast those brokers.
    defaults: BTreeMap<String, String>,
}

impl ClusterSettings {
    /// Replaces the settings of a broker, or removes them.
    pub(super) fn set(&mut self, broker: BrokerId, settings: Option<&BrokerSettings>) {
        self.groups.retain(|_, brokers| {
            brokers.remove(&broker);
            !brokers.is_empty()
        });
        if let Some(settings) = settings {
            self.groups.entry(settings.clone()).or_default().insert(broker);
            self.defaults.extend(settings.defaults.clone());
        }

        for (name, value) in &mut self.defaults {
            // If no value is safer, one that is set precedes the built-in one.
            let set = self.groups.keys().filter_map(|it| it.defaults.get(name).cloned());
            let mut values = set.chain(self.groups.keys().filter_map(|it| it.default_of(name)));
            let chosen = match Safer::of(name) {
                Some(rule) => values.reduce(|one, other| rule.choose(&one, &other)),
                None => values.next(),
            };

            if let Some(chosen) = chosen {
                *value = chosen;
            }
        }
    }

    /// Returns the settings of a broker.
    pub fn of(&self, broker: BrokerId) -> Option<&BrokerSettings> {
        self.groups().find(|(_, brokers)| brokers.contains(&broker)).map(|(settings, _)| settings)
    }

    /// Returns all different settings, each with the brokers that have them.
    pub fn groups(&self) -> impl Iterator<Item = (&BrokerSettings, &BTreeSet<BrokerId>)> {
        self.groups.iter()
    }

    /// Returns whether no broker has reported its settings.
    pub fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    /// Returns whether a broker sets a default, or has done so.
    pub fn is_set(&self, name: &str) -> bool {
        self.defaults.contains_key(name)
    }

    /// Returns the value of a default that brokers inherit.
    pub fn inherited(&self, name: &str) -> Option<String> {
        self.defaults.get(name).cloned().or_else(|| topic_defaults::built_in(name))
    }

    /// Returns the value of a default that the brokers with these settings have.
    pub fn value(&self, settings: &BrokerSettings, name: &str) -> Option<String> {
        settings.default_of(name).or_else(|| self.inherited(name))
    }
}
