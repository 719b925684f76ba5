//! The security settings of a listener or a client. `listener.name.NAME.ssl.*` takes precedence
//! over `ssl.*`.

use std::collections::BTreeMap;
use std::fmt;

use quipu_base::config::listener_security::{StoreConfigs, split_store_config};

use crate::error::SecurityError;
use crate::java_options::JavaOptions;

/// Settings for Java classes that would decide who gets in.
const PLUGINS: [&str; 4] = [
    "principal.builder.class",
    "sasl.oauthbearer.jwt.validator.class",
    "sasl.server.callback.handler.class",
    "ssl.engine.factory.class",
];

pub(crate) fn prefix(listener: &str) -> String {
    format!("listener.name.{}.", normal(listener))
}

/// A security protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Protocol {
    /// Whether connections are encrypted.
    pub tls: bool,
    /// Whether clients log in with SASL.
    pub sasl: bool,
}

impl Protocol {
    /// Parses a name such as `SASL_SSL`, in upper or lower case.
    pub fn parse(name: &str) -> Result<Protocol, SecurityError> {
        match name.to_ascii_uppercase().as_str() {
            known @ ("PLAINTEXT" | "SSL" | "SASL_PLAINTEXT" | "SASL_SSL") => {
                Ok(Protocol { tls: known.ends_with("SSL"), sasl: known.starts_with("SASL") })
            }
            _ => Err(SecurityError::UnknownProtocol { name: name.to_string() }),
        }
    }

    /// Returns whether it has neither TLS nor SASL.
    pub fn is_plain(self) -> bool {
        self == Protocol::default()
    }
}

/// Settings by name, as one listener sees them.
#[derive(Clone, Default)]
pub struct SecuritySettings {
    values: BTreeMap<String, String>,
    listener: String,
    prefix: String,
    pub(crate) java: JavaOptions,
}

/// Shows no value: some are secrets.
impl fmt::Debug for SecuritySettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.values.keys()).finish()
    }
}

/// A variable cannot tell an underscore or a dash in a name from a dot.
pub(crate) fn normal(name: &str) -> String {
    name.to_ascii_lowercase().replace(['_', '-'], ".")
}

impl SecuritySettings {
    /// Later pairs override earlier ones.
    pub fn new<'a>(pairs: impl IntoIterator<Item = (&'a String, &'a String)>) -> SecuritySettings {
        let values =
            pairs.into_iter().map(|(name, value)| (normal(name), value.trim().to_string()));
        SecuritySettings { values: values.collect(), ..SecuritySettings::default() }
    }

    /// Adds the options of Java from the environment.
    pub fn with_java_options(self, java: JavaOptions) -> SecuritySettings {
        SecuritySettings { java, ..self }
    }

    /// Returns the settings as they apply to one listener.
    pub fn of_listener(&self, name: &str) -> SecuritySettings {
        SecuritySettings { listener: name.to_owned(), prefix: prefix(name), ..self.clone() }
    }

    /// Returns whether a name is that of a config of this listener's stores. As in Kafka, the
    /// listener's name must be in lower case: a second spelling would be a second config, which
    /// comes to life when the first is deleted.
    pub(crate) fn is_own_store(&self, name: &str) -> bool {
        split_store_config(name)
            .is_some_and(|(listener, _)| listener == self.listener.to_lowercase())
    }

    /// Returns the settings with dynamic configs in place of static ones.
    pub(crate) fn overridden(&self, configs: &StoreConfigs) -> SecuritySettings {
        let mut all = self.clone();

        all.values.extend(SecuritySettings::new(configs).values);
        all
    }

    pub(crate) fn is_true(&self, name: &str) -> bool {
        self.get(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    pub(crate) fn listener(&self) -> &str {
        &self.listener
    }

    /// Returns a value that is set with the prefixes of the listener and a mechanism, and is not
    /// empty.
    pub(crate) fn of_mechanism_only(&self, mechanism: &str, name: &str) -> Option<&str> {
        self.own(&format!("{}.{name}", normal(mechanism))).filter(|value| !value.is_empty())
    }

    /// Returns a value that is set with the listener's prefix.
    pub(crate) fn own(&self, name: &str) -> Option<&str> {
        self.values.get(&format!("{}{name}", self.prefix)).map(String::as_str)
    }

    /// Returns a value, also an empty one.
    pub(crate) fn given(&self, name: &str) -> Option<&str> {
        self.own(name).or(self.values.get(name).map(String::as_str))
    }

    /// Returns a value that is not empty.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.given(name).filter(|value| !value.is_empty())
    }

    /// Returns the settings as one SASL mechanism of the listener sees them:
    /// `listener.name.NAME.MECHANISM.*` comes first.
    pub(crate) fn of_mechanism(&self, mechanism: &str) -> SecuritySettings {
        let own = format!("{}{}.", self.prefix, normal(mechanism));
        let mut all = self.clone();
        let renamed = |(name, value): (&String, &String)| {
            Some(([&self.prefix, name.strip_prefix(&own)?].concat(), value.clone()))
        };
        all.values.extend(self.values.iter().filter_map(renamed));
        all
    }

    pub(crate) fn number(&self, name: &str, default: u32) -> Result<u32, SecurityError> {
        let Some(value) = self.get(name) else { return Ok(default) };
        let number: u64 = value.parse().map_err(|_| SecurityError::InvalidNumber {
            name: name.to_string(),
            value: value.to_string(),
        })?;
        Ok(number.try_into().unwrap_or(u32::MAX))
    }

    /// Fails if a setting names a class that is not Kafka's own.
    pub(crate) fn refuse_plugins(&self) -> Result<(), SecurityError> {
        PLUGINS.iter().try_for_each(|name| self.refuse_plugin(name))
    }

    pub(crate) fn refuse_plugin(&self, name: &str) -> Result<(), SecurityError> {
        if self.get(name).is_some_and(|class| !class.starts_with("org.apache.kafka.")) {
            return Err(SecurityError::JavaClass { name: name.to_string() });
        }
        Ok(())
    }
}
