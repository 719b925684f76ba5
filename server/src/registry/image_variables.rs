//! The variables of Confluent's and Bitnami's images of a schema registry. With these and no
//! broker's, the image of Quipu starts as a registry.

use std::collections::BTreeMap;

use quipu_base::config::value_validation::words;
use quipu_cli::client_file::Properties;
use quipu_cli::settings::is_of_a_service;
use quipu_client::Address;
use quipu_security::settings::Protocol;

use super::error::RegistryError;
use super::names::{ALLOW_ANONYMOUS, COMPATIBILITY, FOREIGN_GROUP, LISTEN, TOPIC};

const PREFIX: &str = "SCHEMA_REGISTRY_";
const DEFAULT_LISTENER: &str = "http://0.0.0.0:8081";

/// The variables of Quipu that say nothing about a broker.
const OF_ANY_PROCESS: [&str; 5] = [
    "QUIPU_CONTAINER",
    "QUIPU_LOG_LEVEL",
    "QUIPU_LOG_FORMAT",
    "QUIPU_BOOTSTRAP",
    "QUIPU_SCHEMA_REGISTRY_URL",
];

/// The beginnings of variables for Java, its logs, and the election of a leader. No instance here
/// needs them, and none protects anything.
const NEEDLESS: [&str; 16] = [
    "ACCESS_CONTROL_ALLOW_",
    "ADVERTISED_HOSTNAME",
    "CUB_",
    "DEBUG",
    "HEAP_OPTS",
    "HOST_NAME",
    "INTER_INSTANCE_",
    "JMX_",
    "JVM_",
    "KAFKASTORE_CONNECTION_URL",
    "KAFKASTORE_GROUP_ID",
    "KAFKASTORE_INIT_TIMEOUT",
    "KAFKASTORE_TIMEOUT",
    "KAFKASTORE_TOPIC_REPLICATION_FACTOR",
    "LOG4J",
    "SCHEMA_REGISTRY_INTER_INSTANCE_",
];

/// Bitnami's names of the properties of the Kafka client.
const OF_BITNAMI: [(&str, &str); 5] = [
    ("KAFKA_SASL_MECHANISM", "sasl.mechanism"),
    ("KAFKA_SASL_USER", "sasl.username"),
    ("KAFKA_SASL_USERS", "sasl.username"),
    ("KAFKA_SASL_PASSWORD", "sasl.password"),
    ("KAFKA_SASL_PASSWORDS", "sasl.password"),
];

type Variables = BTreeMap<String, String>;

/// A registry in a process of its own.
#[derive(Default)]
pub(crate) struct OwnProcess {
    /// The configs `quipu.schema.registry.*`.
    pub(crate) settings: BTreeMap<String, String>,
    pub(crate) bootstrap: Vec<Address>,
    /// The properties of its Kafka client.
    pub(crate) properties: Properties,
    /// The settings of its own TLS, if it has that.
    pub(crate) tls: Option<BTreeMap<String, String>>,
}

/// Returns the variables of this process, without empty ones and those that Kubernetes sets.
pub(crate) fn of_process() -> Variables {
    let all = std::env::vars_os().filter_map(|(name, value)| {
        let name = name.into_string().ok().filter(|name| !is_of_a_service(name, &value))?;
        Some((name, value.into_string().ok()?.trim().to_owned()))
    });

    all.filter(|(_, value)| !value.is_empty()).collect()
}

/// Returns whether these variables ask the image for a registry.
pub(crate) fn ask_for_registry(variables: &Variables) -> bool {
    let is_of_registry = |name: &String| {
        let rest = name.strip_prefix(PREFIX).unwrap_or_default();
        rest.starts_with("KAFKA") || ["LISTENERS", "HOST_NAME"].contains(&rest)
    };
    let is_of_broker = |name: &String| {
        name.starts_with("KAFKA_") && !name.ends_with("_OPTS")
            || name.starts_with("QUIPU_") && !OF_ANY_PROCESS.contains(&name.as_str())
    };

    variables.contains_key("QUIPU_CONTAINER")
        && variables.keys().any(is_of_registry)
        && !variables.keys().any(is_of_broker)
}

