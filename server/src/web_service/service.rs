//! The names by which the console and the schema registry differ, and their settings.

use std::collections::BTreeMap;

/// The given settings, by name.
pub(crate) type ServiceSettings = BTreeMap<String, String>;

/// The console or the schema registry.
#[derive(Debug)]
pub(crate) struct Service {
    /// Its name in messages.
    pub(crate) name: &'static str,
    /// The command that runs it in a process of its own.
    pub(crate) command: &'static str,
    pub(crate) guide: &'static str,
    pub(crate) usual_port: u16,
    /// The name of the listener whose `ssl.*` settings it takes.
    pub(crate) tls_listener: &'static str,
    pub(crate) configs: ConfigNames,
}

/// The names of the configs that both have.
#[derive(Debug)]
pub(crate) struct ConfigNames {
    pub(crate) listen: &'static str,
    pub(crate) allow_anonymous: &'static str,
    pub(crate) tls: &'static str,
    pub(crate) client_config: &'static str,
    /// The config that chooses among the listeners of its broker.
    pub(crate) listener: Option<&'static str>,
}

/// Returns a setting, unless it is empty.
pub(crate) fn value_of<'a>(settings: &'a ServiceSettings, name: &str) -> Option<&'a str> {
    settings.get(name).map(|value| value.trim()).filter(|value| !value.is_empty())
}

pub(crate) fn is_true(settings: &ServiceSettings, name: &str) -> bool {
    value_of(settings, name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
}
