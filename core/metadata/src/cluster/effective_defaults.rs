//! The defaults for topics that apply on a broker: its own, those that it remembers or inherits, and
//! those of other brokers that keep more records.

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::config::security::AUTHORIZER;
use quipu_base::config::topic_defaults::{NOT_SET, Safer};
use quipu_base::config::{BrokerConfig, ConfigDef, Settings, topic_defaults};
use quipu_protocol::ids::BrokerId;

use crate::cluster::broker_settings::BrokerSettings;
use crate::cluster::cluster_settings::ClusterSettings;
use crate::cluster::image::{Configs, MetadataImage};
use crate::cluster::records::ConfigOwner;

/// The most brokers that are named for one value.
const BROKERS_SHOWN: usize = 10;

/// The values of one setting, each with some of the brokers that have it.
type Values = BTreeMap<String, BTreeSet<BrokerId>>;

/// The reason why brokers must not leave: they alone have the default that keeps the most records.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "The cluster's {name} would change from '{now}' to '{then}', which the remaining brokers set, \
     and more records would be deleted. Choose a value for all brokers first: `quipu kafka \
     kafka-configs --entity-type brokers --entity-default --alter --add-config {name}=VALUE`."
)]
pub struct RetentionWouldFall {
    name: &'static str,
    now: String,
    then: String,
}

impl MetadataImage {
    /// Returns the settings that apply on a broker with these static and dynamic configs of its own,
    /// and the reasons why some dynamic ones are ignored.
    pub fn effective_settings(
        &self,
        config: &BrokerConfig,
        own: &Configs,
    ) -> (Settings, Vec<String>) {
        let mut settings = config.settings().clone();
        let ignored = settings.set_dynamic(&self.dynamic_configs(ConfigOwner::Cluster), own);
        self.adopt_authorizer_and_rack(config.node_id, &mut settings);
        if self.safeguards.settings.is_empty() {
            return (settings, ignored);
        }

        // A dedicated controller reports none of its own, and checks the configs of topics with them.
        for def in topic_defaults::all() {
            let adopted = self.adopted(config, &settings, def);

            if adopted.is_some() && adopted != topic_defaults::value_of(&settings, def) {
                settings.adopt(def.name, adopted.as_deref().filter(|it| *it != NOT_SET));
            }
        }
        (settings, ignored)
    }

    /// Describes each setting in which the brokers differ.
    pub fn setting_differences(&self) -> Vec<String> {
        let cluster = &self.safeguards.settings;
        let mut all: BTreeMap<&str, Values> =
            self.defaults_in_use().map(|def| (def.name, self.values(cluster, def))).collect();

        for (settings, brokers) in cluster.groups() {
            for (name, value) in settings.protections() {
                all.entry(name)
                    .or_default()
                    .entry(value)
                    .or_default()
                    .extend(brokers.iter().take(BROKERS_SHOWN));
            }
        }
        all.iter()
            .filter(|(_, values)| values.len() > 1)
            .map(|(name, values)| describe(name, values))
            .chain(cluster.copy_differences())
            .collect()
    }

    /// Returns the defaults for topics that are in effect, as far as they are set.
    pub fn defaults_in_effect(&self) -> BTreeMap<String, String> {
        let cluster = &self.safeguards.settings;
        let in_effect = |def: &ConfigDef| {
            let values = self.values(cluster, def);
            let value = safest(def.name, &values).or_else(|| values.into_keys().next())?;

            (value != NOT_SET).then(|| (def.name.to_owned(), value))
        };

        self.defaults_in_use().filter_map(in_effect).collect()
    }

    /// Checks that no retention or compaction would delete more records without these brokers.
    pub fn check_retention_without(&self, leaving: &[BrokerId]) -> Result<(), RetentionWouldFall> {
        let mut rest = self.safeguards.settings.clone();
        leaving.iter().for_each(|broker| rest.set(*broker, None));

        for def in self.defaults_in_use().filter(|def| topic_defaults::deletes_records(def.name)) {
            let now = safest(def.name, &self.values(&self.safeguards.settings, def));
            let then = safest(def.name, &self.values(&rest, def));

            if let Some((now, then)) = now.zip(then).filter(|(now, then)| now != then) {
                return Err(RetentionWouldFall { name: def.name, now, then });
            }
        }
        Ok(())
    }

