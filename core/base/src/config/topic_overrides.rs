//! A topic's overrides together with the configs of a broker.

use super::broker::BrokerConfig;
use super::error::ConfigError;
use super::topic::{TopicConfig, TopicOverrides, validate_topic};

impl TopicConfig {
    /// Returns the effective configs of a topic with these overrides on a broker with this config.
    /// Invalid overrides, written by another version of the broker, are ignored.
    pub fn resolve(broker: &BrokerConfig, overrides: &TopicOverrides) -> TopicConfig {
        let mut config = broker.topic_defaults().clone();
        config.lay(overrides.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        config
    }
}

/// Checks all overrides of a topic: each on its own, and together with the broker's configs.
pub fn validate_overrides(
    broker: &BrokerConfig,
    overrides: &TopicOverrides,
) -> Result<(), ConfigError> {
    overrides.iter().try_for_each(|(name, value)| validate_topic(name, value))?;
    TopicConfig::resolve(broker, overrides).check()
}

/// Checks that a topic may switch tiering on or off, if its new overrides do that.
pub fn validate_tiering_change(
    broker: &BrokerConfig,
    before: &TopicOverrides,
    after: &TopicOverrides,
) -> Result<(), ConfigError> {
    let before = TopicConfig::resolve(broker, before).tiering;
    let after = TopicConfig::resolve(broker, after).tiering;

    match (before.is_enabled, after.is_enabled) {
        (false, true) if !broker.remote.cluster_has_store => Err(ConfigError::NoRemoteStorage),
        (true, false) if !after.deletes_on_disable => Err(ConfigError::TieringDisabled),
        _ => Ok(()),
    }
}
