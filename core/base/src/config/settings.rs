//! The settings of this broker by source: the file, the environment and flags, or dynamic configs.

use std::collections::BTreeMap;

use quipu_protocol::quoted::quoted;

use super::broker_table::{broker_configs, broker_def, find_exact};
use super::definition::{ConfigDef, ConfigEffect};
use super::error::{ConfigError, NotDynamic};
use super::ignored_flags::is_alterable;
use super::listener_security::{
    endings, is_of_security, is_of_stores, is_read_by_listeners, split_store_config,
};
use super::nearest::UnknownName;
use super::value_validation::{boolean, validate};

/// The source of a value (Kafka: `DescribeConfigsResponse.ConfigSource`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// The topic's own config.
    Topic = 1,
    /// The group's own config.
    Group = 8,
    /// The config of a subscription to client metrics.
    ClientMetrics = 7,
    /// The level of one of this broker's loggers.
    Logger = 6,
    /// A dynamic config of this broker.
    DynamicBroker = 2,
    /// A dynamic config of all brokers.
    DynamicDefaultBroker = 3,
    /// The config file, the environment or a flag.
    StaticBroker = 4,
    /// The default.
    Default = 5,
}

impl Source {
    /// Returns the number in the protocol.
    pub fn code(self) -> i8 {
        self as i8
    }
}

/// The settings of a broker. Every value is valid for its name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    pub(super) fixed: BTreeMap<&'static str, String>,
    pub(super) cluster: BTreeMap<&'static str, String>,
    pub(super) broker: BTreeMap<&'static str, String>,
    /// The values from the metadata that apply instead of all these. `None` stands for the default.
    pub(super) adopted: BTreeMap<&'static str, Option<String>>,
}

impl Settings {
    /// Creates settings in which nothing is set, so that all defaults apply.
    pub fn new() -> Settings {
        Settings::default()
    }

    /// Sets a config, as the file, the environment and flags do. The error describes what is wrong
    /// with the name or value.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), ConfigError> {
        let def = known(name)?;
        validate(def, value)?;
        self.fixed.insert(def.name, value.trim().to_string());
        Ok(())
    }

    /// Replaces the dynamic configs of all brokers and of this one. Values that are invalid or
    /// cannot be altered are ignored, and the reasons are returned.
    pub fn set_dynamic(
        &mut self,
        cluster: &BTreeMap<String, String>,
        broker: &BTreeMap<String, String>,
    ) -> Vec<String> {
        let mut wrong = Vec::new();
        self.cluster = accepted(cluster, &mut wrong);
        self.broker = accepted(broker, &mut wrong);
        self.adopted.clear();
        wrong
    }

    /// Lets a value from the metadata apply, or else the default, until the dynamic configs are
    /// replaced. An invalid value is ignored.
    pub fn adopt(&mut self, name: &str, value: Option<&str>) {
        let is_valid = |def: &&ConfigDef| value.is_none_or(|it| validate(def, it).is_ok());

        if let Some(def) = broker_def(name).filter(is_valid) {
            self.adopted.insert(def.name, value.map(str::to_owned));
        }
    }

    /// Returns the value that the file, the environment or a flag gives a name.
    pub fn given(&self, name: &str) -> Option<&str> {
        self.fixed.get(name).map(String::as_str)
    }

    /// Returns the configs that are set in the file, the environment or a flag.
    pub fn fixed(&self) -> impl Iterator<Item = (&'static str, &str)> {
        self.fixed.iter().map(|(name, value)| (*name, value.as_str()))
    }

    pub(super) fn text(&self, name: &str) -> String {
        self.optional(name).unwrap_or_else(|| panic!("the broker config {name} has no default"))
    }

    pub(super) fn optional(&self, name: &str) -> Option<String> {
        let def = find_exact(name).unwrap_or_else(|| panic!("no broker config is called {name}"));
        self.effective(def)
    }

    /// Returns a number. Values are checked when they are set, and defaults by a test.
    pub(super) fn number<N: TryFrom<i64>>(&self, name: &str) -> N {
        let number = self.text(name).parse::<i64>().ok().and_then(|n| N::try_from(n).ok());
        number.unwrap_or_else(|| {
            panic!("the broker config {name} passed its checks and does not fit")
        })
    }

    pub(super) fn flag(&self, name: &str) -> bool {
        boolean(&self.text(name)).unwrap_or_else(|| {
            panic!("the broker config {name} passed its checks and is no boolean")
        })
    }
}

/// Converts a value to another unit. Negative values mean forever or none, and stay the same in
/// every unit.
pub(super) fn scaled(value: &str, scale: i64) -> String {
    match value.parse::<i64>() {
        Ok(number) if scale != 1 && number >= 0 => number.saturating_mul(scale).to_string(),
        _ => value.to_string(),
    }
}

fn known(name: &str) -> Result<&'static ConfigDef, ConfigError> {
    let names = broker_configs().map(|def| def.name);
    broker_def(name).ok_or_else(|| UnknownName::new("broker config", name, names).into())
}

