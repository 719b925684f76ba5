//! Configs as DescribeConfigs shows them: the value, its source, and the values that would apply
//! without it.

use std::collections::BTreeMap;

use super::broker::{BrokerConfig, node_id};
use super::broker_table::{broker_configs, broker_def};
use super::definition::{ConfigDef, Kind};
use super::ignored_flags::{is_alterable, is_shown};
use super::settings::{Settings, Source};
use super::topic::TopicOverrides;
use super::topic_table::TOPIC_CONFIGS;

/// A config as DescribeConfigs shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigEntry {
    /// The name.
    pub name: &'static str,
    /// The value; `None` for null and for sensitive configs.
    pub value: Option<String>,
    /// The source of the value.
    pub source: Source,
    /// Whether the config cannot be altered while the broker runs.
    pub read_only: bool,
    /// Whether the value is secret.
    pub sensitive: bool,
    /// The type.
    pub kind: Kind,
    /// A description in one line.
    pub doc: &'static str,
    /// All values that could apply, each with name and source. The first one is in force. Each
    /// value has the unit of its own name.
    pub synonyms: Vec<(&'static str, Option<String>, Source)>,
}

/// Shows the default of a config that follows from the cluster, in place of the table's.
pub fn show_default(entries: &mut [ConfigEntry], name: &str, default: impl FnOnce() -> usize) {
    let Some(entry) = entries.iter_mut().find(|entry| entry.name == name) else { return };
    let default = Some(default().to_string());

    for (_, value, _) in entry.synonyms.iter_mut().filter(|(.., it)| *it == Source::Default) {
        value.clone_from(&default);
    }
    if entry.source == Source::Default {
        entry.value = default;
    }
}

/// Returns the configs of a topic with these overrides, in the order of names.
pub fn describe_topic(broker: &BrokerConfig, overrides: &TopicOverrides) -> Vec<ConfigEntry> {
    describe_some_of_topic(broker, overrides, &|_| true)
}

/// Does the same for the configs whose names are wanted.
pub fn describe_some_of_topic(
    broker: &BrokerConfig,
    overrides: &TopicOverrides,
    is_wanted: &dyn Fn(&str) -> bool,
) -> Vec<ConfigEntry> {
    let shown = TOPIC_CONFIGS.iter().filter(|def| !def.hidden || overrides.contains_key(def.name));
    shown
        .filter(|def| is_wanted(def.name))
        .map(|def| topic_entry(broker, def, overrides.get(def.name)))
        .collect()
}

/// Returns the configs of the broker: first those with effect, then those without, each by name.
pub fn describe_broker(broker: &BrokerConfig) -> Vec<ConfigEntry> {
    describe_some_of_broker(broker, &|_| true)
}

/// Does the same for the configs whose names are wanted.
pub fn describe_some_of_broker(
    broker: &BrokerConfig,
    is_wanted: &dyn Fn(&str) -> bool,
) -> Vec<ConfigEntry> {
    let is_set = |def: &ConfigDef| broker.settings().get(def.name).is_some();
    let shown =
        broker_configs().filter(|def| is_wanted(def.name) && (is_shown(def) || is_set(def)));
    shown.map(|def| broker_entry(broker.settings(), def)).collect()
}

/// Describes the configs of a group that has set `own`. The broker's config of the same name, with
/// the prefix `group.`, gives the default.
pub fn describe_group(
    broker: &BrokerConfig,
    own: Option<&BTreeMap<String, String>>,
) -> Vec<ConfigEntry> {
    let config = &broker.groups.consumer;
    let described = config.defs.iter().map(|(&name, def)| {
        let set = own.and_then(|own| own.get(name));
        let mut synonyms =
            Vec::from_iter(set.map(|value| (name, Some(value.clone()), Source::Group)));

        let of_broker = broker_def(&format!("group.{name}"));
        synonyms.extend(match of_broker {
            Some(of_broker) => broker_entry(broker.settings(), of_broker).synonyms,
            None => vec![(name, Some(def.default.clone()), Source::Default)],
        });

        ConfigEntry {
            name,
            value: Some(config.text(own, name).to_owned()),
            source: synonyms.first().map_or(Source::Default, |(.., source)| *source),
            read_only: false,
            sensitive: false,
            synonyms,
            kind: def.kind(),
            doc: of_broker.map_or("", |def| def.doc),
        }
    });

    described.collect()
}

