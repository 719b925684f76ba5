//! Which registry a command talks to, and with which login: from a flag, and from the properties of
//! Confluent's clients.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use clap::Args;
use quipu_base::config::value_validation::words;
use quipu_client::Address;
use quipu_http::url::HttpUrl;
use quipu_registry_client::error::RegistryError;
use quipu_registry_client::options::SchemaRegistry;
use quipu_registry_client::requests::RegistryClient;
use quipu_security::console_logins::own_login;
use quipu_security::of_client;
use quipu_security::settings::SecuritySettings;

use super::error::SchemaError;
use crate::client_file::{ClientFile, Properties};

/// The address of the registry in `quipu dev` and `quipu schema-registry`.
pub const DEFAULT_ADDRESS: &str = "127.0.0.1:8081";

/// The prefix of the registry's settings in the properties of Confluent's clients.
const PREFIX: &str = "schema.registry.";

// No doc comment: clap would show it as the description of each command.
#[derive(Args, Debug)]
pub(crate) struct RegistryFlag {
    /// The schema registry. Overrides schema.registry.url of --command-config [default for a
    /// cluster on this machine: http://127.0.0.1:8081]
    #[arg(long, value_name = "URL", env = "QUIPU_SCHEMA_REGISTRY_URL")]
    schema_registry: Option<HttpUrl>,
}

impl RegistryFlag {
    /// Returns a client of the registry that belongs to these brokers. Ids from another one would
    /// name other schemas, so only a cluster on this machine has a default.
    pub(crate) fn client(
        &self,
        brokers: &[Address],
        file: &ClientFile,
        timeout: Duration,
    ) -> Result<RegistryClient, SchemaError> {
        let is_local = |at: &Address| {
            at.host == "localhost" || at.host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
        };

        let url = match self.schema_registry.clone().map(Ok).or_else(|| url_in(&file.properties)) {
            Some(url) => url?,
            None if brokers.iter().all(is_local) => format!("http://{DEFAULT_ADDRESS}").parse()?,
            None => return Err(SchemaError::NoRegistry),
        };
        Ok(RegistryClient { registry: registry_at(url, &file.properties)?, timeout })
    }
}

/// Returns the first URL in `schema.registry.url`.
pub fn url_in(properties: &Properties) -> Option<Result<HttpUrl, SchemaError>> {
    let first = words(properties.0.get("schema.registry.url")?).next()?;

    Some(first.parse().map_err(SchemaError::Url))
}

/// Returns the registry at a URL, with the login and the TLS of a client's properties.
pub fn registry_at(url: HttpUrl, properties: &Properties) -> Result<SchemaRegistry, SchemaError> {
    let unprefixed = |(name, value): (&String, &String)| {
        Some((name.strip_prefix(PREFIX)?.to_owned(), value.clone()))
    };
    let mut own: BTreeMap<String, String> = properties.0.iter().filter_map(unprefixed).collect();
    own.insert("security.protocol".into(), if url.is_https { "SSL" } else { "PLAINTEXT" }.into());

    let value = |name: &str| {
        let given = own.get(name).or(properties.0.get(name))?.trim();
        (!given.is_empty()).then(|| given.to_owned())
    };
    let registry = SchemaRegistry {
        login: value("basic.auth.user.info"),
        token: value("bearer.auth.token"),
        tls: of_client(&SecuritySettings::new(&own)).map_err(SchemaError::Tls)?.connector,
        ..SchemaRegistry::at(url)
    };

    match value("basic.auth.credentials.source").map(|it| it.to_uppercase()).as_deref() {
        None | Some("USER_INFO" | "URL") => Ok(registry),
        Some("SASL_INHERIT") => Ok(with_cluster_logins(registry, properties)),
        Some(other) => Err(SchemaError::CredentialsSource(other.into())),
    }
}

/// Returns the registry with the login that a client of these properties has at its cluster.
pub fn with_cluster_logins(registry: SchemaRegistry, properties: &Properties) -> SchemaRegistry {
    let registry = SchemaRegistry { takes_cluster_logins: true, ..registry };

    match own_login(&SecuritySettings::new(&properties.0)) {
        Some((user, secret)) => registry.with_sasl_login(user.as_deref(), &secret),
        None => registry,
    }
}

/// Returns what adds the URL to an error of this client.
pub(super) fn failed(client: &RegistryClient) -> impl Fn(RegistryError) -> SchemaError {
    |cause| SchemaError::Registry { url: client.registry.url.clone(), cause }
}