/// Returns the valid configs of one layer, without those that the listeners load. Unknown names are
/// reported together in one message.
fn accepted(
    layer: &BTreeMap<String, String>,
    wrong: &mut Vec<String>,
) -> BTreeMap<&'static str, String> {
    let mut out = BTreeMap::new();
    let mut unknown = Vec::new();
    for (name, value) in layer.iter().filter(|(name, _)| split_store_config(name).is_none()) {
        if broker_def(name).is_none() {
            unknown.push(quoted(name));
            continue;
        }

        match alterable(name).and_then(|def| validate(def, value).map(|()| def)) {
            Ok(def) => drop(out.insert(def.name, value.trim().to_string())),
            Err(why) => wrong.push(why.to_string()),
        }
    }

    if !unknown.is_empty() {
        wrong.push(format!(
            "broker configs without effect, since this version does not know them: {}",
            unknown.join(", ")
        ));
    }

    out
}

/// Returns the config with this name, if it can be altered while the broker runs.
pub(super) fn alterable(name: &str) -> Result<&'static ConfigDef, ConfigError> {
    let def = known(name)?;
    let cause = match def.effect {
        _ if is_alterable(def) => return Ok(def),
        ConfigEffect::Live | ConfigEffect::AtStart => NotDynamic::ReadAtStart,
        ConfigEffect::Ignored if is_of_stores(name) => NotDynamic::NeedsListener,
        ConfigEffect::Ignored if is_read_by_listeners(name) => NotDynamic::ReadAtStart,
        ConfigEffect::Ignored => NotDynamic::NoEffect,
    };

    Err(ConfigError::NotDynamic { name: name.to_owned(), cause })
}

/// Refuses a name that is in no table, but asks for a protection or is a listener's config. It
/// would be stored without an effect.
pub(super) fn check_unknown(name: &str) -> Result<(), ConfigError> {
    let cause = match name.strip_prefix("listener.name.") {
        _ if split_store_config(name).is_some() => return Ok(()),
        Some(rest) if rest.contains(".max.connection") => NotDynamic::ListenerLimit,
        // Scripts tune this one, and it protects nothing.
        Some(rest) if rest.ends_with(".num.network.threads") => return Ok(()),
        Some(rest) if endings(rest).any(|ending| broker_def(ending).is_some()) => {
            NotDynamic::OfListener
        }
        Some(rest) if rest.split_once('.').is_some_and(|(_, own)| is_of_security(own)) => {
            NotDynamic::UnknownSecurityConfig
        }
        None if ["ssl.", "sasl.", "delegation.token."]
            .iter()
            .any(|family| name.starts_with(family)) =>
        {
            NotDynamic::UnknownSecurityConfig
        }
        _ => return Ok(()),
    };

    Err(ConfigError::NotDynamic { name: name.to_owned(), cause })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::Settings;
    use crate::config::broker_table::broker_def;

    fn effective(settings: &Settings, name: &str) -> Option<String> {
        settings.effective(broker_def(name).unwrap())
    }

    #[test]
    fn finest_unit_has_priority() {
        let mut settings = Settings::new();
        assert_eq!(effective(&settings, "log.retention.ms").as_deref(), Some("604800000"));
        settings.set("log.retention.hours", "2").unwrap();
        assert_eq!(effective(&settings, "log.retention.ms").as_deref(), Some("7200000"));
        settings.set("log.retention.minutes", "3").unwrap();
        assert_eq!(effective(&settings, "log.retention.ms").as_deref(), Some("180000"));
        settings.set("log.retention.minutes", "-1").unwrap();
        assert_eq!(effective(&settings, "log.retention.ms").as_deref(), Some("-1"));
        settings.set("log.retention.ms", " 5 ").unwrap();
        assert_eq!(effective(&settings, "log.retention.ms").as_deref(), Some("5"));
    }

    #[test]
    fn an_unknown_name_is_refused_with_the_nearest_one() {
        let told = Settings::new().set("log.retension.ms", "1").unwrap_err().to_string();
        assert_eq!(
            told,
            "Unknown broker config 'log.retension.ms'; did you mean 'log.retention.ms'?"
        );
    }

    #[test]
    fn dynamic_values_have_priority_and_invalid_ones_are_reported() {
        let mut settings = Settings::new();
        settings.set("num.partitions", "3").unwrap();
        let all = BTreeMap::from([
            ("num.partitions".to_string(), "4".to_string()),
            ("nonsense".into(), "1".into()),
        ]);
        let mine = BTreeMap::from([
            ("num.partitions".to_string(), "5".to_string()),
            ("node.id".into(), "9".into()),
        ]);
        let wrong = settings.set_dynamic(&all, &BTreeMap::new());

        assert_eq!(settings.get("num.partitions"), Some("4"));
        assert_eq!(wrong.len(), 1);
        let wrong = settings.set_dynamic(&all, &mine);
        assert_eq!(settings.get("num.partitions"), Some("5"));
        assert!(wrong.iter().any(|w| w.contains("node.id")), "{wrong:?}");
    }
}