fn topic_entry(
    broker: &BrokerConfig,
    def: &'static ConfigDef,
    own: Option<&String>,
) -> ConfigEntry {
    let settings = broker.settings();
    let mut synonyms: Vec<_> =
        own.map(|value| (def.name, Some(value.clone()), Source::Topic)).into_iter().collect();
    synonyms.extend(def.synonyms.iter().flat_map(|synonym| layers(settings, synonym.name)));

    // Kafka lists the default only of the first synonym, and `log.retention.ms` has none.
    let first = def.synonyms.first().and_then(|synonym| broker_def(synonym.name));
    if let Some(ConfigDef { name, default: Some(value), .. }) = first {
        synonyms.push((name, Some(value.to_string()), Source::Default));
    }

    let value = own.cloned().or_else(|| settings.effective(def));
    entry(def, value, synonyms, false)
}

fn broker_entry(settings: &Settings, def: &'static ConfigDef) -> ConfigEntry {
    let mut synonyms: Vec<_> = layers(settings, def.name).collect();
    synonyms.extend(def.synonyms.iter().flat_map(|synonym| layers(settings, synonym.name)));
    if let Some((name, value)) = default_of(def) {
        synonyms.push((name, Some(value), Source::Default));
    }

    let value = match def.name {
        // Both names are for the same value.
        "broker.id" | "node.id" => Some(node_id(settings).to_string()),
        _ => settings.effective(def),
    };

    entry(def, value, synonyms, !is_alterable(def) || is_coarse(def.name))
}

/// Returns true if a config has a coarse unit. If a config exists in several units, Kafka alters
/// only the finest one dynamically, and tools rely on what is shown. Here all can be altered.
fn is_coarse(name: &str) -> bool {
    name.ends_with(".hours") || name.ends_with(".minutes")
}

