//! The file of `--command-config`: properties of Kafka's Java client, or of librdkafka and kcat.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use quipu_client::Address;
use quipu_security::of_client;
use quipu_security::settings::SecuritySettings;
use quipu_transport::security::Security;

use crate::client_file_error::ClientFileError;
use crate::error::CommandError;
use crate::settings::{from_file, resolve_for_client};
use crate::warning::without_effect;

/// librdkafka's names of properties, and those of the Java client.
const RENAMED: [(&str, &str); 6] = [
    ("metadata.broker.list", "bootstrap.servers"),
    ("sasl.mechanisms", "sasl.mechanism"),
    ("ssl.ca.location", "ssl.truststore.location"),
    ("ssl.ca.pem", "ssl.truststore.certificates"),
    ("ssl.certificate.pem", "ssl.keystore.certificate.chain"),
    ("ssl.key.pem", "ssl.keystore.key"),
];

/// librdkafka's properties that name a PEM file, and the Java client's for its content.
const PEM_FILES: [(&str, &str); 2] = [
    ("ssl.certificate.location", "ssl.keystore.certificate.chain"),
    ("ssl.key.location", "ssl.keystore.key"),
];

/// What a command takes from the file.
#[derive(Clone, Debug, Default)]
pub struct ClientFile {
    /// `bootstrap.servers`. Empty if the file does not set it.
    pub bootstrap: Vec<Address>,
    /// `client.id`.
    pub client_id: Option<String>,
    /// TLS and the login.
    pub security: Security,
    /// Everything that the file sets.
    pub properties: Properties,
}

/// All properties of a client, by the names of the Java client.
#[derive(Clone, Default)]
pub struct Properties(pub BTreeMap<String, String>);

impl ClientFile {
    /// Reads the file, and loads the certificates that it names.
    pub fn read(path: &str) -> Result<ClientFile, CommandError> {
        let file = ClientFile::read_properties(path)?;
        Ok(ClientFile { security: of_client(&SecuritySettings::new(&file.properties.0))?, ..file })
    }

    /// Reads the file, and leaves the security to the caller.
    pub fn read_properties(path: &str) -> Result<ClientFile, CommandError> {
        let given = resolve_for_client(from_file(path.as_ref())?)?;
        let mut values = given.into_iter().map(|given| (given.name, given.value)).collect();
        use_java_names(&mut values)?;
        warn_of_unused_security(&values);

        let servers = values.get("bootstrap.servers").map_or("", String::as_str).split(',');
        let servers = servers.map(str::trim).filter(|server| !server.is_empty());

        Ok(ClientFile {
            bootstrap: servers.map(server_address).collect::<Result<_, _>>()?,
            client_id: values.get("client.id").cloned(),
            security: Security::default(),
            properties: Properties(values),
        })
    }
}

/// Shows no value: some are secrets.
impl fmt::Debug for Properties {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.keys()).finish()
    }
}

/// Parses a server of the file. Clients ignore the protocol in `SASL_SSL://kafka:9092`.
fn server_address(server: &str) -> Result<Address, ClientFileError> {
    let server = server.split_once("://").map_or(server, |(_, rest)| rest);
    server.parse().map_err(|cause| ClientFileError::InvalidServer { cause })
}

/// Replaces librdkafka's properties by those of the Java client, which take precedence.
pub(crate) fn use_java_names(values: &mut BTreeMap<String, String>) -> Result<(), ClientFileError> {
    for (own, java) in RENAMED {
        if let Some(value) = values.remove(own) {
            values.entry(java.into()).or_insert(value);
        }
    }

    for (property, java) in PEM_FILES {
        let Some(path) = values.remove(property) else { continue };
        let path = PathBuf::from(path.trim());
        let text = quipu_text::read(&path).map_err(|cause| ClientFileError::ReadPem {
            property,
            path,
            cause,
        })?;
        values.entry(java.into()).or_insert(text);
    }

    Ok(())
}

/// Warns of a login or of certificates that the security protocol does not use.
fn warn_of_unused_security(values: &BTreeMap<String, String>) {
    let protocol = values.get("security.protocol").map_or("PLAINTEXT", |value| value.trim());
    let protocol = protocol.to_uppercase();

    for (prefix, part) in [("sasl.", "SASL"), ("ssl.", "SSL")] {
        let name = values.keys().find(|name| name.starts_with(prefix));
        if let Some(name) = name.filter(|_| !protocol.contains(part)) {
            without_effect(name, format_args!("security.protocol is {protocol}"));
        }
    }
}