    /// Returns the defaults that may differ from the built-in ones on some broker.
    fn defaults_in_use(&self) -> impl Iterator<Item = &'static ConfigDef> {
        let is_dynamic = |def| {
            self.broker_configs.values().any(|it| topic_defaults::value_in(it, def).is_some())
        };
        topic_defaults::all()
            .filter(move |def| self.safeguards.settings.is_set(def.name) || is_dynamic(def))
    }

    /// Returns the value of a default that applies instead of a broker's own, if one may.
    fn adopted(
        &self,
        config: &BrokerConfig,
        settings: &Settings,
        def: &ConfigDef,
    ) -> Option<String> {
        let cluster = &self.safeguards.settings;
        let is_set = topic_defaults::is_set(settings, def);
        let remembers = |reported: &BrokerSettings| {
            let value = reported.defaults.get(def.name);
            value.is_some_and(|it| topic_defaults::protects_more(def.name, it))
        };

        let own = match cluster.of(config.node_id) {
            _ if !is_set && config.cluster.is_controller_only => cluster.inherited(def.name),
            Some(reported) if !is_set && (reported.inherits || remembers(reported)) => {
                cluster.value(reported, def.name)
            }
            _ => topic_defaults::value_of(settings, def),
        }?;

        let Some(rule) = Safer::of(def.name) else { return Some(own) };
        let values = self.values(cluster, def);

        Some(values.keys().fold(own, |safest, other| rule.choose(&safest, other)))
    }

    /// Returns the values that the brokers have of a default, by Kafka's order of precedence.
    fn values(&self, cluster: &ClusterSettings, def: &ConfigDef) -> Values {
        let dynamic = |owner| topic_defaults::value_in(self.broker_configs.get(&owner)?, def);
        let mut values = Values::new();

        for owner in self.broker_configs.keys() {
            if let ConfigOwner::Broker(broker) = *owner
                && cluster.of(broker).is_some()
                && let Some(value) = dynamic(*owner)
            {
                values.entry(value).or_default().insert(broker);
            }
        }

        for (settings, brokers) in cluster.groups() {
            let value = dynamic(ConfigOwner::Cluster).or_else(|| cluster.value(settings, def.name));
            let others = brokers.iter().filter(|id| dynamic(ConfigOwner::Broker(**id)).is_none());

            if let Some(value) = value {
                values.entry(value).or_default().extend(others.take(BROKERS_SHOWN));
            }
        }
        values.retain(|_, brokers| !brokers.is_empty());
        values
    }
}

/// Returns the value that keeps the most records, if the setting protects any.
fn safest(name: &str, values: &Values) -> Option<String> {
    let rule = Safer::of(name)?;
    values.keys().cloned().reduce(|one, other| rule.choose(&one, &other))
}

fn describe(name: &str, values: &Values) -> String {
    let each = values.iter().map(|(value, brokers)| {
        let ids: Vec<String> = brokers.iter().map(ToString::to_string).collect();
        format!("{value} on broker {}", ids.join(","))
    });

    let result = match safest(name, values).as_deref() {
        Some("") => "none of them applies, so all records are kept".to_owned(),
        Some(NOT_SET) => "the default applies on all, since it keeps more records".to_owned(),
        Some(value) => format!("{value} applies on all, since it keeps more records"),
        None if name == AUTHORIZER => "if there are ACLs, all brokers enforce them".to_owned(),
        None => "each broker applies its own".to_owned(),
    };
    format!("{name} is {}; {result}", each.collect::<Vec<_>>().join(" and "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::records::MetadataRecord;

    const UNCLEAN: &str = "unclean.leader.election.enable";

    #[test]
    fn dedicated_controller_does_not_overrule_a_safer_broker() {
        let mut own = Settings::new();
        for (name, value) in [
            ("node.id", "9"),
            ("process.roles", "controller"),
            ("quipu.voters", "9@controller:9093"),
            (UNCLEAN, "true"),
        ] {
            own.set(name, value).unwrap();
        }
        let config = BrokerConfig::new(own);

        let is_unclean_beside = |value: &str| {
            let defaults = [(UNCLEAN.to_owned(), value.to_owned())].into();
            let settings = BrokerSettings { defaults, ..BrokerSettings::default() };
            let mut image = MetadataImage::default();

            image.apply(&MetadataRecord::SettingsReported(BrokerId(1), Some(settings.into())));

            let (settings, _) = image.effective_settings(&config, &Configs::new());
            BrokerConfig::new(settings).topic_defaults().unclean_leader_election
        };

        assert_eq!(["false", "true"].map(is_unclean_beside), [false, true]);
    }
}