fn entry(
    def: &'static ConfigDef,
    value: Option<String>,
    mut synonyms: Vec<(&'static str, Option<String>, Source)>,
    read_only: bool,
) -> ConfigEntry {
    let source = synonyms.first().map_or(Source::Default, |(_, _, source)| *source);
    let sensitive = def.is_sensitive();
    if sensitive {
        synonyms.iter_mut().for_each(|(_, value, _)| *value = None);
    }

    let value = value.filter(|_| !sensitive);
    ConfigEntry {
        name: def.name,
        value,
        source,
        read_only,
        sensitive,
        kind: def.kind,
        doc: def.doc,
        synonyms,
    }
}

type Layer = (&'static str, Option<String>, Source);

fn layers(settings: &Settings, name: &'static str) -> impl Iterator<Item = Layer> {
    settings.layers(name).map(move |(value, source)| (name, Some(value.to_string()), source))
}

/// Returns the default value with its name. If a synonym has a default, its name is returned, as
/// Kafka does.
fn default_of(def: &ConfigDef) -> Option<(&'static str, String)> {
    let of_synonym =
        def.synonyms.iter().find_map(|s| Some((s.name, broker_def(s.name)?.default?.to_string())));
    of_synonym.or_else(|| Some((def.name, def.default?.to_string())))
}

#[cfg(test)]
mod tests {
    use super::{ConfigEntry, Source, describe_broker, describe_topic};
    use crate::config::topic_table::TOPIC_CONFIGS;
    use crate::config::{BrokerConfig, Settings, TopicOverrides};

    fn find<'a>(entries: &'a [ConfigEntry], name: &str) -> &'a ConfigEntry {
        entries.iter().find(|e| e.name == name).unwrap()
    }

    fn broker() -> BrokerConfig {
        let mut settings = Settings::new();
        settings.set("log.retention.hours", "24").unwrap();
        settings.set("ssl.key.password", "secret").unwrap();
        BrokerConfig::new(settings)
    }

    #[test]
    fn all_topic_configs_are_described_with_their_sources() {
        let overrides = TopicOverrides::from([("retention.ms".to_string(), "5".to_string())]);
        let entries = describe_topic(&broker(), &overrides);
        assert_eq!(entries.len(), TOPIC_CONFIGS.iter().filter(|def| !def.hidden).count());

        let own = find(&entries, "retention.ms");
        assert_eq!((own.value.as_deref(), own.source), (Some("5"), Source::Topic));
        let chain: Vec<_> =
            own.synonyms.iter().map(|(n, v, s)| (*n, v.as_deref().unwrap(), *s)).collect();
        assert_eq!(
            chain,
            [
                ("retention.ms", "5", Source::Topic),
                ("log.retention.hours", "24", Source::StaticBroker)
            ]
        );

        let inherited = describe_topic(&broker(), &TopicOverrides::new());
        let inherited = find(&inherited, "retention.ms");
        assert_eq!(
            (inherited.value.as_deref(), inherited.source),
            (Some("86400000"), Source::StaticBroker)
        );
        assert_eq!(find(&entries, "segment.bytes").source, Source::Default);
    }

    #[test]
    fn default_is_a_synonym_only_under_the_first_name() {
        let entries = describe_topic(&BrokerConfig::new(Settings::new()), &TopicOverrides::new());

        for (name, value) in [("retention.ms", "604800000"), ("segment.jitter.ms", "0")] {
            let entry = find(&entries, name);
            assert_eq!((entry.value.as_deref(), &entry.synonyms[..]), (Some(value), &[][..]));
        }

        let default = ("log.segment.bytes", Some("1073741824".to_string()), Source::Default);
        assert_eq!(find(&entries, "segment.bytes").synonyms, [default]);
    }

    #[test]
    fn a_sensitive_value_is_null_wherever_it_is_shown() {
        let entries = describe_broker(&broker());
        let secret = find(&entries, "ssl.key.password");
        assert!(secret.sensitive && secret.value.is_none());
        assert!(secret.synonyms.iter().all(|(_, value, _)| value.is_none()));
        assert_eq!(secret.source, Source::StaticBroker);
    }

    #[test]
    fn what_is_read_at_the_start_is_read_only() {
        let entries = describe_broker(&broker());
        assert!(find(&entries, "node.id").read_only);
        assert!(!find(&entries, "num.partitions").read_only);
        assert!(find(&entries, "log.retention.hours").read_only, "as in Kafka");

        let hours = find(&entries, "log.retention.ms");
        assert_eq!(
            (hours.value.as_deref(), hours.source),
            (Some("86400000"), Source::StaticBroker)
        );
    }

    #[test]
    fn both_names_of_a_brokers_id_tell_it() {
        for set in ["broker.id", "node.id"] {
            let mut settings = Settings::new();
            settings.set(set, "7").unwrap();
            let entries = describe_broker(&BrokerConfig::new(settings));
            let told = ["broker.id", "node.id"].map(|name| find(&entries, name).value.as_deref());
            assert_eq!(told, [Some("7"); 2], "{set}");
        }
    }

    #[test]
    fn a_hidden_config_is_shown_where_it_is_set() {
        let set = TopicOverrides::from([("internal.segment.bytes".to_string(), "100".to_string())]);
        assert_eq!(
            find(&describe_topic(&broker(), &set), "internal.segment.bytes").value.as_deref(),
            Some("100")
        );
        let unset = describe_topic(&broker(), &TopicOverrides::new());
        assert!(unset.iter().all(|e| e.name != "internal.segment.bytes"));
    }

    #[test]
    fn broker_config_is_the_default_of_groups() {
        let mut settings = Settings::new();
        settings.set("group.consumer.assignment.interval.ms", "2000").unwrap();
        let entries = super::describe_group(&BrokerConfig::new(settings), None);

        let interval = find(&entries, "consumer.assignment.interval.ms");
        assert_eq!(
            (interval.value.as_deref(), interval.source),
            (Some("2000"), Source::StaticBroker)
        );
        assert_eq!(interval.synonyms[0].0, "group.consumer.assignment.interval.ms");
    }
}
