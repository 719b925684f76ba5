//! The broker configs that shape topics, which belong to the whole cluster, and which of two values
//! keeps more records.

use super::broker_table::broker_def;
use super::definition::{ConfigDef, ConfigEffect};
use super::list::words;
use super::settings::{Settings, scaled};
use super::topic::TopicOverrides;
use super::topic_table::TOPIC_CONFIGS;

/// The config with the replication factor of a topic that is created without one.
pub const DEFAULT_FACTOR: &str = "default.replication.factor";
/// The config with the number of replicas that must be in sync.
pub const MIN_ISR: &str = "min.insync.replicas";
/// The replicas of a new topic without [`DEFAULT_FACTOR`], if the cluster has as many brokers.
pub const REPLICAS: usize = 3;
/// The replicas that must be in sync without [`MIN_ISR`], if a partition has [`REPLICAS`] or more.
pub const IN_SYNC: usize = 2;
/// Stands for the value of those two configs while they follow from the cluster.
pub const NOT_SET: &str = "not set";

/// The defaults that no topic config takes its value from.
const OTHERS: [&str; 5] = [
    "num.partitions",
    DEFAULT_FACTOR,
    "auto.create.topics.enable",
    "delete.topic.enable",
    "offsets.retention.minutes",
];

/// The value of a config that keeps more records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Safer {
    /// The greater number. A negative one has no limit.
    Greater,
    /// The greater number. [`NOT_SET`] lies between 1 and [`IN_SYNC`].
    MoreInSync,
    /// `false`.
    Off,
    /// The words that both lists have.
    CommonWords,
}

impl Safer {
    /// Returns the rule for a config, if the config protects records.
    pub fn of(name: &str) -> Option<Safer> {
        match name {
            "log.retention.ms"
            | "log.retention.bytes"
            | "log.cleaner.delete.retention.ms"
            | "log.cleaner.min.compaction.lag.ms"
            | "offsets.retention.minutes" => Some(Safer::Greater),
            MIN_ISR => Some(Safer::MoreInSync),
            "unclean.leader.election.enable" | "delete.topic.enable" => Some(Safer::Off),
            "log.cleanup.policy" => Some(Safer::CommonWords),
            _ => None,
        }
    }

    /// Returns a value that keeps all that either one keeps. If `one` does, that is `one`.
    pub fn choose(self, one: &str, other: &str) -> String {
        let limit = |value: &str| value.parse::<u64>().unwrap_or(u64::MAX);
        let in_sync = |value: &str| match value {
            NOT_SET => (IN_SYNC as u64, false),
            number => (limit(number), true),
        };
        let is_off = |value: &str| value.eq_ignore_ascii_case("false");
        let is_common = |word: &&str| words(other).any(|it| it == *word);

        match self {
            Safer::Greater if limit(other) > limit(one) => other.to_owned(),
            Safer::MoreInSync if in_sync(other) > in_sync(one) => other.to_owned(),
            Safer::Off if is_off(other) && !is_off(one) => other.to_owned(),
            Safer::CommonWords if !words(one).all(|word| is_common(&word)) => {
                words(one).filter(is_common).collect::<Vec<_>>().join(",")
            }
            Safer::Greater | Safer::MoreInSync | Safer::Off | Safer::CommonWords => one.to_owned(),
        }
    }
}

/// Returns whether a default says which records retention or compaction deletes.
pub fn deletes_records(name: &str) -> bool {
    name.starts_with("log.") && Safer::of(name).is_some()
}

/// Returns the defaults for topics, each under its most specific name.
pub fn all() -> impl Iterator<Item = &'static ConfigDef> {
    let of_topics = TOPIC_CONFIGS.iter().filter(|def| def.effect != ConfigEffect::Ignored);
    let names = of_topics.filter_map(|def| Some(def.synonyms.first()?.name));

    names.chain(OTHERS).filter_map(broker_def)
}

/// Returns whether a default follows from the number of brokers or replicas, unless it is set.
pub fn follows_cluster(name: &str) -> bool {
    matches!(name, DEFAULT_FACTOR | MIN_ISR)
}

/// Returns whether a value protects some records that would be less safe without it.
pub fn protects_more(name: &str, value: &str) -> bool {
    match Safer::of(name) {
        Some(rule) => if_unset(name).is_some_and(|unset| rule.choose(&unset, value) != unset),
        None => name == DEFAULT_FACTOR && value.parse().is_ok_and(|it: usize| it > REPLICAS),
    }
}

/// Returns the value of a default that nobody has set, or [`NOT_SET`].
pub fn if_unset(name: &str) -> Option<String> {
    if follows_cluster(name) { Some(NOT_SET.to_owned()) } else { built_in(name) }
}

/// Returns the value of a default in some settings, or [`NOT_SET`].
pub fn value_of(settings: &Settings, def: &ConfigDef) -> Option<String> {
    match settings.get(def.name) {
        None if follows_cluster(def.name) => Some(NOT_SET.to_owned()),
        _ => settings.effective(def),
    }
}

/// Returns whether some settings have a default, under any of its names.
pub fn is_set(settings: &Settings, def: &ConfigDef) -> bool {
    def.synonyms.iter().map(|it| it.name).chain([def.name]).any(|name| settings.get(name).is_some())
}

/// Returns the value that the table gives a config. The metadata image depends on it.
pub fn built_in(name: &str) -> Option<String> {
    Settings::new().effective(broker_def(name)?)
}

/// Returns the value that some configs give a default, under any of its names.
pub fn value_in(configs: &TopicOverrides, def: &ConfigDef) -> Option<String> {
    let of_synonym =
        || def.synonyms.iter().find_map(|it| Some(scaled(configs.get(it.name)?.trim(), it.scale)));
    configs.get(def.name).map(|value| value.trim().to_owned()).or_else(of_synonym)
}

/// Returns the defaults that the file, the environment or flags set.
pub fn fixed(settings: &Settings) -> TopicOverrides {
    let fixed = settings.fixed().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    all().filter_map(|def| Some((def.name.to_owned(), value_in(&fixed, def)?))).collect()
}

#[test]
fn safer_value_keeps_what_either_keeps() {
    for (name, one, other, safer) in [
        ("log.retention.ms", "-1", "1000", "-1"),
        ("log.retention.bytes", "900", "1000", "1000"),
        ("delete.topic.enable", "true", "FALSE", "FALSE"),
        ("log.cleanup.policy", "compact, delete", "compact", "compact"),
        ("log.cleanup.policy", "delete", "compact", ""),
    ] {
        let rule = Safer::of(name).expect("it protects records");

        assert_eq!([rule.choose(one, other), rule.choose(other, one)], [safer; 2]);
        assert!(all().any(|def| def.name == name));
        assert!(Settings::new().set(name, safer).is_ok());
    }
}

#[test]
fn only_values_beyond_the_default_protect_more() {
    for (name, more, not_more) in [
        ("log.retention.ms", "-1", "604800000"),
        ("log.retention.ms", "604800001", "1000"),
        ("log.cleanup.policy", "compact", "compact,delete"),
        ("delete.topic.enable", "false", "true"),
        (MIN_ISR, "2", "1"),
        (DEFAULT_FACTOR, "4", "3"),
    ] {
        assert!(protects_more(name, more) && !protects_more(name, not_more), "{name}");
    }
    assert!(!protects_more("unclean.leader.election.enable", "true"));
    assert!(!protects_more("num.partitions", "100"));
}
