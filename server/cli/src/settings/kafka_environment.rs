//! Reads the environment of Kafka's container images: `KAFKA_LOG_RETENTION_MS` (Apache, Confluent)
//! and `KAFKA_CFG_LOG_RETENTION_MS` (Bitnami) are `log.retention.ms`.
//!
//! Clients and scripts use variables with the same prefix. So an unknown name never stops a start,
//! and an invalid value does only if it is about security, or the variables clearly describe a
//! broker.

use std::collections::BTreeMap;
use std::path::Path;

use quipu_base::config::Settings;
use quipu_base::config::broker_table::broker_def;
use quipu_base::config::listener_security::is_of_security;

use super::environment::is_of_a_service;
use super::error::SettingsError;
use super::given::{Given, Origin};
use super::image_shortcuts::{Shortcuts, is_shortcut};
use super::obsolete::is_obsolete;

/// The prefix of Kafka's variables.
pub const PREFIX: &str = "KAFKA_";
const BITNAMI: &str = "KAFKA_CFG_";
const CLIENT_AUTH: &str = "ssl.client.auth";
const CLUSTER_ID: &str = "quipu.cluster.id";

/// Variables for the JVM and the images' scripts, without the prefix: whole names, and beginnings.
const NOT_SETTINGS: [&str; 9] = [
    "OPTS",
    "CLIENT_LISTENER_NAME",
    "PORT",
    "HOME",
    "VERSION",
    "DEBUG",
    "ENABLE_KRAFT",
    "KRAFT_MODE",
    "INITIAL_CONTROLLERS",
];
const NOT_SETTINGS_FROM: [&str; 4] = ["JMX_", "LOG4J_", "TOOLS_LOG4J_", "SERVICE_"];
/// Configs that only the environment of a broker has.
const OF_BROKERS: [&str; 6] = [
    "node.id",
    "broker.id",
    "process.roles",
    "listeners",
    "advertised.listeners",
    "zookeeper.connect",
];
/// Configs that take precedence over another one, beside those with synonyms.
const OUTRANKS: [(&str, &str); 3] = [
    ("node.id", "broker.id"),
    ("log.dirs", "log.dir"),
    ("log.retention.minutes", "log.retention.hours"),
];

/// The settings in Kafka's variables.
#[derive(Debug, Default)]
pub struct KafkaEnvironment {
    /// The settings that apply.
    pub settings: Vec<Given>,
    /// The variables that are ignored, each with the reason.
    pub ignored: Vec<String>,
    /// Why the images' shortcuts for users and keystores cannot be used.
    pub error: Option<SettingsError>,
    /// Whether Bitnami's switch forbids listeners without TLS and SASL.
    pub forbids_plaintext: bool,
}

