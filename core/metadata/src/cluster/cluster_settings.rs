//! The settings of all brokers, and the defaults for topics that follow from them.

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::config::topic_defaults;
use quipu_base::config::topic_defaults::{DEFAULT_FACTOR, Safer, follows_cluster, protects_more};
use quipu_protocol::ids::BrokerId;
use serde::{Deserialize, Serialize};

use crate::cluster::broker_settings::{AuthorizerMode, BrokerSettings, copies_protect_more};

/// The settings that the registered brokers have reported. Dedicated controllers have none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterSettings {
    /// The brokers by their settings, since most have the same.
    groups: BTreeMap<BrokerSettings, BTreeSet<BrokerId>>,
    /// The defaults that brokers inherit, if any has ever set them. They outlast those brokers.
    defaults: BTreeMap<String, String>,
    /// The upload interval and the delete delay that apply.
    pub(super) copies: BTreeMap<String, i64>,
}

impl ClusterSettings {
    /// Returns the settings of a restored cluster, whose only broker inherits the authorizer, and
    /// these values as far as they do not protect less than the built-in ones.
    pub(super) fn restored(
        &self,
        broker: BrokerId,
        mut defaults: BTreeMap<String, String>,
        mut copies: BTreeMap<String, i64>,
    ) -> ClusterSettings {
        let is_protection = |name: &str| Safer::of(name).is_some() || name == DEFAULT_FACTOR;
        defaults.retain(|name, value| !is_protection(name) || protects_more(name, value));
        copies.retain(|name, ms| copies_protect_more(name, *ms));

        let has_authorizer = self.groups.keys().any(|it| it.authorizer != AuthorizerMode::Off);
        let authorizer = if has_authorizer { AuthorizerMode::On } else { AuthorizerMode::Off };
        let settings = BrokerSettings { inherits: true, authorizer, ..BrokerSettings::default() };

        ClusterSettings { groups: [(settings, [broker].into())].into(), defaults, copies }
    }

    /// Replaces the settings of a broker, or removes them.
    pub(super) fn set(&mut self, broker: BrokerId, settings: Option<&BrokerSettings>) {
        self.groups.retain(|_, brokers| {
            brokers.remove(&broker);
            !brokers.is_empty()
        });

        match settings {
            Some(settings) => self.add(broker, settings),
            None if self.defaults.iter().any(|(name, value)| self.would_fall(name, value)) => {
                self.let_all_inherit()
            }
            None => {}
        }

        self.defaults = self
            .defaults
            .iter()
            .map(|(name, value)| (name.clone(), self.common(name, value)))
            .collect();
        self.agree_on_copies();
    }

    fn add(&mut self, broker: BrokerId, settings: &BrokerSettings) {
        self.groups.entry(settings.clone()).or_default().insert(broker);

        for (name, value) in &settings.defaults {
            self.defaults
                .entry(name.clone())
                .or_insert_with(|| topic_defaults::built_in(name).unwrap_or_else(|| value.clone()));
        }
    }

    /// Returns the value of a default that follows from the brokers' settings. Those that inherit
    /// it stand by the value so far, so that no single broker can lower it.
    fn common(&self, name: &str, so_far: &str) -> String {
        let set = self.groups.keys().filter_map(|it| it.defaults.get(name).cloned());
        let all = self.groups.keys().map(|it| it.default_of(name));

        let chosen = match Safer::of(name) {
            Some(rule) => all
                .map(|own| own.unwrap_or_else(|| so_far.to_owned()))
                .reduce(|one, other| rule.choose(&one, &other)),
            None => set.chain(all.flatten()).next(),
        };

        chosen.unwrap_or_else(|| so_far.to_owned())
    }

    fn would_fall(&self, name: &str, so_far: &str) -> bool {
        Safer::of(name).is_some() && self.common(name, so_far) != so_far
    }

    /// Keeps the defaults of a broker that leaves, on the brokers that set none of their own.
    fn let_all_inherit(&mut self) {
        for (settings, brokers) in std::mem::take(&mut self.groups) {
            self.groups
                .entry(BrokerSettings { inherits: true, ..settings })
                .or_default()
                .extend(brokers);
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
        let is_chosen = |value: &&String| {
            !follows_cluster(name) || protects_more(name, value) || self.is_set_by_all(name)
        };

        self.defaults
            .get(name)
            .filter(is_chosen)
            .cloned()
            .or_else(|| topic_defaults::if_unset(name))
    }

    /// Returns whether all brokers that do not inherit set a default or, without those, all brokers.
    fn is_set_by_all(&self, name: &str) -> bool {
        let all_inherit = self.groups.keys().all(|it| it.inherits);

        self.groups.keys().all(|it| it.defaults.contains_key(name) || it.inherits && !all_inherit)
    }

    /// Returns the value of a default that the brokers with these settings have.
    pub fn value(&self, settings: &BrokerSettings, name: &str) -> Option<String> {
        match settings.defaults.get(name) {
            Some(value) => Some(value.clone()),
            None if settings.inherits => self.inherited(name),
            None => topic_defaults::if_unset(name),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RETENTION: &str = "log.retention.ms";

    /// Reports the settings of a broker, and returns the cluster's retention.
    fn report(
        cluster: &mut ClusterSettings,
        id: i32,
        retention: Option<&str>,
        inherits: bool,
    ) -> String {
        let defaults =
            retention.map(|value| (RETENTION.into(), value.into())).into_iter().collect();

        cluster
            .set(BrokerId(id), Some(&BrokerSettings { defaults, inherits, ..Default::default() }));
        cluster.inherited(RETENTION).unwrap()
    }

    #[test]
    fn retention_falls_only_once_every_broker_sets_it() {
        let cluster = &mut ClusterSettings::default();

        assert_eq!(report(cluster, 1, Some("900"), false), "900");
        assert_eq!(report(cluster, 2, None, true), "900");
        assert_eq!(report(cluster, 1, Some("5"), false), "900");
        assert_eq!(report(cluster, 2, Some("5"), true), "5");
    }

    #[test]
    fn retention_outlasts_the_only_broker_that_sets_it() {
        let cluster = &mut ClusterSettings::default();

        report(cluster, 1, Some("-1"), false);
        report(cluster, 2, None, false);
        cluster.set(BrokerId(1), None);

        assert_eq!(cluster.value(cluster.of(BrokerId(2)).unwrap(), RETENTION).unwrap(), "-1");
    }
}