/// Returns the registry, and a warning for each thing that its operator should know.
pub(crate) fn read(variables: &Variables) -> Result<(OwnProcess, Vec<String>), RegistryError> {
    let mut process = OwnProcess::default();
    let mut stores = BTreeMap::new();
    let mut needless = Vec::new();
    let mut wants_logins = None;
    process.set_listener(DEFAULT_LISTENER)?;

    for (name, value) in variables {
        let Some(rest) = name.strip_prefix(PREFIX) else { continue };
        let is = |word: &str| value.eq_ignore_ascii_case(word);
        let dotted = |rest: &str| rest.to_lowercase().replace('_', ".");

        match rest {
            "LISTENERS" => process.set_listener(value)?,
            "KAFKASTORE_BOOTSTRAP_SERVERS" | "KAFKA_BROKERS" => process.set_brokers(name, value)?,
            "KAFKASTORE_TOPIC" => process.set(TOPIC, value),
            "SCHEMA_REGISTRY_GROUP_ID" => process.set(FOREIGN_GROUP, value),
            "SCHEMA_COMPATIBILITY_LEVEL" | "AVRO_COMPATIBILITY_LEVEL" => {
                process.set(COMPATIBILITY, value);
            }
            "AUTHENTICATION_METHOD" if is("BASIC") || is("BEARER") => wants_logins = Some(true),
            "AUTHENTICATION_METHOD" if is("NONE") => wants_logins = Some(false),
            "CLIENT_AUTHENTICATION" if is("NONE") => {}
            "LEADER_ELIGIBILITY" | "MASTER_ELIGIBILITY" | "MODE_MUTABILITY" if is("true") => {}
            "SSL_CLIENT_AUTHENTICATION" => {
                drop(stores.insert("ssl.client.auth".into(), value.clone()))
            }
            "URL" => {}
            _ if rest.starts_with("SSL_") => drop(stores.insert(dotted(rest), value.clone())),
            _ if NEEDLESS.iter().any(|it| rest.starts_with(it)) => needless.push(name.as_str()),
            _ => {
                let property = client_property(rest).map(|it| dotted(&it));
                let property =
                    property.ok_or_else(|| RegistryError::ImageVariable(name.clone()))?;
                process.properties.0.insert(property, value.clone());
            }
        }
    }

    // Brokers without SASL have no users to log in, and a container must listen beyond loopback.
    let has_logins = wants_logins.unwrap_or(process.uses_sasl());
    process.set(ALLOW_ANONYMOUS, &(!has_logins).to_string());
    process.set_stores(stores)?;
    if process.bootstrap.is_empty() {
        return Err(RegistryError::ImageWithoutBrokers);
    }

    let warnings = [
        (!needless.is_empty()).then(|| format!("without effect: {}", needless.join(", "))),
        (!has_logins && wants_logins.is_none()).then(|| {
            "whoever reaches this registry can read, add and delete schemas; with SASL to the \
             brokers, it asks for the cluster's logins"
                .into()
        }),
    ];
    Ok((process, warnings.into_iter().flatten().collect()))
}

/// Returns the property of the Kafka client that a variable sets.
fn client_property(rest: &str) -> Option<String> {
    let of_confluent = rest.strip_prefix("KAFKASTORE_").filter(|name| {
        name.starts_with("SSL_") || name.starts_with("SASL_") || *name == "SECURITY_PROTOCOL"
    });
    let of_bitnami = OF_BITNAMI.iter().find(|(own, _)| *own == rest).map(|(_, property)| *property);

    of_confluent.or(of_bitnami).map(str::to_owned)
}

impl OwnProcess {
    fn set(&mut self, name: &str, value: &str) {
        self.settings.insert(name.into(), value.into());
    }

    fn uses_sasl(&self) -> bool {
        let protocol = self.properties.0.get("security.protocol");

        protocol.is_some_and(|name| Protocol::parse(name).is_ok_and(|it| it.sasl))
    }

    fn set_listener(&mut self, url: &str) -> Result<(), RegistryError> {
        let parts = url.trim_end_matches('/').split_once("://").filter(|_| !url.contains(','));
        let Some((scheme @ ("http" | "https"), address)) = parts else {
            return Err(RegistryError::ImageListener(url.into()));
        };

        self.tls = (scheme == "https").then(BTreeMap::new);
        self.set(LISTEN, address);
        Ok(())
    }

    /// The servers may name their protocol, as `SASL_SSL://kafka:9093` does.
    fn set_brokers(&mut self, name: &str, servers: &str) -> Result<(), RegistryError> {
        for server in words(servers) {
            let (protocol, address) = server.split_once("://").unwrap_or(("PLAINTEXT", server));
            let invalid = |cause| RegistryError::ImageBroker { name: name.into(), cause };
            self.bootstrap.push(address.parse().map_err(invalid)?);

            let is_secure = protocol.contains("SSL") || protocol.contains("SASL");
            if is_secure {
                self.properties.0.entry("security.protocol".into()).or_insert(protocol.into());
            }
        }
        Ok(())
    }

