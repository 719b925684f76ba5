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
