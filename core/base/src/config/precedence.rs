//! Which source of a config wins: this broker's dynamic value, that of all brokers, the static one,
//! or the default. A value that is adopted from the metadata precedes them all.

use super::broker_table::broker_def;
use super::definition::ConfigDef;
use super::list::words;
use crate::config::settings::{Settings, Source, scaled};

impl Settings {
    /// Returns the values that are set for a name with their sources, the most specific first.
    pub fn layers(&self, name: &str) -> impl Iterator<Item = (&str, Source)> {
        let adopted = self.adopted.get(name).map(Option::as_deref);
        let layers = [
            (&self.broker, Source::DynamicBroker),
            (&self.cluster, Source::DynamicDefaultBroker),
            (&self.fixed, Source::StaticBroker),
        ];

        let name = name.to_string();
        let own = layers
            .into_iter()
            .filter(move |_| adopted != Some(None))
            .filter_map(move |(layer, source)| Some((layer.get(name.as_str())?.as_str(), source)));

        adopted.flatten().map(|value| (value, Source::StaticBroker)).into_iter().chain(own)
    }

    /// Returns the value that is set for a name, if any.
    pub fn get(&self, name: &str) -> Option<&str> {
        if let Some(adopted) = self.adopted.get(name) {
            return adopted.as_deref();
        }

        [&self.broker, &self.cluster, &self.fixed]
            .into_iter()
            .find_map(|layer| layer.get(name))
            .map(String::as_str)
    }

    /// Returns the effective value of a config: its own value, otherwise that of a synonym,
    /// otherwise the default. `None` is null.
    pub fn effective(&self, def: &ConfigDef) -> Option<String> {
        if let Some(value) = self.get(def.name) {
            return Some(value.to_string());
        }

        for synonym in def.synonyms {
            if let Some(value) = self.get(synonym.name) {
                return Some(scaled(value, synonym.scale));
            }
        }

        def.default.map(str::to_string).or_else(|| self.default_of_synonyms(def))
    }

    /// Returns the protocol that `listener.security.protocol.map` gives a listener.
    pub fn mapped_protocol(&self, listener: &str) -> Option<&str> {
        let pairs = words(self.get("listener.security.protocol.map")?)
            .filter_map(|pair| pair.split_once(':'));
        pairs
            .filter(|(of, _)| of.trim().eq_ignore_ascii_case(listener))
            .map(|(_, protocol)| protocol.trim())
            .last()
    }

    fn default_of_synonyms(&self, def: &ConfigDef) -> Option<String> {
        let row = |name: &str| broker_def(name).and_then(|row| row.default);
        def.synonyms.iter().find_map(|s| row(s.name).map(|value| scaled(value, s.scale)))
    }
}