    fn set_stores(&mut self, stores: BTreeMap<String, String>) -> Result<(), RegistryError> {
        // Only the registry's own setting asks clients for certificates.
        let own = |(name, value)| (format!("listener.name.registry.{name}"), value);

        match &mut self.tls {
            Some(tls) => tls.extend(stores.into_iter().map(own)),
            None if stores.contains_key("ssl.keystore.location") => {
                return Err(RegistryError::ImageWithoutTls);
            }
            None => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variables(text: &str) -> Variables {
        let pair = |(name, value): (&str, &str)| (name.replace("SR_", PREFIX), value.to_owned());

        text.split_whitespace().filter_map(|it| it.split_once('=')).map(pair).collect()
    }

    #[test]
    fn only_a_container_without_a_broker_is_a_registry() {
        let asks = |text| ask_for_registry(&variables(text));

        assert!(asks("QUIPU_CONTAINER=1 SR_KAFKA_BROKERS=a:1 KAFKA_HEAP_OPTS=-Xmx1g"));
        assert!(!asks("QUIPU_CONTAINER=1 SR_KAFKA_BROKERS=a:1 KAFKA_NODE_ID=1"));
        assert!(!asks("QUIPU_CONTAINER=1 SR_URL=http://a") && !asks("SR_KAFKA_BROKERS=a:1"));
    }

    #[test]
    fn variables_of_both_images_take_effect() {
        let confluent = "SR_HOST_NAME=a SR_LISTENERS=https://0.0.0.0:8085 SR_KAFKASTORE_TOPIC=t \
            SR_KAFKASTORE_BOOTSTRAP_SERVERS=SSL://a:1,b:2 SR_SSL_KEYSTORE_LOCATION=k \
            SR_KAFKASTORE_SECURITY_PROTOCOL=SASL_SSL SR_AUTHENTICATION_METHOD=BASIC";
        let (process, warnings) = read(&variables(confluent)).unwrap();

        assert_eq!(
            [LISTEN, TOPIC, ALLOW_ANONYMOUS].map(|it| &process.settings[it]),
            ["0.0.0.0:8085", "t", "false"]
        );
        assert_eq!(process.properties.0["security.protocol"], "SASL_SSL");
        assert_eq!(
            (process.bootstrap.len(), process.tls.unwrap().len(), warnings.len()),
            (2, 1, 1)
        );

        let bitnami = "SR_KAFKA_BROKERS=SASL_PLAINTEXT://a:1 SR_KAFKA_SASL_USERS=u";
        let properties = read(&variables(bitnami)).unwrap().0.properties.0;
        assert_eq!(Vec::from_iter(properties.values()), ["u", "SASL_PLAINTEXT"]);
    }

    #[test]
    fn sasl_to_the_brokers_asks_for_logins_unless_they_are_turned_off() {
        for (given, is_open) in [
            ("SR_KAFKA_BROKERS=SASL_PLAINTEXT://a:1", "false"),
            ("SR_KAFKA_BROKERS=a:1 SR_KAFKASTORE_SECURITY_PROTOCOL=SASL_SSL", "false"),
            ("SR_KAFKA_BROKERS=SASL_SSL://a:1 SR_CLIENT_AUTHENTICATION=NONE", "false"),
            ("SR_KAFKA_BROKERS=SASL_SSL://a:1 SR_AUTHENTICATION_METHOD=NONE", "true"),
            ("SR_KAFKA_BROKERS=a:1", "true"),
        ] {
            let (process, _) = read(&variables(given)).unwrap();
            assert_eq!(process.settings[ALLOW_ANONYMOUS], is_open, "{given}");
        }
    }

    #[test]
    fn protection_without_effect_is_refused() {
        for unmet in [
            "SR_AUTHENTICATION_ROLES=admin",
            "SR_OPTS=-Djava.security.auth.login.config=a",
            "SR_LEADER_ELIGIBILITY=false",
            "SR_SSL_KEYSTORE_LOCATION=k",
            "SR_LISTENERS=http://:1,https://:2",
        ] {
            assert!(read(&variables(&format!("SR_KAFKA_BROKERS=a:1 {unmet}"))).is_err(), "{unmet}");
        }
    }
}
