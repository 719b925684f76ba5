//! Settings in files for Kafka that are in no table of configs: removed ones, those of a single
//! listener, and those of plugins.

use std::collections::BTreeMap;

use quipu_base::config::Settings;

use super::error::SettingsError;
use super::given::Given;

/// The settings for addresses that `listeners` replaced in Kafka 0.9.
const ADDRESSES: [&str; 4] = ["host.name", "port", "advertised.host.name", "advertised.port"];
/// Settings that Kafka has removed.
const REMOVED: [&str; 16] = [
    "controller.message.queue.size",
    "delegation.token.master.key",
    "enable.zookeeper",
    "group.coordinator.new.enable",
    "kafka.csv.metrics.dir",
    "kafka.csv.metrics.reporter.enabled",
    "log.cleanup.interval.mins",
    "log.flush.interval.ms.per.topic",
    "log.retention.bytes.per.topic",
    "log.retention.hours.per.topic",
    "log.roll.hours.per.topic",
    "log.segment.bytes.per.topic",
    "metadata.log.segment.min.bytes",
    "quota.consumer.default",
    "quota.producer.default",
    "replica.lag.max.messages",
];
/// The prefixes of settings whose other part the user or a plugin chooses: those of ZooKeeper, of
/// single listeners, of config providers, of tiered storage, and of Confluent's distribution.
const FAMILIES: [&str; 6] = [
    "zookeeper.",
    "listener.name.",
    "config.providers.",
    "rsm.config.",
    "rlmm.config.",
    "confluent.",
];
/// The default host.
const HOST: &str = "127.0.0.1";
/// Kafka's port, the default.
const PORT: &str = "9092";

/// Returns whether a setting is accepted although it is in no table.
pub(super) fn is_obsolete(name: &str) -> bool {
    FAMILIES.iter().any(|family| name.starts_with(family))
        || REMOVED.contains(&name)
        || ADDRESSES.contains(&name)
}

/// Returns whether such a setting has no effect here.
pub fn is_meaningless(name: &str) -> bool {
    is_obsolete(name) && !ADDRESSES.contains(&name)
}

/// Sets `listeners` and `advertised.listeners` from the addresses in old files, unless they are
/// already set.
pub(super) fn set_listeners(
    settings: &mut Settings,
    layers: &[Vec<Given>],
) -> Result<(), SettingsError> {
    let all = layers.iter().flatten().filter(|given| ADDRESSES.contains(&given.name.as_str()));
    let named: BTreeMap<&str, &Given> = all.map(|given| (given.name.as_str(), given)).collect();
    let [host, port, advertised_host, advertised_port] = ADDRESSES.map(|name| {
        named.get(name).map(|given| given.value.trim()).filter(|value| !value.is_empty())
    });
    let addresses = [
        ("listeners", host.or(port).map(|_| (host.unwrap_or(HOST), port.unwrap_or(PORT)))),
        (
            "advertised.listeners",
            advertised_host.or(advertised_port).map(|_| {
                (advertised_host.or(host).unwrap_or(HOST), advertised_port.or(port).unwrap_or(PORT))
            }),
        ),
    ];

    for (name, address) in addresses {
        if let Some((host, port)) = address.filter(|_| settings.get(name).is_none()) {
            settings
                .set(name, &format!("PLAINTEXT://{host}:{port}"))
                .map_err(|why| SettingsError::InvalidAddress { reason: why.to_string() })?;
        }
    }

    Ok(())
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use quipu_base::config::broker_table::broker_def;

    use super::*;
    use crate::settings::{merge, properties};

    fn listeners(file: &str) -> (Option<String>, Option<String>) {
        let settings = merge(&[properties::read(Path::new("p"), file).unwrap()]).unwrap();
        let get = |name| settings.get(name).map(str::to_string);
        (get("listeners"), get("advertised.listeners"))
    }

    #[test]
    fn old_address_settings_are_used_without_listeners() {
        let one = |address: &str| Some(format!("PLAINTEXT://{address}"));
        assert_eq!(listeners("host.name=a\nport=1\nzookeeper.connect=z:2181"), (one("a:1"), None));
        assert_eq!(listeners("port=1\nadvertised.host.name=b"), (one("127.0.0.1:1"), one("b:1")));
        assert_eq!(listeners("host.name=\nzookeeper.connect=z"), (None, None));
        assert_eq!(listeners("port=1\nlisteners=PLAINTEXT://c:3"), (one("c:3"), None));
    }

    #[test]
    fn obsolete_settings_are_not_known_ones() {
        let known = ADDRESSES.iter().chain(&REMOVED).filter(|name| broker_def(name).is_some());
        assert_eq!(known.count(), 0);
    }
}
