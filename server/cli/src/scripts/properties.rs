//! Properties from a file and from flags. A script takes those that it supports, and the rest is an
//! error.

use std::collections::BTreeMap;
use std::error::Error;
use std::path::Path;
use std::str::FromStr;

use quipu_security::of_client;
use quipu_security::settings::SecuritySettings;
use quipu_transport::security::Security;

use super::error::ScriptError;
use crate::client_file::use_java_names;
use crate::error::ArgumentError;
use crate::settings;

/// The properties that have not been taken yet.
#[derive(Debug)]
pub(super) struct Properties {
    values: BTreeMap<String, String>,
    /// The names that were asked for.
    supported: Vec<&'static str>,
}

impl Properties {
    /// Reads a file of Java properties. The pairs override it.
    pub(super) fn read(
        file: Option<&Path>,
        pairs: &[(String, String)],
    ) -> Result<Properties, ScriptError> {
        let given = file.map(settings::from_file).transpose()?.unwrap_or_default();
        let given = settings::resolve_for_client(given)?;
        let mut values =
            given.into_iter().map(|g| (g.name, g.value)).chain(pairs.iter().cloned()).collect();
        use_java_names(&mut values)?;
        Ok(Properties { values, supported: Vec::new() })
    }

    /// Takes a value as it is, with any spaces.
    pub(super) fn text(&mut self, name: &'static str) -> Option<String> {
        self.supported.push(name);
        self.values.remove(name)
    }

    pub(super) fn text_or(&mut self, name: &'static str, default: &str) -> String {
        self.text(name).unwrap_or_else(|| default.into())
    }

    pub(super) fn parsed<T, E: Into<Box<dyn Error + Send + Sync>>>(
        &mut self,
        name: &'static str,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Result<Option<T>, ScriptError> {
        let read = |text: String| {
            parse(text.trim()).map_err(|why| ScriptError::InvalidProperty {
                name,
                value: text.to_string(),
                cause: why.into(),
            })
        };
        self.text(name).map(read).transpose()
    }

    pub(super) fn flag(&mut self, name: &'static str, default: bool) -> Result<bool, ScriptError> {
        Ok(self.parsed(name, |text| text.to_lowercase().parse::<bool>())?.unwrap_or(default))
    }

    /// Takes a number from 0 to `i32::MAX`, the range of Kafka's sizes and times.
    pub(super) fn number<T: FromStr>(
        &mut self,
        name: &'static str,
        default: T,
    ) -> Result<T, ScriptError> {
        let read = |text: &str| match (text.parse::<i32>(), text.parse::<T>()) {
            (Ok(0..), Ok(number)) => Ok(number),
            _ => Err(ArgumentError::NumberOutOfRange),
        };
        Ok(self.parsed(name, read)?.unwrap_or(default))
    }

    /// Takes the settings for TLS and SASL.
    pub(super) fn security(&mut self) -> Result<Security, ScriptError> {
        let security = of_client(&SecuritySettings::new(&self.values))?;
        self.discard(|name| {
            ["security.protocol", "ssl.", "sasl."].iter().any(|start| name.starts_with(start))
        });
        Ok(security)
    }

    pub(super) fn discard(&mut self, has_no_effect: impl Fn(&str) -> bool) {
        self.values.retain(|name, _| !has_no_effect(name));
    }

    /// Fails if a property is left.
    pub(super) fn finish(mut self) -> Result<(), ScriptError> {
        let Some(name) = self.values.keys().next() else { return Ok(()) };
        self.supported.sort_unstable();
        Err(ScriptError::UnsupportedProperty {
            name: name.to_string(),
            supported: self.supported.join(", "),
        })
    }
}
