//! Altering a config, as in IncrementalAlterConfigs (KIP-339).

use super::broker::BrokerConfig;
use super::broker_table::broker_def;
use super::definition::{ConfigDef, Kind};
use super::error::ConfigError;
use super::listener_security::split_store_config;
use super::settings::{alterable, check_unknown};
use super::topic::{TopicOverrides, known};
use super::value_validation::{validate, words};

/// An operation on one config (Kafka: `AlterConfigOp.OpType`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AlterOp {
    /// Sets the value.
    Set,
    /// Deletes the value, so that the default applies.
    Delete,
    /// Adds words to a list, if they are not in it yet.
    Append,
    /// Removes words from a list.
    Subtract,
}

impl AlterOp {
    /// Returns the operation with this number in the protocol.
    pub fn from_code(code: i8) -> Option<AlterOp> {
        match code {
            0 => Some(AlterOp::Set),
            1 => Some(AlterOp::Delete),
            2 => Some(AlterOp::Append),
            3 => Some(AlterOp::Subtract),
            _ => None,
        }
    }
}

/// The reason why a config cannot be altered.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unalterable {
    /// The request is invalid, whatever the value: INVALID_REQUEST.
    #[error(transparent)]
    Request(ConfigError),
    /// The config does not exist, or the value is invalid: INVALID_CONFIG.
    #[error(transparent)]
    Config(ConfigError),
}

/// The largest number of unknown configs in one layer of a broker's dynamic configs. They are kept
/// because a Kafka broker keeps them for its plugins.
const MAX_UNKNOWN: usize = 100;
/// The longest name or value of an unknown config, in bytes.
const LONGEST_UNKNOWN: usize = 4096;
/// The longest value of a keystore or a truststore, which may be PEM text, in bytes.
const LONGEST_STORE: usize = 128 << 10;

/// Alters one config in a topic's overrides, after checking it by itself. After all operations,
/// check the result with [`validate_overrides`](super::validate_overrides).
pub fn alter_topic(
    broker: &BrokerConfig,
    overrides: &mut TopicOverrides,
    name: &str,
    op: AlterOp,
    value: Option<&str>,
) -> Result<(), Unalterable> {
    let Some(value) = new_value(overrides, name, op, value)? else { return Ok(()) };
    let def = known(name).map_err(Unalterable::Config)?;
    set(broker, overrides, def, op, value).map_err(Unalterable::Config)
}

/// Alters one dynamic config of this broker, or of all brokers, if it can be altered. An invalid
/// value is an invalid request here, as in Kafka (KAFKA-13609).
pub fn alter_broker(
    broker: &BrokerConfig,
    dynamic: &mut TopicOverrides,
    name: &str,
    op: AlterOp,
    value: Option<&str>,
) -> Result<(), Unalterable> {
    let Some(value) = new_value(dynamic, name, op, value)? else { return Ok(()) };
    if broker_def(name).is_none() {
        check_unknown(name).map_err(Unalterable::Request)?;
        return set_unknown(dynamic, name, op, value).map_err(Unalterable::Config);
    }

    let def = alterable(name).map_err(Unalterable::Request)?;
    if def.name == "max.connections.per.ip"
        && value.parse() == Ok(0)
        && broker.limits.connections_per_ip_overrides.is_empty()
    {
        return Err(Unalterable::Request(ConfigError::NoConnections));
    }

    let refused = if op == AlterOp::Set { Unalterable::Request } else { Unalterable::Config };
    set(broker, dynamic, def, op, value).map_err(refused)
}

/// Returns the new value. `Delete` removes the config at once, whatever its name, so that configs
/// left by an older version can be cleaned up. Other operations need a value.
fn new_value<'a>(
    values: &mut TopicOverrides,
    name: &str,
    op: AlterOp,
    value: Option<&'a str>,
) -> Result<Option<&'a str>, Unalterable> {
    if op == AlterOp::Delete {
        values.remove(name);
        return Ok(None);
    }

    let value = value.ok_or_else(|| Unalterable::Request(ConfigError::NullValue(name.into())))?;
    Ok(Some(value.trim()))
}

fn set(
    broker: &BrokerConfig,
    values: &mut TopicOverrides,
    def: &ConfigDef,
    op: AlterOp,
    value: &str,
) -> Result<(), ConfigError> {
    let current = || {
        let set = values.get(def.name).cloned();
        set.or_else(|| broker.settings().effective(def)).unwrap_or_default()
    };
    let new = match op {
        AlterOp::Append | AlterOp::Subtract if def.kind != Kind::List => {
            return Err(ConfigError::NotAList(def.name));
        }
        AlterOp::Append => appended(&current(), value),
        AlterOp::Subtract => subtracted(&current(), value),
        AlterOp::Set | AlterOp::Delete => value.to_string(),
    };

    validate(def, &new)?;
    values.insert(def.name.to_string(), new);
    Ok(())
}

fn set_unknown(
    values: &mut TopicOverrides,
    name: &str,
    op: AlterOp,
    value: &str,
) -> Result<(), ConfigError> {
    let unknown =
        values.keys().filter(|other| *other != name && broker_def(other).is_none()).count();
    if op != AlterOp::Set {
        return Err(ConfigError::UnknownList(name.to_owned()));
    }

    let longest = if split_store_config(name).is_some() { LONGEST_STORE } else { LONGEST_UNKNOWN };
    if unknown >= MAX_UNKNOWN || name.len() > LONGEST_UNKNOWN || value.len() > longest {
        return Err(ConfigError::NoRoomForUnknown {
            name: name.to_owned(),
            max_count: MAX_UNKNOWN,
            max_bytes: longest,
        });
    }
    values.insert(name.to_string(), value.to_string());
    Ok(())
}