impl KafkaEnvironment {
    /// Reads the variables, except for those whose configs are set in `higher` layers.
    pub fn read(variables: &BTreeMap<String, String>, higher: &[Vec<Given>]) -> KafkaEnvironment {
        let mut all: Vec<Given> =
            variables.iter().filter_map(|(name, value)| setting(name, value)).collect();

        // Bitnami's names come last, and win.
        let is_bitnamis = |given: &Given| match &given.origin {
            Origin::Variable(name) => name.starts_with(BITNAMI),
            _ => false,
        };

        all.sort_by_key(is_bitnamis);
        let mut read = KafkaEnvironment::default();
        let explicit = [all.clone(), higher.concat()].concat();
        let is_for_bitnami = all.iter().any(is_bitnamis);

        match Shortcuts::read(variables, &explicit, Path::new("/"), is_for_bitnami) {
            Ok(shortcuts) => {
                let why = "is ignored: no listener has the protocol that it is for";
                read.ignored.extend(
                    shortcuts.unused().map(|name| format!("environment variable {name} {why}")),
                );
                all.splice(..0, shortcuts.settings);
            }
            Err(why) => read.error = Some(why),
        }

        let has_keystore = |given: &&Given| {
            let is_found = matches!(&given.origin, Origin::Variable(name) if is_shortcut(name));
            (is_bitnamis(given) || is_for_bitnami && is_found)
                && given.name.contains("ssl.keystore.")
        };
        if let Some(keystore) = all.iter().find(has_keystore) {
            // Unlike Kafka, that image asks for certificates by default.
            all.insert(
                0,
                Given { name: CLIENT_AUTH.into(), value: "required".into(), ..keystore.clone() },
            );
        }

        let is_brokers = all.iter().any(|given| OF_BROKERS.contains(&given.name.as_str()));
        if is_brokers {
            all.extend(cluster_id(variables));
        } else {
            // In scripts, KAFKA_LOG_DIR is where log4j writes.
            all.retain(|given| given.name != "log.dir");
        }

        let is_no =
            |value: &String| ["no", "false", "0"].contains(&value.to_ascii_lowercase().as_str());
        read.forbids_plaintext =
            is_brokers && variables.get("ALLOW_PLAINTEXT_LISTENER").is_some_and(is_no);

        for given in all {
            if higher.iter().flatten().any(|other| would_override(&given.name, &other.name)) {
                continue;
            }

            let is_known = broker_def(&given.name).is_some();
            let is_binding =
                is_obsolete(&given.name) || is_known && (is_brokers || is_of_security(&given.name));

            match Settings::new().set(&given.name, &given.value) {
                Err(why) if !is_binding => {
                    read.ignored.push(format!("{} is ignored: {why}", given.origin))
                }
                _ => read.settings.push(given),
            }
        }

        read
    }

    /// Returns whether a config's value comes from one of these variables.
    pub fn sets(&self, name: &str) -> bool {
        self.settings.iter().any(|given| given.name == name)
    }
}

/// Returns the setting of a variable. In a name, `_` is a dot, `__` an underscore and `___` a dash.
/// An empty variable is not set, except for the one that turns the check of host names off.
fn setting(variable: &str, value: &str) -> Option<Given> {
    let rest = variable.strip_prefix(BITNAMI).or_else(|| variable.strip_prefix(PREFIX))?;
    let is_other = NOT_SETTINGS.contains(&rest)
        || NOT_SETTINGS_FROM.iter().any(|beginning| rest.starts_with(beginning))
        || rest.ends_with("_OPTS")
        || rest.ends_with("CLUSTER_ID")
        || is_shortcut(variable)
        || is_of_a_service(rest, value.as_ref());

    let name = rest.to_ascii_lowercase().replace("___", "-").replace('_', ".").replace("..", "_");
    // Bitnami has names of its own for this. Ignoring them would let clients in without a
    // certificate.
    let name = match name.strip_prefix("tls.").and_then(|rest| rest.strip_suffix("client.auth")) {
        Some("") => CLIENT_AUTH.to_string(),
        Some(listener) => format!("listener.name.{listener}{CLIENT_AUTH}"),
        None => name,
    };

    let is_set =
        !value.trim().is_empty() || name.ends_with("ssl.endpoint.identification.algorithm");
    (!is_other && is_set).then(|| Given {
        name,
        value: value.to_string(),
        origin: Origin::Variable(variable.to_string()),
    })
}

fn cluster_id(variables: &BTreeMap<String, String>) -> Option<Given> {
    ["KAFKA_KRAFT_CLUSTER_ID", "KAFKA_CLUSTER_ID", "CLUSTER_ID"].into_iter().find_map(|variable| {
        let value = variables.get(variable).filter(|id| !id.is_empty())?.clone();
        Some(Given { name: CLUSTER_ID.into(), value, origin: Origin::Variable(variable.into()) })
    })
}

/// Returns whether setting the config `name` would take away the effect of `other`.
fn would_override(name: &str, other: &str) -> bool {
    name == other
        || OUTRANKS.contains(&(name, other))
        || broker_def(name)
            .is_some_and(|def| def.synonyms.iter().any(|synonym| synonym.name == other))
}
