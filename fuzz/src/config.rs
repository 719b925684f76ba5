//! Fuzzes configs as an operator or a client writes them: a value is refused with a reason, or a
//! broker and a topic accept it.

use quipu_base::config::broker_table::BROKER_CONFIGS;
use quipu_base::config::topic_table::TOPIC_CONFIGS;
use quipu_base::config::{
    BrokerConfig, Settings, TopicConfig, TopicOverrides, validate_overrides, validate_topic,
};

/// Runs one input, which consists of lines. The first byte of a line selects a config, and the rest
/// is its value.
pub fn run(data: &[u8]) {
    let mut settings = Settings::new();
    let mut overrides = TopicOverrides::new();
    for line in data.split(|byte| *byte == b'\n') {
        let [which, value @ ..] = line else { continue };
        let (which, value) = (usize::from(*which), String::from_utf8_lossy(value));
        let name = BROKER_CONFIGS[which % BROKER_CONFIGS.len()].name;
        if let Err(why) = settings.set(name, &value) {
            assert!(!why.to_string().is_empty(), "{name} is refused without a word");
        }
        let name = TOPIC_CONFIGS[which % TOPIC_CONFIGS.len()].name;
        if validate_topic(name, &value).is_ok() {
            overrides.insert(name.into(), value.into_owned());
        }
    }
    let broker = BrokerConfig::new(settings);
    let _ = broker.check();
    if validate_overrides(&broker, &overrides).is_ok() {
        let _ = TopicConfig::resolve(&broker, &overrides);
    }
}