pub(super) fn appended(current: &str, value: &str) -> String {
    let mut list: Vec<&str> = words(current).collect();
    for word in words(value) {
        if !list.contains(&word) {
            list.push(word);
        }
    }
    list.join(",")
}

pub(super) fn subtracted(current: &str, value: &str) -> String {
    let gone: Vec<&str> = words(value).collect();
    words(current).filter(|word| !gone.contains(word)).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::{AlterOp, MAX_UNKNOWN, Unalterable, alter_broker, alter_topic};
    use crate::config::{BrokerConfig, TopicConfig, TopicOverrides};

    fn altered(name: &str, ops: &[(AlterOp, Option<&str>)]) -> Result<Option<String>, Unalterable> {
        let mut overrides = TopicOverrides::new();
        ops.iter().try_for_each(|op| {
            alter_topic(&BrokerConfig::default(), &mut overrides, name, op.0, op.1)
        })?;
        Ok(overrides.get(name).cloned())
    }

    /// Returns the kind of the refusal, and its message.
    fn refused(altered: Result<impl std::fmt::Debug, Unalterable>) -> (&'static str, String) {
        match altered {
            Ok(done) => panic!("it was altered: {done:?}"),
            Err(Unalterable::Request(why)) => ("request", why.to_string()),
            Err(Unalterable::Config(why)) => ("config", why.to_string()),
        }
    }

    #[test]
    fn append_starts_from_the_effective_value() {
        let append = (AlterOp::Append, Some("compact"));
        assert_eq!(
            altered("cleanup.policy", &[append, append]),
            Ok(Some("delete,compact".to_string()))
        );
        let subtract = (AlterOp::Subtract, Some("delete"));
        assert_eq!(altered("cleanup.policy", &[append, subtract]), Ok(Some("compact".to_string())));
    }

    #[test]
    fn delete_restores_default_and_removes_unknown_configs() {
        let ops = [(AlterOp::Set, Some("5")), (AlterOp::Delete, None)];
        assert_eq!(altered("retention.ms", &ops), Ok(None));
        assert_eq!(altered("left.behind", &[(AlterOp::Delete, None)]), Ok(None));
    }

    #[test]
    fn invalid_alterations_are_refused() {
        for (name, op, kind, words) in [
            ("retention.ms", (AlterOp::Append, Some("5")), "config", "is not a list"),
            ("retention.ms", (AlterOp::Set, None), "request", "Null value not supported"),
            ("cleanup.policy", (AlterOp::Append, Some("shred")), "config", "shred"),
            ("retenton.ms", (AlterOp::Set, Some("1")), "config", "did you mean"),
        ] {
            let (what, why) = refused(altered(name, &[op]));
            assert!(what == kind && why.contains(words), "{name}: {what}, {why}");
        }
    }

    #[test]
    fn an_alteration_of_the_broker_has_effect_on_its_topics() {
        let broker = BrokerConfig::default();
        let mut dynamic = TopicOverrides::new();
        alter_broker(&broker, &mut dynamic, "log.retention.ms", AlterOp::Set, Some("9")).unwrap();
        let (broker, wrong) = broker.altered(&dynamic, &TopicOverrides::new());
        assert!(wrong.is_empty());
        assert_eq!(TopicConfig::resolve(&broker, &TopicOverrides::new()).retention_ms, Some(9));
    }

    #[test]
    fn what_cannot_be_altered_says_why() {
        let mut dynamic = TopicOverrides::new();
        let mut set = |name: &str| {
            refused(alter_broker(
                &BrokerConfig::default(),
                &mut dynamic,
                name,
                AlterOp::Set,
                Some("9"),
            ))
        };

        for (name, why) in [
            ("node.id", "read at the start"),
            ("ssl.protocol", "no effect"),
            ("ssl.truststore.location", "needs the prefix"),
            ("listener.name.in.ssl.client.auth", "read at the start"),
            ("listener.name.in.plain.ssl.truststore.password", "read at the start"),
            ("listener.name.in.max.connections", "no limits of its own"),
        ] {
            let told = set(name);
            assert!(told.0 == "request" && told.1.contains(why), "{told:?}");
        }

        assert_eq!(set("log.cleanup.policy").0, "request", "a value that is none");
    }

    #[test]
    fn unknown_broker_configs_are_kept_up_to_a_limit() {
        let broker = BrokerConfig::default();
        let mut dynamic = TopicOverrides::new();
        for i in 0..MAX_UNKNOWN {
            alter_broker(&broker, &mut dynamic, &format!("my.{i}"), AlterOp::Set, Some("1"))
                .unwrap();
        }

        alter_broker(&broker, &mut dynamic, "my.0", AlterOp::Set, Some("2")).unwrap();
        let more = alter_broker(&broker, &mut dynamic, "my.more", AlterOp::Set, Some("1"));
        assert!(refused(more).1.contains("at most 100 unknown configs"));

        let long = "x".repeat(5000);
        let more =
            alter_broker(&broker, &mut TopicOverrides::new(), "my", AlterOp::Set, Some(&long));
        assert_eq!(refused(more).0, "config");
        assert_eq!(
            broker.altered(&dynamic, &TopicOverrides::new()).1.len(),
            1,
            "one line names them all"
        );
    }
}
